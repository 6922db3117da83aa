package shard

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/pair"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
)

var tierSeeds = flag.Uint64("tier-seeds", 2, "number of seeds for the model tests of the object-store tier")

// tierWorld adds an object store to a pairWorld.
type tierWorld struct {
	*pairWorld
	store   *objstoretest.Mem
	uploads []*Upload // that have not been proposed yet
	keys    int

	adopted, resealed, confirmed int
	// inherited counts the seals that a new shard got while they were open, or not applied to its blocks.
	inherited int
}

func newTierWorld(w *pairWorld) *tierWorld {
	tw := &tierWorld{pairWorld: w, store: objstoretest.NewMem(time.Now)}
	for _, r := range w.replicas {
		w.must(r.Close())
		r.opts.Bucket = block.NewBucket(block.BucketOptions{Store: tw.store})
		w.t.Cleanup(r.opts.Bucket.Close)
		w.open(r)
	}
	return tw
}

func (w *tierWorld) flush(r *pairReplica) {
	w.t.Helper()
	if r.cut != nil {
		r.Unfreeze(r.cut)
		r.cut = nil
	}
	w.must2(r.Flush(w.t.Context()))
}

// offline runs fn, and fails if it makes a request.
func (w *tierWorld) offline(what string, fn func()) {
	w.t.Helper()
	before := w.store.Requests()
	if fn(); w.store.Requests() != before {
		w.t.Fatalf("%s made %d requests", what, w.store.Requests()-before)
	}
}

// upload uploads the open seal from a replica.
func (w *tierWorld) upload(r *pairReplica) (*Upload, error) {
	w.t.Helper()
	w.flush(r)
	s, _ := r.OpenSeal()
	w.keys++
	return r.Upload(w.t.Context(), s.Index, fmt.Sprintf("%d-%d", s.Index, w.keys))
}

// tierAll moves every window that is due to the store, and returns their number.
func (w *tierWorld) tierAll() int {
	w.t.Helper()
	leader := w.replicas[0]
	w.settle(leader)
	w.must(leader.SyncObjects(w.t.Context(), true))
	w.settle(leader)
	due, err := leader.DueSeals(math.MaxInt64)
	w.must(err)
	for _, d := range due {
		w.apply(AppendSealOp(nil, d.MinT, d.MaxT))
		u, err := w.upload(leader)
		w.must(err)
		w.confirm(u)
		w.apply(u.Op)
		w.flush(leader)
		w.must(errors.Join(leader.SyncObjects(w.t.Context(), true), u.Close()))
	}
	for _, r := range w.replicas {
		w.flush(r)
		w.must(r.SyncObjects(w.t.Context(), true))
	}
	return len(due)
}

// confirm checks that all replicas have the hash of an upload for the open seal.
func (w *tierWorld) confirm(u *Upload) {
	w.t.Helper()
	for _, r := range w.replicas {
		w.flush(r)
		s, _ := r.OpenSeal()
		sum, err := r.HashSeal(w.t.Context(), s.Index)
		if w.must(err); sum != u.Object.Content {
			w.t.Fatalf("%s has the hash %x for seal %d, the upload %x", r.name, sum, s.Index, u.Object.Content)
		}
	}
	w.confirmed++
}

// tierStep performs one random step of the tier. Uploads are proposed late, out of order or never, and
// replicas adopt and download whenever they like.
func (w *tierWorld) tierStep() {
	w.t.Helper()
	r := w.replicas[w.rng.IntN(len(w.replicas))]
	_, open := r.OpenSeal()
	switch n := w.rng.IntN(12); {
	case n < 5 && len(w.uploads) > 0:
		i := w.rng.IntN(len(w.uploads))
		u, before := w.uploads[i], r.Seals()
		w.uploads = slices.Delete(w.uploads, i, i+1)
		if w.apply(u.Op); !seals(before).equal(r.Seals()) {
			if w.adopted++; len(r.Seals()) < len(before) {
				w.resealed++
			}
		}
		w.must(u.Close())
	case n < 8 && open:
		u, err := w.upload(r)
		w.must(err)
		w.uploads = append(w.uploads, u)
	case n < 9:
		from, to := r.opts.windowOf(w.now-w.rng.Int64N(3*r.opts.ColdWindow.Milliseconds()), r.opts.ColdWindow)
		if w.apply(AppendSealOp(nil, from, to)); w.rng.IntN(2) == 0 {
			u, err := w.upload(r)
			w.must(err)
			w.confirm(u)
			w.uploads = append(w.uploads, u)
		}
	case n == 9 && open:
		s, _ := r.OpenSeal()
		w.apply(AppendUnsealOp(nil, s))
	case n == 10 && w.rng.IntN(4) == 0:
		w.release()
	}
	for _, r := range w.replicas {
		if w.rng.IntN(3) == 0 {
			w.flush(r)
			w.must(r.SyncObjects(w.t.Context(), w.rng.IntN(6) > 0))
		}
	}
	w.collect()
}

// release turns the tier off.
func (w *tierWorld) release() {
	w.t.Helper()
	for _, r := range w.replicas {
		w.flush(r)
		w.must(r.SyncObjects(w.t.Context(), false))
	}
	for _, s := range w.replicas[0].Seals() {
		w.apply(AppendUnsealOp(nil, s))
	}
	for _, r := range w.replicas {
		w.flush(r)
	}
}

// split splits the shard, and continues with the half that has more series.
func (w *tierWorld) split() {
	w.t.Helper()
	id := w.replicas[0].ID()
	p := &Partition{Layout: model.Layout{Base: 1, Shards: w.replicas[0].Partition().LastSplit() + 1}, Shard: id, PairLabel: senderLabel}
	for p.Shards < 2 || p.Parent(p.Child()) != id {
		p.Shards++
	}
	half, moved := *p, maps.Clone(w.model)
	maps.DeleteFunc(moved, func(key string, _ map[int64]pairSample) bool { return p.has([]byte(key)) })
	if 2*len(moved) >= len(w.model) || w.rng.IntN(3) == 0 && len(moved) > 0 {
		half.Shard = p.Child()
		for _, u := range w.uploads { // Their adoption would be in the parent's log.
			w.must(u.Close())
		}
		w.uploads = nil
	}
	maps.DeleteFunc(w.model, func(key string, _ map[int64]pairSample) bool { return !half.has([]byte(key)) })
	w.log = append(w.log, PayloadHeader(nil)) // No replica replays it, because a split flushes.
	for _, r := range w.replicas {
		if r.cut != nil {
			r.Unfreeze(r.cut)
			r.cut = nil
		}
		var child *Shard
		if half.Shard != id {
			r.opts.ID, r.opts.Dir = half.Shard, fmt.Sprint("s", half.Shard)
			var err error
			child, err = Open(r.opts)
			w.must(err)
		}
		_, err := r.Split(w.t.Context(), p, Mark{Applied: uint64(len(w.log)), Term: 1}, child)
		if w.must(err); child != nil {
			w.must(r.Close())
			r.Shard = child
			m := r.Manifest()
			w.inherited += len(m.Seals.without(m.settled))
		}
	}
}

// collect immediately deletes every object that no replica needs.
func (w *tierWorld) collect() {
	for _, o := range w.store.Objects("") {
		var seal uint64
		_, err := fmt.Sscanf(o.Key, "%d-", &seal)
		w.must(err)
		if !slices.ContainsFunc(w.replicas, func(r *pairReplica) bool {
			use := r.ObjectUse()
			return seal > use.Closed || slices.Contains(use.Keys, o.Key)
		}) {
			w.must(w.store.Delete(w.t.Context(), o.Key))
		}
	}
}

// run alternates between step and the tier, and finally checks that the tier comes to rest and can be
// turned off.
func (w *tierWorld) run(steps int, step func(), check func(r *pairReplica, whole bool)) {
	for range steps {
		step()
		w.tierStep()
		for _, r := range w.replicas {
			w.offline("background work", func() {
				w.work(r)
				if _, err := r.Purge(w.t.Context()); !errors.Is(err, ErrSealed) {
					w.must(err)
				}
			})
			check(r, false)
		}
		w.offline("hashing", w.sameHash)
	}
	if s, ok := w.replicas[0].OpenSeal(); ok {
		w.apply(AppendUnsealOp(nil, s))
	}
	w.apply(AppendPurgeOp(nil))
	w.tierAll()
	w.tierAll()
	if n := w.tierAll(); n > 0 {
		w.t.Errorf("%d windows are due again and again", n)
	}
	w.collect()
	for _, r := range w.replicas {
		w.settle(r)
		if w.purge(r); len(r.Manifest().Deletes) > 0 {
			w.t.Errorf("%s: %d deletes remain after a purge", r.name, len(r.Manifest().Deletes))
		}
		w.offline("the scrub", func() { w.must(r.Scrub(w.t.Context(), nil)) })
		check(r, true)
	}
	w.release()
	if w.collect(); len(w.store.Objects("")) > 0 {
		w.t.Errorf("objects are still in use after the tier was turned off: %v", w.store.Objects(""))
	}
	for _, r := range w.replicas {
		w.offline("a read of local blocks", func() { check(r, true) })
	}
	w.sameHash()
}

func (w *tierWorld) checkPairs(r *pairReplica, whole bool) {
	w.t.Helper()
	if whole {
		w.checkWhole(r)
	} else {
		w.check(r)
	}
}

// mixedStep is step with retention rules, deletes, purges and keeps.
func (w *pairWorld) mixedStep() {
	past := w.now - w.rng.Int64N(40*pair.Bucket)
	switch w.rng.IntN(16) {
	case 0:
		w.apply(w.retain(floorTo(past-20*pair.Bucket, pair.Bucket), w.someRules()...))
	case 1, 2:
		w.apply(w.encode(w.batch(past, past+pair.Bucket)), w.delete(w.someSeries(), past, past+w.rng.Int64N(12*pair.Bucket)))
	case 3:
		w.apply(AppendPurgeOp(nil))
	case 4:
		if maxT := floorTo(past+30*pair.Bucket, pair.Bucket) - 1; len(w.rules) == 0 {
			w.drop(w.cut, maxT)
			w.apply(AppendKeepOp(nil, w.cut, maxT))
		}
	default:
		w.step()
	}
}

// TestTierModel mixes seals and adoptions with late samples, deletes, retention, deduplications and splits,
// while replicas flush, compact, restart, install snapshots and repair blocks independently.
//
//tier:long
func TestTierModel(t *testing.T) {
	var adopted, resealed, confirmed, inherited int
	for seed := range *tierSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newTierWorld(newPairWorld(t, 32000+seed, 3))
			steps, splits := 0, []int{15 + w.rng.IntN(20), 35 + w.rng.IntN(20)}
			w.run(60, func() {
				steps++
				if slices.Contains(splits, steps) {
					w.split()
				}
				w.mixedStep()
			}, w.checkPairs)
			adopted, resealed, confirmed = adopted+w.adopted, resealed+w.resealed, confirmed+w.confirmed
			inherited += w.inherited
		})
	}
	if adopted == 0 || resealed == 0 || confirmed == 0 || inherited == 0 {
		t.Errorf("%d objects were adopted, %d windows sealed again, %d hashes confirmed and %d seals inherited", adopted, resealed, confirmed, inherited)
	}
}

//tier:long
func TestTierModelWithDownsampling(t *testing.T) {
	for seed := range *tierSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d := newDownsampleWorld(t, 32000+seed, 2)
			newTierWorld(d.pairWorld).run(50, d.step, d.check)
		})
	}
}

// TestTierCrash crashes at every step of a first seal, a second one and a download.
//
//tier:long
func TestTierCrash(t *testing.T) {
	w := newTierWorld(newPairWorld(t, 1, 1))
	r, start := w.replicas[0], w.now
	w.now += 6 * pair.Bucket
	w.apply(w.encode(w.batch(start, w.now)))
	steps := map[string]int{}
	r.Shard.opts.Failpoint = func(name string) {
		steps[name]++
		clone := &pairReplica{name: fmt.Sprintf("after %s %d", name, steps[name]), fs: r.fs.CrashClone(w.rng, 50), opts: r.opts}
		store := w.store.Clone()
		clone.opts.FS, clone.opts.Bucket = clone.fs, block.NewBucket(block.BucketOptions{Store: store})
		defer clone.opts.Bucket.Close()
		after := *w.pairWorld
		after.log, after.replicas = slices.Clone(w.log), []*pairReplica{clone}
		after.open(clone)
		after.checkWhole(clone)
		if names, _ := clone.fs.List(clone.Shard.opts.ColdDir); len(names) > 2*len(clone.Blocks()) {
			t.Errorf("%s: files remain for %d blocks: %v", clone.name, len(clone.Blocks()), names)
		}
		(&tierWorld{pairWorld: &after, store: store, keys: w.keys}).tierAll()
		if after.checkWhole(clone); slices.ContainsFunc(clone.Blocks(), func(b BlockRef) bool { return b.Object == nil }) {
			t.Errorf("%s: local blocks remain: %+v", clone.name, clone.Blocks())
		}
		w.must(clone.Close())
	}
	w.tierAll()
	w.apply(w.encode(w.batch(start, start+2*pair.Bucket)), w.delete(one("s", "1"), start, w.now))
	w.tierAll()
	w.release()
	r.Shard.opts.Failpoint = nil
	for _, name := range []string{"tier-before-build", "tier-before-upload", "tier-before-read-back", "tier-before-adopt",
		"tier-after-adopt", "tier-after-download", "tier-before-manifest", "tier-after-manifest"} {
		if steps[name] < 2 {
			t.Errorf("%s was reached %d times", name, steps[name])
		}
	}
}
