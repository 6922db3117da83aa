package shard

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/index"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// usageWindow is the time over which Usage averages the sample rate.
	usageWindow = 5 * time.Minute
	// rateSeries is the maximum number of series of a set whose samples are counted, in the head and in each
	// recent block. Short-lived series have very different counts, so a few would not be representative.
	rateSeries = 256
	// sizeSeries is the maximum number of series of a metric whose size is measured in each block.
	sizeSeries = 8
	// chunkIndexBytes is the approximate size of a chunk's entry in the index of a block.
	chunkIndexBytes = 16
)

// Usage is what a set of series uses.
type Usage struct {
	Series int `json:"series"` // active series
	// SamplesPerSecond is the average of the last five minutes. For a large set, it is extrapolated from some of
	// the series that have samples in that time.
	SamplesPerSecond float64 `json:"samplesPerSecond"`
	// Bytes estimates the size in one replica's blocks.
	Bytes int64 `json:"bytes"`
}

// Add adds v to u.
func (u *Usage) Add(v Usage) {
	u.Series, u.SamplesPerSecond, u.Bytes = u.Series+v.Series, u.SamplesPerSecond+v.SamplesPerSecond, u.Bytes+v.Bytes
}

// Usage measures the series that match any of the selectors. It assumes that all series of a block are equally
// large. A repeated call searches only the recent blocks, and the tiers whose blocks have changed.
func (s *Shard) Usage(ctx context.Context, selectors [][]*labels.Matcher, now time.Time) (u Usage, err error) {
	sel := s.selectUsageWindow(ctx, now)
	defer func() { err = cmp.Or(err, sel.Close()) }()
	ids, err := sel.matchAny(ctx, snapshotIndex{s.head, sel.snapshot}, selectors)
	if err != nil {
		return u, err
	}
	end, _ := slices.BinarySearch(ids, sel.snapshot.end)
	u.Series = s.head.countActive(ids[:end])
	if err := u.addRate(ctx, sel, nil, sel.recentInHead(ids[:end])); err != nil {
		return u, err
	}
	sel.EndSnapshot()
	if err := sel.eachBlock(ctx, func(b *liveBlock) error { return u.addBlockRate(ctx, sel, b, selectors) }); err != nil {
		return u, err
	}
	byTier, err := sel.q.usageBytes.get(ctx, sel, fmt.Sprint(selectors), func(sum int64, b *liveBlock) (int64, error) {
		ids, err := sel.matchAny(ctx, b.r.WithContext(ctx), selectors)
		return sum + int64(sel.ownBytes(b)*float64(len(ids))/float64(max(1, b.r.Meta().Series))), err
	})
	for _, bytes := range byTier {
		u.Bytes += bytes
	}
	return u, err
}

// matchAny returns the series of an index that match any of the selectors. The selection is charged for the
// largest such result.
func (sel *Selection) matchAny(ctx context.Context, src index.Source, selectors [][]*labels.Matcher) (ids []uint32, _ error) {
	for _, ms := range selectors {
		more, err := index.Select(index.Cancelable(ctx, src), ms)
		if err != nil {
			return nil, err
		}
		ids = append(ids, more...)
	}
	return index.SortSet(ids), sel.memory.GrowTo(matchBytes * cap(ids))
}

// addBlockRate adds the sample rate of the matching series in a block.
func (u *Usage) addBlockRate(ctx context.Context, sel *Selection, b *liveBlock, selectors [][]*labels.Matcher) error {
	if b.r == nil { // quarantined
		return nil
	}
	var recent seriesSample
	err := sel.readIndex(ctx, b, func() error {
		r := b.r.WithContext(ctx)
		ids, err := sel.matchAny(ctx, r, selectors)
		if err == nil {
			recent, err = sel.recentInBlock(b, r.RangeFilter(sel.minT, sel.maxT), ids)
		}
		return err
	})
	if err != nil {
		return err
	}
	return u.addRate(ctx, sel, b, recent)
}

// StoredValues returns the first values of a label in sorted order, up to limit. Unlike LabelValues, it includes deleted
// and expired series that still use space. A repeated call searches only the tiers whose blocks have changed.
func (s *Shard) StoredValues(ctx context.Context, name string, limit int) (_ []string, err error) {
	sel := s.Hold().Fix([]*model.SelectRequest{{}})[0]
	defer func() { err = cmp.Or(err, sel.Close()) }()
	inHead, err := addFirstValues(nil, snapshotIndex{s.head, sel.snapshot}, name, limit)
	if err != nil {
		return nil, err
	}
	sel.EndSnapshot()
	byTier, err := sel.q.storedValues.get(ctx, sel, fmt.Sprint(limit, " ", name), func(values []string, b *liveBlock) ([]string, error) {
		return addFirstValues(values, b.r.WithContext(ctx), name, limit)
	})
	values := slices.Concat(append(byTier, inHead)...)
	slices.Sort(values)
	values = slices.Compact(values)
	return values[:min(len(values), limit)], err
}

// addFirstValues adds the values of a label to a sorted list, and keeps only the first limit entries.
func addFirstValues(values []string, src index.Source, name string, limit int) ([]string, error) {
	err := src.ValueNames(name, func(value string) {
		if i, found := slices.BinarySearch(values, value); !found && i < limit {
			values = slices.Insert(values[:min(len(values), limit-1)], i, strings.Clone(value))
		}
	})
	return values, err
}

// AddUsageByMetric adds the usage of each metric to usage. It reads the index of every block.
func (s *Shard) AddUsageByMetric(ctx context.Context, usage map[string]Usage, now time.Time) (err error) {
	sel := s.selectUsageWindow(ctx, now)
	defer func() { err = cmp.Or(err, sel.Close()) }()
	err = snapshotIndex{s.head, sel.snapshot}.Values(commonmodel.MetricNameLabel, "", nil, func(metric string, ids []uint32) error {
		end, _ := slices.BinarySearch(ids, sel.snapshot.end)
		u := usage[metric]
		u.Series += s.head.countActive(ids[:end])
		err := u.addRate(ctx, sel, nil, sel.recentInHead(ids[:end]))
		usage[metric] = u
		return cmp.Or(err, ctx.Err())
	})
	sel.EndSnapshot()
	for _, b := range sel.v.blocks {
		if err == nil && b.r != nil { // not quarantined
			err = addBlockUsage(block.OnePass(ctx), sel, b, usage)
		}
	}
	return err
}

// addBlockUsage divides the size of a block among its metrics, in proportion to the chunks of some of their series.
func addBlockUsage(ctx context.Context, sel *Selection, b *liveBlock, usage map[string]Usage) error {
	samples, weights, total := map[string]seriesSample{}, map[string]float64{}, 0.0
	err := sel.readIndex(ctx, b, func() error {
		r := b.r.WithContext(ctx)
		scan := r.Scan()
		filter := r.RangeFilter(sel.minT, sel.maxT)
		return r.Values(commonmodel.MetricNameLabel, "", nil, func(metric string, ids []uint32) error {
			sample, bytes := sampleOf(ids, sizeSeries), 0
			for _, id := range sample.ids {
				if err := scan.Seek(id); err != nil {
					return err
				}
				for i := range scan.Chunks {
					bytes += chunkIndexBytes + scan.Chunks[i].Size()
				}
			}
			recent, err := sel.recentInBlock(b, filter, ids)
			if err != nil {
				return err
			}
			samples[metric] = recent
			weights[metric] = float64(bytes) * sample.weight
			total += weights[metric]
			return context.Cause(ctx)
		})
	})
	if err != nil {
		return err
	}
	bytes := sel.ownBytes(b)
	for metric, sample := range samples {
		u := usage[metric]
		u.Bytes += int64(bytes * weights[metric] / max(1, total))
		if err := u.addRate(ctx, sel, b, sample); err != nil {
			return err
		}
		usage[metric] = u
	}
	return nil
}

// ownBytes estimates the shard's share of a block. After a split, both shards have the block until they rewrite it.
func (sel *Selection) ownBytes(b *liveBlock) float64 {
	return float64(b.ref.Bytes >> len(sel.deletes.those(func(d *Delete) bool { return d.Outside != nil && d.reaches(&b.ref) })))
}

func (s *Shard) selectUsageWindow(ctx context.Context, now time.Time) *Selection {
	sel := s.Hold().Fix([]*model.SelectRequest{{MinT: now.Add(-usageWindow).UnixMilli() + 1, MaxT: now.UnixMilli()}})[0]
	sel.chargeTo(ctx)
	return sel
}

// seriesSample has some series of a set, each of which represents weight series.
type seriesSample struct {
	ids    []uint32
	weight float64
}

// sampleOf returns up to limit evenly spaced series, each from the middle of the range that it represents.
func sampleOf(ids []uint32, limit int) (s seriesSample) {
	n := min(len(ids), limit)
	for i := range n {
		s.ids = append(s.ids, ids[(2*i+1)*len(ids)/(2*n)])
	}
	s.weight = float64(len(ids)) / float64(max(1, n))
	return s
}

// recentInHead returns a sample of those series of the head that have samples in the selection's range.
func (sel *Selection) recentInHead(ids []uint32) seriesSample {
	var recent []uint32
	var entries []tableEntry
	for some := range slices.Chunk(ids, takeBatch) {
		entries = sel.appendInRange(entries[:0], some)
		for _, e := range entries {
			recent = append(recent, e.no)
		}
	}
	return sampleOf(recent, rateSeries)
}

// recentInBlock is like recentInHead for a block. The filter must be that of the selection's range.
func (sel *Selection) recentInBlock(b *liveBlock, filter *block.RangeFilter, ids []uint32) (seriesSample, error) {
	if b.ref.MaxT < sel.lo || b.ref.MinT > sel.hi || b.r.Tiered() {
		return seriesSample{}, nil
	}
	var recent []uint32
	for _, id := range ids {
		overlaps, err := filter.Overlaps(id)
		if err != nil {
			return seriesSample{}, err
		}
		if overlaps {
			recent = append(recent, id)
		}
	}
	return sampleOf(recent, rateSeries), nil
}

// addRate adds the sample rate of series in a block, or in the head if b is nil.
func (u *Usage) addRate(ctx context.Context, sel *Selection, b *liveBlock, sample seriesSample) error {
	if len(sample.ids) == 0 {
		return nil
	}
	sel.pieces = []found{{}}
	for _, id := range sample.ids {
		sel.pieces[0].add(b, id)
	}
	series, err := sel.Piece(ctx, 0)
	if err != nil {
		return err
	}
	columns := model.Columns{Context: ctx}
	for _, x := range series {
		columns.Reset()
		if err := x.Read(&columns); err != nil {
			return err
		}
		u.SamplesPerSecond += float64(len(columns.T)+len(columns.Hist)) * sample.weight / usageWindow.Seconds()
	}
	return nil
}

func (h *head) countActive(ids []uint32) (n int) {
	for some := range slices.Chunk(ids, takeBatch) {
		h.mu.RLock()
		for _, id := range some {
			if x := h.mu.byNo.get(id); x != nil && !x.historical {
				n++
			}
		}
		h.mu.RUnlock()
	}
	return n
}
