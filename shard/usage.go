package shard

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/index"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// usageWindow is the time over which Usage averages the sample rate.
	usageWindow = 5 * time.Minute
	// usageSeries is the number of series that Usage reads in the head and in each recent block.
	usageSeries = 64
)

// Usage is what a set of series uses.
type Usage struct {
	Series int `json:"series"` // active series
	// SamplesPerSecond is extrapolated from the timestamps of some of the series in the last five minutes.
	SamplesPerSecond float64 `json:"samplesPerSecond"`
	// Bytes estimates the size in one replica's blocks, assuming that all series of a block are equally large.
	Bytes int64 `json:"bytes"`
}

// Add adds v to u.
func (u *Usage) Add(v Usage) {
	u.Series, u.SamplesPerSecond, u.Bytes = u.Series+v.Series, u.SamplesPerSecond+v.SamplesPerSecond, u.Bytes+v.Bytes
}

// Usage measures the series that match any of the selectors. It searches the index of every block.
func (s *Shard) Usage(ctx context.Context, selectors [][]*labels.Matcher, now time.Time) (u Usage, err error) {
	sel := s.Hold().Fix([]*model.SelectRequest{{MinT: now.Add(-usageWindow).UnixMilli() + 1, MaxT: now.UnixMilli()}})[0]
	defer func() { err = cmp.Or(err, sel.Close()) }()
	var ids []uint32
	search := func(src index.Source) error {
		ids = ids[:0]
		for _, ms := range selectors {
			more, err := index.Select(index.Cancelable(ctx, src), ms)
			if err != nil {
				return err
			}
			ids = append(ids, more...)
		}
		ids = index.SortSet(ids)
		return nil
	}
	if err := search(snapshotIndex{s.head, sel.snapshot}); err != nil {
		return u, err
	}
	end, _ := slices.BinarySearch(ids, sel.snapshot.end)
	u.Series = s.head.countActive(ids[:end])
	if err := u.addRate(ctx, sel, nil, ids[:end]); err != nil {
		return u, err
	}
	sel.EndSnapshot()
	for _, b := range sel.v.blocks {
		if b.r == nil || b.r.Meta().Series == 0 { // quarantined or empty
			continue
		}
		if err := sel.readIndex(ctx, b, func() error { return search(b.r.WithContext(ctx)) }); err != nil {
			return u, err
		}
		u.Bytes += int64(float64(b.ref.Bytes) * float64(len(ids)) / float64(b.r.Meta().Series))
		if b.ref.MaxT >= sel.lo && b.ref.MinT <= sel.hi && !b.r.Tiered() {
			if err := u.addRate(ctx, sel, b, ids); err != nil {
				return u, err
			}
		}
	}
	return u, nil
}

// addRate adds the sample rate of series in a block, or in the head if b is nil.
func (u *Usage) addRate(ctx context.Context, sel *Selection, b *liveBlock, ids []uint32) error {
	n := min(len(ids), usageSeries)
	sel.pieces = []found{{}}
	for i := range n {
		sel.pieces[0].add(b, ids[i*len(ids)/n])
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
		u.SamplesPerSecond += float64((len(columns.T)+len(columns.Hist))*len(ids)) / float64(n) / usageWindow.Seconds()
	}
	return nil
}

func (h *head) countActive(ids []uint32) (n int) {
	for some := range slices.Chunk(ids, takeBatch) {
		h.mu.RLock()
		for _, id := range some {
			if h.mu.byNo.get(id) != nil {
				n++
			}
		}
		h.mu.RUnlock()
	}
	return n
}
