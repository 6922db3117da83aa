package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/catalog"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
)

// A disk snapshot refers to the tier objects of its time. The original may since have replaced and deleted
// them, but the replacements contain the same samples, apart from later writes and deletes. The snapshot has
// a new store ID and seals every window again anyway, so it reads the replacements for that.

// descends reports whether a shard is ancestor, or was split from it directly or indirectly.
func descends(l model.Layout, shard, ancestor int) bool {
	for shard > ancestor && shard >= l.Base {
		shard = l.Parent(shard)
	}
	return shard == ancestor
}

// successors returns nothing if the object of an adopted seal of shard i exists under an earlier store ID.
// If it is missing, successors returns the later versions of its window, or fails if there are none.
func (t *Tier) successors(ctx context.Context, i int, s shard.Seal) (versions []shard.Version, err error) {
	missing := t.stat(ctx, *s.Block.Object)
	lost, ok := bucket.ParseKey(s.Block.Object.Key)
	if !ok || !errors.Is(missing, objstore.ErrNotFound) {
		return nil, missing
	}
	listings, err := catalog.List(ctx, t.env.Bucket.Store(), bucket.Prefix(lost.Store, bucket.KindTier))
	if err != nil {
		return nil, err
	}
	for _, o := range listings[lost.Store].NewestTierFirst() {
		if l := t.env.Shards.Layout(); o.Seq <= lost.Seq || !descends(l, o.Shard, i) && !descends(l, i, o.Shard) {
			continue
		}
		meta, err := t.describe(ctx, o)
		if err != nil { // It may be the newest version, and an older one would restore deleted samples.
			return nil, fmt.Errorf("failed to find a later version of the missing object %s: %w", lost, err)
		}
		if s.MinT <= meta.MinT && meta.MaxT <= s.MaxT {
			versions = append(versions, shard.Version{Key: o.Key.String(), Size: o.Size, Meta: meta})
		}
	}
	if len(versions) == 0 {
		return nil, missing
	}
	return versions, nil
}

// describe reads the description of an object once, because the search for successors is repeated.
func (t *Tier) describe(ctx context.Context, o catalog.Object) (block.Meta, error) {
	if meta, ok := t.described.Load(o.Key); ok {
		return meta.(block.Meta), nil
	}
	meta, err := t.env.Bucket.Meta(ctx, o.Key.String(), o.Size)
	if err == nil {
		t.described.Store(o.Key, meta)
	}
	return meta, err
}

// substitute prepares a shard for reading the window of its open seal, if the window's object is missing
// under an earlier store ID and has successors. It then returns the key of that object. The caller must call
// release unless there is an error.
func (t *Tier) substitute(ctx context.Context, i int) (lost string, release func() error, err error) {
	s := t.env.Shards.All()[i]
	open, ok := s.OpenSeal()
	for _, old := range s.Seals() {
		if !ok || old.Block == nil || old.MinT != open.MinT || !t.Foreign(old.Block.Object.Key) ||
			!slices.ContainsFunc(s.Blocks(), func(b shard.BlockRef) bool { return b.Object != nil && b.Seal == old.Index }) {
			continue
		}
		// After an error, the seal fails too, unless it need not read the object because all samples are deleted.
		if versions, _ := t.successors(ctx, i, old); len(versions) > 0 {
			release, err = s.Substitute(ctx, old.Block.Object.Key, versions)
			return old.Block.Object.Key, release, err
		}
	}
	return "", func() error { return nil }, nil
}
