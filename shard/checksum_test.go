package shard

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/vfs"
)

func TestWrittenFetchedAndScrubbedBlocksHaveChecksums(t *testing.T) {
	w := newPairWorld(t, 1, 2)
	source := w.replicas[0]
	target := w.replicas[1]
	check := func(r *pairReplica) {
		require.NotEmpty(t, r.Blocks())
		for _, b := range r.Blocks() {
			raw, err := vfs.ReadFile(r.fs, path.Join(r.Shard.opts.tierDir(b.Tier), b.Name))
			require.NoError(t, err)
			require.Equal(t, Checksum{CRC: crc32.Checksum(raw, castagnoli), SHA256: fmt.Sprintf("%x", sha256.Sum256(raw))}, b.Checksum)
		}
	}
	w.apply(w.encode(w.batch(w.now/2, w.now)))
	w.settle(source)
	check(source)

	w.must(source.blocks.amend(func(b *BlockRef) { b.Checksum = Checksum{} })) // as on an earlier version
	w.borrow(target, source)
	check(target)

	w.must(source.Scrub(t.Context(), nil))
	check(source)
}

func TestCopyRemoteReusesEarlierCopy(t *testing.T) {
	w := newPairWorld(t, 1, 1)
	r := w.replicas[0]
	w.apply(w.encode(scrapes(w.now, 35)))
	w.settle(r)
	offer, err := r.Offer(t.Context())
	require.NoError(t, err)
	defer func() { require.NoError(t, offer.Release()) }()

	c := Copier{FS: vfs.NewMem()}
	first, _, err := c.CopyRemote(t.Context(), 0, "first", offer.Data, offer.fetch)
	require.NoError(t, err)
	c.Earlier = func(string, string) CopiedFile { return first[0] }
	noFetch := func(context.Context, string, int64, int, func([]byte) error) error {
		return errors.New("fetched again")
	}
	_, _, err = c.CopyRemote(t.Context(), 0, "second", offer.Data, noFetch)
	require.NoError(t, err)
	Check(t.Context(), Options{FS: c.FS, Dir: "second"}, func(name string, err error) { t.Errorf("%s: %v", name, err) })
}
