package relabeler

import (
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// itemBytes is the memory that a job uses per series or metadata entry, without new keys.
	itemBytes = 128
	// reserveStep is the number of bytes of new outcomes after which a job reserves more memory.
	reserveStep = 64 << 10
	// keepBytes is the maximum size of each buffer of a pooled job.
	keepBytes = 4 << 20
)

// item is a series or a metadata entry of a batch.
type item struct {
	id      fingerprint
	outcome *outcome
}

// job holds the buffers for relabeling one batch.
type job struct {
	items    []item // the series of the batch, followed by its metadata
	misses   []int  // indexes of the items that were not cached, ascending
	keyBytes int    // total size of the new keys
	scratch  []byte

	out         model.Batch // shares the columns of the batch
	keys        []byte
	sources     []int // index of the item of each series of out, and then of each metadata entry
	rejected    []model.Rejection
	undescribed []model.MetadataRejection
	counts      []int // samples, by rule
	dropped     Dropped
	byDrop      bool // a Drop took effect
}

// reset releases the batch, and reports whether the job is small enough to be reused.
func (j *job) reset() bool {
	clear(j.items)
	clear(j.out.Series)
	clear(j.out.Metadata)
	*j = job{items: j.items[:0], misses: j.misses[:0], scratch: j.scratch, keys: j.keys[:0], sources: j.sources[:0], counts: j.counts[:0],
		out: model.Batch{Series: j.out.Series[:0], Metadata: j.out.Metadata[:0]}}
	return max(cap(j.items), cap(j.sources)) <= keepBytes/itemBytes && cap(j.keys) <= keepBytes && cap(j.scratch) <= keepBytes
}

// resolve finds the outcome of every item, from the cache or from the rules.
func (j *job) resolve(ctx context.Context, s *ruleSet, b *model.Batch, reserve func(int64) error, now time.Time) error {
	n := len(b.Series) + len(b.Metadata)
	memory := int64(n) * itemBytes
	if err := reserve(memory); err != nil {
		return err
	}
	j.items = slices.Grow(j.items, n)
	for i := range b.Series {
		j.items = append(j.items, item{id: s.cache.fingerprint(b.Series[i].Key)})
	}
	for i := range b.Metadata { // No series key starts with a zero byte.
		m := &b.Metadata[i]
		j.scratch = append(append(append(append(j.scratch[:0], 0), m.Type...), 0), m.Metric...)
		j.items = append(j.items, item{id: s.cache.fingerprint(j.scratch)})
	}
	s.cache.lookup(j.items, now)

	var fresh map[outcome]*outcome
	for i, reserved := 0, memory; i < n; i++ {
		it := &j.items[i]
		if it.outcome == nil {
			if err := ctx.Err(); err != nil {
				return err
			}
			if j.misses = append(j.misses, i); fresh == nil {
				fresh = map[outcome]*outcome{}
			}
			o := s.evaluate(b, i)
			if it.outcome = fresh[o]; it.outcome == nil {
				it.outcome = o.compact()
				fresh[*it.outcome], memory = it.outcome, memory+int64(o.bytes())
			}
		}
		j.keyBytes += it.outcome.size
		if memory > reserved+reserveStep {
			if err := reserve(memory); err != nil {
				return err
			}
			reserved = memory
		}
	}
	if len(j.misses) > 0 {
		s.cache.insert(j.items, j.misses, now)
	}
	return reserve(memory + int64(j.keyBytes))
}

// evaluate returns the outcome of item i of b.
func (s *ruleSet) evaluate(b *model.Batch, i int) outcome {
	if i < len(b.Series) {
		return s.seriesOutcome(b.Series[i].Key)
	}
	m := &b.Metadata[i-len(b.Series)]
	if m.CheckName() != nil {
		return outcome{} // The storage rejects it and reports the reason.
	}
	return familyOutcome(s.nameRules, m)
}

// build fills j.out with the relabeled series and metadata of b.
func (j *job) build(b *model.Batch, rules int) {
	out := &j.out
	out.T, out.V, out.ST, out.Hist, out.Exemplars = b.T, b.V, b.ST, b.Hist, b.Exemplars
	j.keys, j.counts = slices.Grow(j.keys, j.keyBytes), append(j.counts, make([]int, rules)...)
	for i, s := range b.Series {
		o := j.items[i].outcome
		floats, histograms, exemplars := s.To-s.From, s.HTo-s.HFrom, s.ETo-s.EFrom
		for _, e := range b.Exemplars[s.EFrom:s.ETo] {
			if e.IsSummary() {
				floats, exemplars = floats+len(e.Summary().T), exemplars-1
			}
		}
		o.count(j.counts, floats+histograms)
		j.byDrop = j.byDrop || o.byDrop
		if o.merged {
			j.dropped.Merged += floats + histograms
		}
		switch {
		case o.dropped:
			j.dropped.Samples += floats
			j.dropped.Histograms += histograms
			j.dropped.Exemplars += exemplars
			continue
		case o.err != nil:
			j.rejected = append(j.rejected, model.Rejection{Series: i, Err: o.err})
			continue
		case o.edit != "":
			start := len(j.keys)
			j.keys = o.appendKey(j.keys, s.Key)
			s.Key = j.keys[start:len(j.keys):len(j.keys)]
		}
		if o.mayMerge {
			backdateMarkers(out, b, &s)
		}
		out.Series, j.sources = append(out.Series, s), append(j.sources, i)
	}
	for i, m := range b.Metadata {
		o := j.items[len(b.Series)+i].outcome
		if o.dropped {
			continue
		}
		if o.edit != "" {
			m.Metric = o.edit
		}
		out.Metadata, j.sources = append(out.Metadata, m), append(j.sources, len(b.Series)+i)
	}
}

// backdateMarkers moves the stale markers of s one millisecond back in out, which shares the columns of b until
// then. When the value of a removed label changes, the old series ends at the time at which the new one starts.
// The marker would overwrite that sample, and the two can arrive in any order and at different nodes.
func backdateMarkers(out, b *model.Batch, s *model.BatchSeries) {
	for i := s.From; i < s.To; i++ {
		if t := b.T[i] - 1; value.IsStaleNaN(b.V[i]) && (i == s.From || b.T[i-1] != t) {
			if &out.T[0] == &b.T[0] {
				out.T = slices.Clone(b.T)
			}
			out.T[i] = t
		}
	}
	for i := s.HFrom; i < s.HTo; i++ {
		h := &b.Hist[i]
		stale := h.H != nil && value.IsStaleNaN(h.H.Sum) || h.FH != nil && value.IsStaleNaN(h.FH.Sum)
		if stale && (i == s.HFrom || b.Hist[i-1].T != h.T-1) {
			if &out.Hist[0] == &b.Hist[0] {
				out.Hist = slices.Clone(b.Hist)
			}
			out.Hist[i].T = h.T - 1
		}
	}
}

// collisions counts the new series that have the same labels as an earlier series after relabeling,
// and returns the index of one of them.
func (j *job) collisions() (n, example int) {
	seen := map[fingerprint]bool{} // A batch can repeat a series.
	for _, i := range j.misses {
		if it := j.items[i]; it.outcome.merged {
			seen[it.id], example = true, i
		}
	}
	return len(seen), example
}

// translate changes the indexes in res from those of j.out to those of the original batch, which has
// the given number of series, and adds the series that relabeling rejected.
func (j *job) translate(res model.AppendResult, series int) model.AppendResult {
	rejected, undescribed := j.rejected, j.undescribed
	for _, x := range res.Rejected {
		rejected = append(rejected, model.Rejection{Series: j.sources[x.Series], Err: x.Err})
	}
	slices.SortFunc(rejected, func(x, y model.Rejection) int { return x.Series - y.Series })
	rejected = slices.CompactFunc(rejected, func(x, y model.Rejection) bool { return x.Series == y.Series })
	for _, x := range res.Undescribed {
		undescribed = append(undescribed, model.MetadataRejection{Metadata: j.sources[len(j.out.Series)+x.Metadata] - series, Err: x.Err})
	}
	res.Rejected, res.Undescribed = rejected, undescribed
	return res
}
