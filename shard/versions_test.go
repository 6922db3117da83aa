package shard

import (
	"cmp"
	"math"
	"slices"
	"testing"

	"github.com/strandline-db/strandline/wal/vfs"
)

// TestRestoreVersionsWithDownsampling restores a window whose raw and downsampled versions are both in the store.
func TestRestoreVersionsWithDownsampling(t *testing.T) {
	d := newDownsampleWorld(t, 3, 1)
	w, start := newTierWorld(d.pairWorld), int64(104*halfHour)
	d.now = start + 40*halfHour
	w.apply(d.write(start, start+6*halfHour))
	w.tierAll()
	w.apply(d.downsample(Cutoffs{{T: start + 8*halfHour}}, senderLabel))
	w.tierAll()

	restored := &pairReplica{name: "restored", opts: w.replicas[0].opts}
	restored.opts.FS = vfs.NewMem()
	var versions []Version
	for _, o := range w.store.Objects("") {
		meta, err := restored.opts.Bucket.Meta(t.Context(), o.Key, o.Size)
		w.must(err)
		versions = append(versions, Version{o.Key, o.Size, meta})
	}
	slices.SortFunc(versions, func(a, b Version) int { return cmp.Compare(a.Meta.Samples, b.Meta.Samples) })
	_, err := RestoreVersions(t.Context(), []Options{restored.opts}, func([]byte) int { return 0 }, versions, nil)
	w.must(err)
	restored.Shard, err = Open(restored.opts)
	w.must(err)
	defer restored.Close()
	if downsampledTo(restored.Manifest().Dedups) == math.MinInt64 {
		t.Error("the manifest does not record the downsampled samples")
	}
	for range 3 { // each check chooses random fill modes
		d.check(restored, true)
	}
}
