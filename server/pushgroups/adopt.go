package pushgroups

import (
	"context"
	"errors"
	"slices"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/shard/model"
)

// maxPushDuration is how long after its timestamp a push can store its samples, in milliseconds.
const maxPushDuration = 60_000

// TimeValue returns the value of TimeMetric for a push at t, in Unix milliseconds.
func TimeValue(t int64) float64 { return float64(t) / 1000 }

// adopt updates the groups that have a stored push up to a slot which is newer than their record. It changes them in place.
func (s *Service) adopt(ctx context.Context, groups []*group, keys keyMapper, done progress, slot int64) error {
	byTimeKey := map[string]*group{}
	oldest := slot
	for _, g := range groups {
		i := slices.IndexFunc(g.series, func(x series) bool { return x.name() == TimeMetric })
		if i < 0 {
			continue
		}

		// Groups with the same labels share the series, and must not take each other's pushes for their own.
		key := string(keys.storedKey(g, &g.series[i]))
		if other := byTimeKey[key]; other == nil || g.PushedAt > other.PushedAt {
			byTimeKey[key] = g
		}
		oldest = min(oldest, g.PushedAt)
	}

	// A restored store and a promoted standby have no progress. Their records lag only briefly behind their samples.
	checked := done.Slot
	if checked == 0 || checked > slot {
		checked = slot - s.o.Lookback.Milliseconds()
	}

	pushes := map[string]int64{}
	name := labels.MustNewMatcher(labels.MatchEqual, commonmodel.MetricNameLabel, TimeMetric)
	err := s.eachSample(ctx, max(oldest, checked-maxPushDuration), slot, []*labels.Matcher{name}, func(key string, t int64, x series) {
		// A repeat or a scraped Pushgateway has a value that differs from its timestamp.
		if g := byTimeKey[key]; g != nil && t > g.PushedAt && x.value == TimeValue(t) {
			pushes[key] = t
		}
	})

	for key, t := range pushes {
		err = errors.Join(err, s.adoptPush(ctx, byTimeKey[key], keys, model.LabelsOf(key), t))
	}
	return err
}

// adoptPush gives the series of a group the values that they have at the time of a push. timeSeries is its TimeMetric.
func (s *Service) adoptPush(ctx context.Context, g *group, keys keyMapper, timeSeries labels.Labels, at int64) error {
	var grouping []*labels.Matcher
	timeSeries.Range(func(l labels.Label) {
		if l.Name != commonmodel.MetricNameLabel {
			grouping = append(grouping, labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value))
		}
	})

	pushed := map[string]series{}
	if err := s.eachSample(ctx, at, at, grouping, func(key string, _ int64, x series) { pushed[key] = x }); err != nil {
		return err
	}

	for i := range g.series {
		if x, isPushed := pushed[string(keys.storedKey(g, &g.series[i]))]; isPushed {
			x.key = g.series[i].key
			x.pushedAt = at
			g.series[i] = x
		}
	}
	g.series = slices.DeleteFunc(g.series, func(x series) bool { return value.IsStaleNaN(x.value) })
	g.PushedAt = at

	// A conflict usually means that the push has been completed meanwhile.
	if err := s.save(ctx, g); !errors.Is(err, model.ErrConflict) {
		return err
	}
	return nil
}

// eachSample visits the stored samples from minT to maxT. Those of a series are in ascending order, and have only their value.
func (s *Service) eachSample(ctx context.Context, minT, maxT int64, ms []*labels.Matcher, visit func(key string, t int64, x series)) error {
	q, err := s.o.Queryable.Querier(minT, maxT)
	if err != nil {
		return err
	}
	defer q.Close()

	var it chunkenc.Iterator
	set := q.Select(ctx, false, &storage.SelectHints{Start: minT, End: maxT}, ms...)
	for set.Next() {
		key := string(model.AppendKey(nil, set.At().Labels()))
		it = set.At().Iterator(it)
		for kind := it.Seek(minT); kind != chunkenc.ValNone && it.AtT() <= maxT; kind = it.Next() {
			visit(key, it.AtT(), valueAt(it, kind))
		}
		if err := it.Err(); err != nil {
			return err
		}
	}
	return set.Err()
}

func valueAt(it chunkenc.Iterator, kind chunkenc.ValueType) series {
	if kind == chunkenc.ValFloat {
		_, v := it.At()
		return series{value: v}
	}

	_, h := it.AtFloatHistogram(nil)
	if value.IsStaleNaN(h.Sum) {
		return *staleMarker()
	}

	// Otherwise, each repeat would count as a reset.
	if h.CounterResetHint != histogram.GaugeType {
		h.CounterResetHint = histogram.UnknownCounterReset
	}
	return series{histogram: encodeHistogram(&model.HistogramSample{FH: h})}
}
