package catalog

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
)

// Ref is an object, and what is needed to verify it: a SHA-256, or the header of a segment.
type Ref struct {
	Key     bucket.Key
	Size    int64
	SHA256  string
	Segment *bucket.Segment
}

// FileRef, TierRef and SegmentRef return the Ref of an object of each kind.
func FileRef(f bucket.File) Ref {
	return Ref{Key: f.Key, Size: f.Size, SHA256: f.Key.ID}
}

func TierRef(o shard.ObjectRef) Ref {
	key, _ := bucket.ParseKey(o.Key)
	return Ref{Key: key, Size: o.Size, SHA256: o.SHA256}
}

func SegmentRef(s *Segment) Ref {
	return Ref{Key: s.Key, Size: s.Size, Segment: s.Header}
}

// TierRefs returns the tier objects that a restore needs. It uses the local blocks of the other windows.
func TierRefs(m *shard.Manifest) (all []Ref) {
	for _, b := range m.Blocks {
		if b.Object != nil {
			all = append(all, TierRef(*b.Object))
		}
	}
	return all
}

// StoredState is a shard's state in a continuous backup.
type StoredState struct {
	Manifest *shard.Manifest
	Level    int
	// Files holds the series table and each whole block, by its name in the manifest.
	Files map[string]Ref
	// IndexFiles are the local parts of tiered blocks, which a restore does not need.
	IndexFiles []Ref
}

// ReadState reads a state, and verifies that it has an object for each file of its manifest.
func ReadState(ctx context.Context, store objstore.Store, o Object) (*StoredState, error) {
	b, err := ReadHeader(ctx, store, o)
	if err != nil {
		return nil, err
	}
	state, err := bucket.DecodeState(o.Key, b)
	if err != nil {
		return nil, err
	}
	if err := CheckFormat(o.Key, state.Format); err != nil {
		return nil, err
	}
	m, err := shard.OfferedManifest(state.Offer)
	if err != nil {
		return nil, Corrupt(o.Key, "%w", err)
	}
	if m.Shard != o.Shard || m.Applied != o.Index {
		return nil, Corrupt(o.Key, "the manifest is that of shard %d at entry %d", m.Shard, m.Applied)
	}
	if m.Partition.LastSplit() != state.LastSplit {
		return nil, Corrupt(o.Key, "the manifest was last split at %d shards, not %d", m.Partition.LastSplit(), state.LastSplit)
	}
	uploaded := map[string]Ref{}
	for _, f := range state.Files {
		uploaded[f.Name] = FileRef(f)
	}
	st := &StoredState{Manifest: m, Level: state.Format.Level, Files: map[string]Ref{}}
	sizes := map[string]int64{}
	if m.Table != nil {
		st.Files[m.Table.Name], sizes[m.Table.Name] = uploaded[m.Table.Name], m.Table.Size
	}
	for _, ref := range m.Blocks {
		d, ok := uploaded[ref.Name]
		if ref.Object != nil {
			if ok {
				st.IndexFiles = append(st.IndexFiles, d)
			}
			d = TierRef(*ref.Object)
		}
		st.Files[ref.Name], sizes[ref.Name] = d, ref.Local().Bytes
	}
	for name, d := range st.Files {
		if d.Key.Store == "" || d.Size != sizes[name] || d.Size < 0 {
			return nil, Corrupt(o.Key, "no object matches the manifest's file %.200q", name)
		}
	}
	return st, nil
}

// CheckFormat fails if this version cannot use an object.
func CheckFormat(key bucket.Key, f bucket.Format) error {
	if f.Level > datadir.LevelNewest || f.Shards > datadir.MaxShards {
		return fmt.Errorf("%s has %d shards and feature level %d: %w; use a newer version of strandline", key, f.Shards, f.Level, model.ErrVersion)
	}
	return nil
}

// ReadMeta reads and verifies an object with metadata and records, which may be an increment.
func ReadMeta(ctx context.Context, store objstore.Store, o Object) (*bucket.Meta, error) {
	b, err := ReadHeader(ctx, store, o)
	if err != nil {
		return nil, err
	}
	return bucket.DecodeMeta(o.Key, b)
}

// ReadBase reads and verifies the full Meta with a key.
func ReadBase(ctx context.Context, store objstore.Store, key bucket.Key) (*bucket.Meta, error) {
	o, err := Listing(nil).Locate(ctx, store, key)
	if err != nil {
		return nil, err
	}
	return ReadMeta(ctx, store, o)
}

// HasDelete reports whether a payload removes samples that a restore must keep, given the uncertainty of its time
// in milliseconds. Retention and downsampling run regularly, so for them a small uncertainty is accepted.
func HasDelete(payload []byte, uncertainty int64) bool {
	w, _ := shard.Walk(payload, func(shard.Brought) {}) // Shard.Apply reports an invalid payload.
	return w.Deletes || w.Expires && uncertainty > bucket.ClockTolerance
}

// NewestTierFirst returns the tier objects of a listing by descending seal index. A split continues the log of
// the parent, so that orders all objects that can contain the same series.
func (l Listing) NewestTierFirst() Listing {
	objects := slices.Clone(l.Of(bucket.KindTier))
	slices.SortStableFunc(objects, func(a, b Object) int { return cmp.Compare(b.Seq, a.Seq) })
	return objects
}
