package shard

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	// fetchPiece is how many bytes of a block are fetched at a time, fetchAhead how many
	// pieces of one block are on their way. Of fetchBlocksAhead blocks one is written to
	// the disk and verified while the next comes.
	fetchPiece       = 512 << 10
	fetchAhead       = 8
	fetchBlocksAhead = 2
	// fetchedSuffix marks a block of another replica that is whole, verified and not yet
	// in use. It is kept when an install breaks off, and over a restart.
	fetchedSuffix = ".fetched"
)

// fetcher copies files from another replica for Install and Repair. The caller must hold
// blockSet.maintain, except for the download of a repair; see blockSet.stopDownload.
type fetcher struct {
	opts   *Options
	blocks *blockSet
}

// Fetch reads n bytes at off of a block's file at another replica and hands them to use,
// which must not keep them; its error is returned. It is called from several goroutines.
type Fetch func(ctx context.Context, name string, off int64, n int, use func([]byte) error) error

// fetchBlocks downloads blocks and adopts them.
func (fe *fetcher) fetchBlocks(ctx context.Context, refs []BlockRef, fetch Fetch) ([]BlockRef, error) {
	sums, err := fe.download(ctx, refs, fetch)
	if err != nil {
		return nil, err
	}
	return fe.adopt(refs, sums)
}

// download copies and verifies blocks, and returns their checksums. It reuses the files of earlier attempts.
func (fe *fetcher) download(ctx context.Context, refs []BlockRef, fetch Fetch) ([]Checksum, error) {
	for _, ref := range refs {
		budget.JobOf(ctx).AddTotal(ref.Bytes + ref.RollupBytes)
	}
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(fetchBlocksAhead)
	sums := make([]Checksum, len(refs))
	for i, ref := range refs {
		g.Go(func() (err error) {
			sums[i], err = fe.fetchBlock(gctx, ref, fetch)
			return err
		})
		if ref.RollupBytes > 0 {
			g.Go(func() error { return fe.fetchRollups(gctx, ref, fetch) })
		}
	}
	return sums, g.Wait()
}

// adopt gives local names to downloaded blocks, durably, and returns their manifest entries.
func (fe *fetcher) adopt(refs []BlockRef, sums []Checksum) ([]BlockRef, error) {
	var added []BlockRef
	for i, ref := range refs {
		have := fe.fetchedName(ref)
		rollups := fe.fetchedRollups(ref)
		ref.Name = fe.blocks.nextName()
		if ref.Object == nil {
			ref.Checksum = sums[i]
		}
		name := path.Join(fe.opts.tierDir(ref.Tier), ref.Name)
		if err := fe.opts.FS.Rename(have, name); err != nil {
			return nil, err
		}
		if ref.RollupBytes > 0 {
			if err := fe.opts.FS.Rename(rollups, rollupName(name)); err != nil && !notExist(err) {
				return nil, err
			}
		}
		added = append(added, ref)
	}
	for _, t := range []Tier{Hot, Warm, Cold} {
		if err := fe.opts.FS.SyncDir(fe.opts.tierDir(t)); err != nil {
			return nil, err
		}
	}
	return added, nil
}

// fetchedName follows from what the other replica's manifest says of a block: blocks
// of which it says the same hold the same.
func (fe *fetcher) fetchedName(ref BlockRef) string {
	ref.AbsentLabel = "" // It can change between attempts.
	b, err := json.Marshal(&ref)
	if err != nil {
		panic(err) // numbers and a string
	}
	sum := sha256.Sum256(b)
	return path.Join(fe.opts.tierDir(ref.Tier), hex.EncodeToString(sum[:8])+fetchedSuffix)
}

func (fe *fetcher) fetchedRollups(ref BlockRef) string {
	ref.Name = rollupName(ref.Name)
	return fe.fetchedName(ref)
}

// fetchRollups copies the rollups of a tiered block. If the other replica cannot provide them, they are
// rebuilt from the object later.
func (fe *fetcher) fetchRollups(ctx context.Context, ref BlockRef, fetch Fetch) error {
	file := fe.fetchedRollups(ref)
	if _, err := fe.opts.FS.Stat(file); !notExist(err) {
		return err
	}
	err := copyPieces(ctx, fe.opts.FS, file+tmpSuffix, rollupName(ref.Name), ref.RollupBytes, fetch)
	if err == nil && ctx.Err() == nil {
		return fe.opts.FS.Rename(file+tmpSuffix, file)
	}
	if ctx.Err() == nil {
		fe.opts.Logger.Warn("failed to copy the rollups of a block from another replica", "shard", fe.opts.ID, "block", ref.Name, "err", err)
	}
	return errors.Join(context.Cause(ctx), fe.opts.removeIfThere(file+tmpSuffix))
}

// fetchBlock copies one block here, verifies it and returns its checksum.
func (fe *fetcher) fetchBlock(ctx context.Context, ref BlockRef, fetch Fetch) (Checksum, error) {
	file := fe.fetchedName(ref)
	sum, err := verifyFile(ctx, *fe.opts, file, ref)
	var damage *model.CorruptionError
	if err == nil || !errors.Is(err, fs.ErrNotExist) && !errors.As(err, &damage) {
		return sum, err
	}
	if err := copyPieces(ctx, fe.opts.FS, file+tmpSuffix, ref.Name, ref.Bytes, fetch); err != nil {
		return sum, errors.Join(err, fe.opts.removeIfThere(file+tmpSuffix))
	}
	sum, err = verifyFile(ctx, *fe.opts, file+tmpSuffix, ref)
	if err != nil {
		return sum, errors.Join(fmt.Errorf("failed to verify block %s after fetching it: %w", ref.Name, err), fe.opts.removeIfThere(file+tmpSuffix))
	}
	return sum, fe.opts.FS.Rename(file+tmpSuffix, file)
}

// copyPieces fetches a file of another replica by its name there, several pieces at a time.
func copyPieces(ctx context.Context, fsys vfs.FS, file, name string, size int64, fetch Fetch) (err error) {
	f, err := fsys.Create(file)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(fetchAhead)
	for off := int64(0); off < size && ctx.Err() == nil; off += fetchPiece {
		g.Go(func() error {
			n := int(min(fetchPiece, size-off))
			if err := budget.Of(ctx).Reserve(int64(n)); err != nil {
				return err
			}
			defer budget.Of(ctx).Release(int64(n))
			defer budget.JobOf(ctx).Advance(int64(n))
			return fetch(ctx, name, off, n, func(b []byte) error {
				if len(b) != n {
					return &model.CorruptionError{Path: name, Offset: off, Err: errors.New("unexpected end of file")}
				}
				_, err := f.WriteAt(b, off)
				return err
			})
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return f.Sync()
}

// checkSums verifies that a file is the block that ref describes, and all its
// checksums. It decodes no samples: the replica that wrote them has.
func checkSums(ctx context.Context, o Options, name string, ref BlockRef) error {
	r, err := openDescribed(o, name, ref)
	if err != nil {
		return err
	}
	return errors.Join(r.VerifySums(ctx, nil), r.Close())
}

// openDescribed opens a block, and fails unless it matches its manifest entry.
func openDescribed(o Options, name string, ref BlockRef) (*block.Reader, error) {
	r, err := block.Open(o.FS, name)
	if err != nil {
		return nil, err
	}
	if err := describes(o, &ref, r.Meta()); err != nil {
		return nil, errors.Join(&model.CorruptionError{Path: name, Err: err}, r.Close())
	}
	return r, nil
}

// installTable brings the series table of an offer here, under a name of ours that the
// manifest next then has, and returns what it holds.
func (fe *fetcher) installTable(ctx context.Context, next *Manifest, raw []byte, fetch Fetch) (t *table, err error) {
	if next.Table == nil {
		return &table{}, nil
	}
	ref := *next.Table
	ref.Name = fe.blocks.tableName(next.Applied)
	if err := takeTable(ctx, fe.opts.FS, path.Join(fe.opts.Dir, ref.Name), next.Table, raw, fetch); err != nil {
		return nil, err
	}
	next.Table = &ref
	t = tableOf(func(add func(uint32, []byte)) { err = readTable(fe.opts.FS, fe.opts.Dir, &ref, add) })
	return t, err
}

// takeTable makes a file of the series table of an offer, durably: of raw, which is what the
// offer's data has of it, or, if that is nothing, of what it fetches.
func takeTable(ctx context.Context, fsys vfs.FS, file string, ref *TableRef, raw []byte, fetch Fetch) error {
	if len(raw) > 0 {
		return vfs.WriteFile(fsys, file, raw)
	}
	budget.JobOf(ctx).AddTotal(ref.Size)
	if err := copyPieces(ctx, fsys, file+tmpSuffix, ref.Name, ref.Size, fetch); err != nil {
		return fmt.Errorf("series table: %w", err)
	}
	size, crc, err := SumFile(ctx, fsys, file+tmpSuffix)
	if err == nil {
		err = ref.check(size, crc)
	}
	if err != nil {
		return err
	}
	return errors.Join(fsys.Rename(file+tmpSuffix, file), fsys.SyncDir(path.Dir(file)))
}
