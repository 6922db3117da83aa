package importplan

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline-db/strandline/cmd/strandline/internal/overlap"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

// An overlapFilter looks up its series in the destination when it holds this many series or samples.
const (
	lookupSeries  = 500
	lookupSamples = 1_000_000
)

// overlapFilter finds the samples from periods in which the destination has its own samples of the same series.
// It decides for each series separately, because the destination may have started to scrape its targets at different times.
type overlapFilter struct {
	destination *Destination
	skip        bool // omit these samples instead of only counting them

	held        []*model.Batch // one series each, in the order of arrival
	heldSamples int
	times       []int64 // reused by add
	progress    overlap.SeriesCache[seriesProgress]

	samples, series int  // that overlap
	period          span // of these samples

	interleaved int    // samples; see overlap.Coverage.Interleaved
	example     string // a series with such samples
}

// seriesProgress is the result of the earlier lookups of a series. Without it, out-of-order samples would appear to
// overlap with the samples that this import has stored before them.
type seriesProgress struct {
	imported span // from the first sample to the last one before an overlap
	overlaps bool
}

// lookup is the state of one series during a lookup.
type lookup struct {
	key            []byte // in the destination
	source, stored []int64
	coverage       *overlap.Coverage
}

// add emits a batch, or holds it back until flush if it may overlap.
func (f *overlapFilter) add(ctx context.Context, b *model.Batch, emit func(*model.Batch) error) error {
	if len(f.held) == 0 && !f.mayOverlap(b) {
		return emit(b)
	}
	if len(b.Metadata) > 0 {
		if err := emit(&model.Batch{Metadata: b.Metadata}); err != nil {
			return err
		}
	}
	for i := range b.Series {
		c := copySeries(b, &b.Series[i])
		f.held = append(f.held, c)
		f.heldSamples += len(c.T) + len(c.Hist) + len(c.Exemplars)
		if len(f.held) < lookupSeries && f.heldSamples < lookupSamples {
			continue
		}
		if err := f.flush(ctx, emit); err != nil {
			return err
		}
	}
	return nil
}

func (f *overlapFilter) mayOverlap(b *model.Batch) bool {
	for i := range b.Series {
		f.times = AppendTimes(f.times[:0], b, &b.Series[i])
		if len(f.times) > 0 && slices.Max(f.times) >= f.destination.oldest {
			return true
		}
	}
	return false
}

// flush looks up the held series and emits them.
func (f *overlapFilter) flush(ctx context.Context, emit func(*model.Batch) error) error {
	held := f.held
	f.held = nil
	f.heldSamples = 0
	byHash, byPosition := f.prepare(held)
	if err := f.readStored(ctx, byHash); err != nil {
		return fmt.Errorf("cannot check the destination for overlapping samples: %w; --overlap=keep skips this check", err)
	}
	for hash, l := range byHash {
		f.compare(hash, l)
	}
	for i, b := range held {
		var err error
		if l := byPosition[i]; f.skip && l != nil && slices.ContainsFunc(l.source, l.coverage.Covers) {
			err = emitUncovered(b, l.coverage, emit)
		} else {
			err = emit(b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// prepare returns the lookups of the held series. An element of byPosition is nil if that series needs none.
func (f *overlapFilter) prepare(held []*model.Batch) (byHash map[uint64]*lookup, byPosition []*lookup) {
	byHash = map[uint64]*lookup{}
	byPosition = make([]*lookup, len(held))
	for i, b := range held {
		x := &b.Series[0]
		times := AppendTimes(nil, b, x)
		if len(times) == 0 || model.CheckKey(x.Key) != nil {
			continue
		}
		key := f.destination.storedKey(x.Key)
		if !model.KeyHas(key, metricName) { // The server drops or rejects it.
			continue
		}
		hash := model.HashKey(key)
		if byHash[hash] == nil {
			byHash[hash] = &lookup{key: key}
		}
		byHash[hash].source = append(byHash[hash].source, times...)
		byPosition[i] = byHash[hash]
	}
	for _, l := range byHash {
		slices.Sort(l.source)
		l.source = slices.Compact(l.source)
	}
	return byHash, byPosition
}

// searched returns the time range of the stored samples that can affect the coverage of the source's samples.
func (l *lookup) searched() span {
	return span{l.source[0] - overlap.Margin, l.source[len(l.source)-1] + overlap.Margin}
}

// readStored sets the timestamps that the destination has.
func (f *overlapFilter) readStored(ctx context.Context, lookups map[uint64]*lookup) error {
	if len(lookups) == 0 {
		return nil
	}
	var keys [][]byte
	within := noTime()
	for _, l := range lookups {
		keys = append(keys, l.key)
		within = within.union(l.searched())
	}
	within.from = max(within.from, f.destination.oldest, -maxQueryTime)
	within.to = min(within.to, maxQueryTime)
	if within.isEmpty() {
		return nil
	}
	var times []int64
	return f.destination.export(ctx, selectorsFor(keys), within, func(b *model.Batch) {
		for i := range b.Series {
			l := lookups[model.HashKey(b.Series[i].Key)]
			if l == nil {
				continue
			}
			searched := l.searched()
			times = appendRawTimes(times[:0], b, &b.Series[i])
			l.stored = append(l.stored, slices.DeleteFunc(times, func(t int64) bool { return !searched.contains(t) })...)
		}
	})
}

// maxQueryTime bounds the time range of a request, in milliseconds, because a source can contain any timestamp.
const maxQueryTime = 1 << 43

// compare computes the coverage of a series, and records its result.
func (f *overlapFilter) compare(hash uint64, l *lookup) {
	progress, known := f.progress.Get(hash)
	if !known {
		progress.imported = noTime()
	}
	slices.Sort(l.stored)
	l.coverage = overlap.NewCoverage(l.source, slices.Compact(l.stored), progress.imported.contains)
	if n := len(l.coverage.Interleaved()); n > 0 {
		f.interleaved += n
		f.example = model.KeyLabels(l.key).String()
	}
	for _, t := range l.source {
		covered := l.coverage.Covers(t)
		if covered {
			f.samples++
			f.period = f.period.with(t)
		}
		switch {
		case progress.overlaps:
		case covered:
			progress.overlaps = true
			f.series++
		default:
			progress.imported = progress.imported.with(t)
		}
	}
	f.progress.Put(hash, progress)
}

// emitUncovered emits the samples of a batch with one series that do not overlap. A downsampled half hour cannot be
// divided, so it is omitted only if all of it overlaps.
func emitUncovered(b *model.Batch, c *overlap.Coverage, emit func(*model.Batch) error) error {
	uncovered := func(t int64) bool { return !c.Covers(t) }
	series := transfer.Series{Key: b.Series[0].Key}
	for k, t := range b.T {
		if uncovered(t) {
			series.AddWithStart(b.StartAt(k), t, b.V[k])
		}
	}
	for _, h := range b.Hist {
		if uncovered(h.T) {
			series.AddHistogramSample(h)
		}
	}
	for _, e := range b.Exemplars {
		if !e.IsSummary() || slices.ContainsFunc(e.Summary().T, uncovered) {
			series.AddExemplar(e)
		}
	}
	return series.Emit(emit)
}
