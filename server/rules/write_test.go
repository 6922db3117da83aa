package rules

import (
	"context"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/storage"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// reserveRecorder records the reserve with which each rule writes, by the rule's name.
type reserveRecorder struct {
	sync.Mutex
	byRule map[string]model.Reserve
}

func (r *reserveRecorder) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	r.Lock()
	defer r.Unlock()
	if reserve, ok := model.ReserveOf(ctx); ok {
		r.byRule[model.KeyLabels(b.Series[0].Key).Get("rule")] = reserve
	}
	return model.AppendResult{}, nil
}

func TestRulesWriteWithTheirReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recorder := &reserveRecorder{byRule: map[string]model.Reserve{}}
		m, err := New(&Options{
			Appender:  recorder,
			Queryable: noSeries(),
			Query: func(_ context.Context, expr string, _ time.Time) (promql.Vector, error) {
				return promql.Vector{{Metric: labels.FromStrings("rule", expr)}}, nil
			},
		})
		require.NoError(t, err)
		defer m.Close()
		rules := func(prefix string) []Spec {
			return []Spec{{Name: "A", Alerting: true, Query: prefix + "_alert"}, {Name: "ALERTS", Query: prefix + "_record"}}
		}
		file := GroupSpec{Name: "g", File: "file", Interval: time.Minute, Rules: rules("file")}
		m.Set([]GroupSpec{file, {Name: "g", File: "shop/object", Interval: time.Minute, Rules: rules("team"), untrusted: true}})
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		recorder.Lock()
		defer recorder.Unlock()
		require.Equal(t, map[string]model.Reserve{
			"file_alert":  {Use: model.ReserveAlerts, Owner: file.Key()},
			"file_record": {Use: model.ReserveRecordings, Owner: file.Key()},
			"team_alert":  {Use: model.ReserveAlerts, Untrusted: true, Owner: "namespace shop"},
			"team_record": {Use: model.ReserveRecordings, Untrusted: true, Owner: "namespace shop"},
		}, recorder.byRule)
	})
}

func noSeries() storage.Queryable {
	return storage.QueryableFunc(func(int64, int64) (storage.Querier, error) { return storage.NoopQuerier(), nil })
}

var staleNaN = math.Float64frombits(value.StaleNaN)

func addSample(b *model.Batch, s promql.Sample) {
	if s.H == nil {
		b.Add(s.Metric, time.UnixMilli(s.T), s.F)
		return
	}
	b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, s.Metric), From: len(b.T), To: len(b.T), HFrom: len(b.Hist), HTo: len(b.Hist) + 1})
	b.Hist = append(b.Hist, model.HistogramSample{T: s.T, FH: s.H})
}

func addFloat(b *model.Batch, ls labels.Labels, t int64, v float64) {
	addSample(b, promql.Sample{Metric: ls, T: t, F: v})
}
