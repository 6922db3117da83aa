package shard

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

// A Version is a tier object that was found by listing the object store, so that no manifest describes it.
// See Recovery from the objects in TIER.md.
type Version struct {
	Key  string
	Size int64
	Meta block.Meta
}

// storeOf returns the store ID of an object, which is the first element of its key.
func storeOf(key string) string {
	store, _, _ := strings.Cut(key, "/")
	return store
}

// recorded returns the partition in the version's origin, or nil if there is no valid one.
func (v *Version) recorded() *Partition {
	p := &Partition{Layout: v.Meta.Origin.Layout, Shard: v.Meta.Shard, PairLabel: v.Meta.Origin.PairLabel}
	if p.Base < 1 || p.Shards < p.Base || p.Shards > maxPartitions || p.Shard < 0 || p.Shard >= p.Shards {
		return nil
	}
	return p
}

// replaces reports whether v, which is newer, has replaced all of another version of its window.
func (v *Version) replaces(old *Version) bool {
	p, q := v.recorded(), old.recorded()
	return p != nil && q != nil && *p == *q
}

// openVersion is a downloaded Version.
type openVersion struct {
	Version
	file   string
	r      *block.Reader
	sample [][]byte // its first keys
	// partitions are all that its shard can have had when it wrote the object.
	partitions []*Partition
}

// covers reports whether a series that was stored earlier would have to be in v if it had not been removed.
func (v *openVersion) covers(key []byte) bool {
	return len(v.partitions) > 0 && !slices.ContainsFunc(v.partitions, func(p *Partition) bool { return !p.has(key) })
}

// fits reports whether the sample belongs to a partition.
func (v *openVersion) fits(p *Partition) bool {
	return !slices.ContainsFunc(v.sample, func(key []byte) bool { return !p.has(key) })
}

// proves reports whether the sample has too many different hashes to fit into a part of them by chance.
func (v *openVersion) proves(p *Partition) bool {
	const minHashes = 20
	hashes := map[uint64]bool{}
	for _, key := range v.sample {
		hashes[p.hash(key)] = true
	}
	return p.Shards > 1 && len(hashes) >= minHashes
}

// partition returns the shard's first partition in a store with a number of initial shards.
func (v *openVersion) partition(base int, pairLabel string) *Partition {
	return &Partition{Layout: model.Layout{Base: base, Shards: max(base, v.Meta.Shard+1)}, Shard: v.Meta.Shard, PairLabel: pairLabel}
}

// narrowest returns the result of as many splits of p as the sample allows.
func (v *openVersion) narrowest(p *Partition) *Partition {
	for round := p.Base; round < maxPartitions; round *= 2 {
		if next := *p; round > p.Shard {
			if next.Shards = p.Shard + round + 1; !v.fits(&next) {
				break
			}
			p = &next
		}
	}
	return p
}

// versionSet holds the versions of one window, newest first.
type versionSet struct {
	t    *tierer
	list []*openVersion
}

// openVersions downloads and verifies the versions that a newer one has not replaced completely. If a version
// is missing, archived or corrupt, it fails unless skip returns true. The caller must close the set, even
// after an error.
func (t *tierer) openVersions(ctx context.Context, versions []Version, skip func(key string, err error) bool) (*versionSet, error) {
	vs := &versionSet{t: t}
	for _, version := range versions {
		if slices.ContainsFunc(vs.list, func(newer *openVersion) bool { return newer.replaces(&version) }) {
			continue
		}
		v := &openVersion{Version: version, file: t.stage()}
		err := v.download(ctx, t.opts)
		if err == nil {
			vs.list = append(vs.list, v)
		} else if closeErr := vs.remove(v); closeErr != nil || !IsUnreadable(err) || !skip(v.Key, err) {
			return vs, errors.Join(fmt.Errorf("failed to read %s: %w", v.Key, err), closeErr)
		}
	}
	return vs, vs.findPartitions()
}

// IsUnreadable reports whether an error means that one object is missing, archived or corrupt.
func IsUnreadable(err error) bool {
	return model.IsDamage(err) || errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrArchived)
}

func (v *openVersion) download(ctx context.Context, o *Options) (err error) {
	// With this many keys, a partition that is half the right size fits with a probability of 2^-64.
	const sampleKeys = 64
	if err := CheckSpace(o.FS, o.ColdDir, 2*v.Size+o.Reserve); err != nil {
		return err
	}
	if err := vfs.WriteWith(o.FS, v.file, func(w io.Writer) error { return o.Bucket.Copy(ctx, w, v.Key, v.Size) }); err != nil {
		return err
	}
	if v.r, err = block.Open(o.FS, v.file); err != nil {
		return err
	}
	if err := v.r.Verify(ctx, decodable); err != nil {
		return err
	}
	for ord := range uint32(min(sampleKeys, v.r.Meta().Series)) {
		key, _, _, err := v.r.Series(ord, nil, nil)
		if err != nil {
			return err
		}
		v.sample = append(v.sample, key)
	}
	return nil
}

func (vs *versionSet) remove(versions ...*openVersion) (err error) {
	for _, v := range versions {
		if v.r != nil {
			err = errors.Join(err, v.r.Close())
		}
		err = errors.Join(err, vs.t.discard(v.file))
	}
	return err
}

func (vs *versionSet) close() error { return vs.remove(vs.list...) }

// findPartitions sets the partitions of each version. For one without an origin, it tries every initial
// number of shards and every label as the replica label, and keeps those that explain all versions of its store.
func (vs *versionSet) findPartitions() error {
	const maxBase = 1024
	stores, unknown := map[string][]*openVersion{}, map[string][]*openVersion{}
	labels := []string{""}
	for _, v := range vs.list {
		id := storeOf(v.Key)
		stores[id] = append(stores[id], v)
		if p := v.recorded(); p != nil {
			v.partitions, labels = []*Partition{p}, append(labels, p.PairLabel)
		} else {
			unknown[id] = append(unknown[id], v)
		}
		names, err := v.r.Names()
		if err != nil {
			return err
		}
		labels = append(labels, names...)
	}
	slices.Sort(labels)
	for _, label := range slices.Compact(labels) {
		for id := range unknown {
			for base := 1; base <= maxBase; base++ {
				if slices.ContainsFunc(stores[id], func(v *openVersion) bool { return !v.fits(v.partition(base, label)) }) {
					continue
				}
				for _, v := range unknown[id] {
					v.partitions = append(v.partitions, v.narrowest(v.partition(base, label)))
				}
			}
		}
	}
	for _, v := range vs.list {
		if slices.ContainsFunc(v.partitions, v.proves) { // A single shard fits any sample, so it is only the fallback.
			v.partitions = slices.DeleteFunc(v.partitions, func(p *Partition) bool { return p.Shards == 1 })
		}
	}
	return nil
}

// spans reports whether the partitions of the versions include all hashes of want. nil stands for all series.
func (vs *versionSet) spans(want *Partition) bool {
	byLabel := map[string][]*Partition{}
	for _, v := range vs.list {
		for _, p := range v.partitions {
			byLabel[p.PairLabel] = append(byLabel[p.PairLabel], p)
		}
	}
	want = cmp.Or(want, &Partition{Layout: model.Layout{Base: 1, Shards: 1}})
	for _, parts := range byLabel {
		if includesHashes(parts, want) {
			return true
		}
	}
	return false
}

// includesHashes reports whether each hash of want is in one of the partitions. A layout divides the upper
// 32 bits of the hashes into equal ranges, so it is enough to test the start of each range.
func includesHashes(parts []*Partition, want *Partition) bool {
	for start := uint64(0); start < 1<<32; {
		hash, p := start<<32, want
		if want.ShardOf(hash) == want.Shard {
			i := slices.IndexFunc(parts, func(p *Partition) bool { return p.ShardOf(hash) == p.Shard })
			if i < 0 {
				return false
			}
			p = parts[i]
		}
		ranges := uint64(2 * p.Round())
		start = (uint64(model.ShardOf(hash, int(ranges))+1)<<32 + ranges - 1) / ranges
	}
	return true
}

// merge calls fn in key order for each series that wanted accepts, with the newest version that contains it.
// It omits a series if an even newer version covers it. uncertain reports that the same shard has written a
// newer version without the series, and that it is unknown whether a delete or a split removed it.
func (vs *versionSet) merge(ctx context.Context, wanted func(key []byte) bool, fn func(v *openVersion, s *block.Scan, uncertain bool) error) error {
	scans, next := make([]*block.Scan, len(vs.list)), make([]uint32, len(vs.list))
	advance := func(i int) error {
		if int(next[i]) == vs.list[i].r.Meta().Series {
			scans[i] = nil
			return nil
		}
		next[i]++
		return scans[i].Seek(next[i] - 1)
	}
	for i, v := range vs.list {
		scans[i] = v.r.Scan()
		if err := advance(i); err != nil {
			return err
		}
	}
	for ctx.Err() == nil {
		first := -1
		for i, s := range scans {
			if s != nil && (first < 0 || bytes.Compare(s.Key, scans[first].Key) < 0) {
				first = i
			}
		}
		if first < 0 {
			return nil
		}
		v, key, newer := vs.list[first], scans[first].Key, vs.list[:first]
		if wanted(key) && !slices.ContainsFunc(newer, func(n *openVersion) bool { return n.covers(key) }) {
			uncertain := slices.ContainsFunc(newer, func(n *openVersion) bool { return n.Meta.Shard == v.Meta.Shard && n.recorded() == nil })
			if err := fn(v, scans[first], uncertain); err != nil {
				return err
			}
		}
		for i := len(scans) - 1; i >= first; i-- { // in reverse, because key belongs to the first
			if scans[i] != nil && bytes.Equal(scans[i].Key, key) {
				if err := advance(i); err != nil {
					return err
				}
			}
		}
	}
	return context.Cause(ctx)
}

// write copies the wanted series into a cold block of a shard, and adds them to the report. It writes no
// file if there are none.
func (vs *versionSet) write(ctx context.Context, shard int, file string, wanted func(key []byte) bool, report *RestoredWindow) error {
	if err := vs.t.opts.beforeWrite(); err != nil {
		return err
	}

	w, err := block.Create(ctx, vs.t.opts.storage(), file, block.WriterOptions{
		Meta:        block.Meta{Shard: shard, Tier: uint8(Cold), Level: int(Cold), FromIndex: 1, ToIndex: 1},
		Compression: tierCompression(Cold),
	})
	if err != nil {
		return err
	}
	var chunks []block.ChunkMeta
	before := report.Series
	err = vs.merge(ctx, wanted, func(v *openVersion, s *block.Scan, uncertain bool) (err error) {
		report.Series++
		if uncertain {
			report.UncertainSeries++
		}
		if !slices.Contains(report.Objects, v.Key) {
			report.Objects = append(report.Objects, v.Key)
		}
		if chunks, err = v.r.Chunks(s.List, chunks[:0], true); err == nil {
			err = w.StartSeries(s.Key, 0)
		}
		for i := 0; i < len(chunks) && err == nil; i++ {
			var data []byte
			c := &chunks[i]
			if data, err = v.r.Chunk(c); err == nil {
				err = w.AddChunk(c.Kind, c.MinT, c.MaxT, c.Count, &c.Stats, data)
			}
			report.Samples += int64(c.Count)
			report.MinT = min(report.MinT, c.MinT)
			report.MaxT = max(report.MaxT, c.MaxT)
		}
		return err
	})
	if err == nil && report.Series > before {
		_, err = w.Finish()
	}
	return errors.Join(err, w.Abort())
}
