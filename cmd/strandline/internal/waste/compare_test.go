package waste

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

func TestCompareWithDrop(t *testing.T) {
	now := time.Unix(1000, 0)
	b := &model.Batch{}
	for series, v := range map[string]float64{
		`avail{host="a",fstype="ext4"}`: 2, `size{host="a",fstype="ext4"}`: 100,
		`avail{host="b",fstype="xfs"}`: 50, `size{host="b",fstype="xfs"}`: 100,
		`orders{shop="x",id="1"}`: 1, `orders{shop="x",id="2"}`: 2,
	} {
		ls, err := parser.NewParser(parser.Options{}).ParseMetric(series)
		require.NoError(t, err)
		b.Add(ls, now.Add(-time.Second), v)
	}
	store := querytest.New()
	_, err := store.Append(t.Context(), b)
	require.NoError(t, err)
	compare := func(existing ingest.Drops, drop DropTarget, expr string) comparison {
		c, err := newComparer(store, query.Options{}, existing, drop, now)
		require.NoError(t, err)
		return c.compare(t.Context(), expr)
	}

	fstype := DropTarget{Metric: "avail", Label: "fstype"}
	require.Equal(t, comparison{Outcome: outcomeEmpty, SeriesBefore: 1, Example: &changeExample{Series: `{fstype="ext4", host="a"}`, Before: "0.02"}},
		compare(nil, fstype, `avail / size < 0.1`), "an alert that is firing")
	require.Equal(t, outcomeSeries, compare(ingest.Drops{fstype: true}, DropTarget{Metric: "size", Label: "fstype"}, `avail / size`).Outcome,
		"a second drop repairs the join")

	for _, c := range []struct {
		drop                    DropTarget
		expr, outcome, compared string
	}{
		{fstype, `avail / size < 0.001`, outcomeEmpty, `avail / size`},
		{fstype, `avail > size`, outcomeEmpty, `avail - size`},
		{DropTarget{Label: "id"}, `sum(orders) > sum(size)`, outcomeValues, `sum(orders) - sum(size)`},
		{fstype, `avail > on (host) size + size`, outcomeUnchanged, `avail - on (host) (size + size)`},
		{fstype, `avail > 99 and size > 999`, outcomeEmpty, `avail and size`},
		{fstype, `avail / size > 9 unless on (host) size`, outcomeEmpty, `avail / size`},
		{fstype, `avail{fstype="xfs"}`, outcomeEmpty, ""},
		{fstype, `count(avail{fstype!="xfs"})`, outcomeValues, ""},
		{fstype, `sum by (fstype) (avail)`, outcomeSeries, ""},
		{fstype, `avail`, outcomeLabels, ""},
		{fstype, `sum by (host) (avail)`, outcomeUnchanged, ""},
		{fstype, `sum(avail) > 99`, outcomeUnchanged, `sum(avail)`},
		{fstype, `avail{host="none"}`, outcomeUnchecked, ""},
		{fstype, `avail[5m]`, outcomeUnchecked, ""},
		{DropTarget{Label: "fstype"}, `avail / size < 0.1`, outcomeLabels, ""},
		{DropTarget{Label: "fstype"}, `avail / on (fstype) size`, outcomeFails, ""},
		{DropTarget{Label: "id"}, `sum(orders)`, outcomeValues, ""},
		{DropTarget{Metric: "size"}, `avail > 9 * scalar(max(size))`, outcomeValues, `avail - (9 * scalar(max(size)))`},
		{DropTarget{Metric: "size"}, `scalar(max(size)) < avail`, outcomeValues, `scalar(max(size)) - avail`},
		{DropTarget{Metric: "size"}, `absent(size)`, outcomeSeries, ""},
	} {
		got := compare(nil, c.drop, c.expr)
		require.Equal(t, c.outcome, got.Outcome, "the outcome of %s with the drop %v: %+v", c.expr, c.drop, got)
		require.Equal(t, c.compared, got.Compared, "the compared variant of %s", c.expr)
	}
	require.Zero(t, store.Open(), "open selections")
}

// stalledReader blocks every selection until it is canceled.
type stalledReader struct{ model.Reader }

func (stalledReader) SelectStreams(ctx context.Context, _ []*model.SelectRequest, _ model.StreamOptions) ([]*model.Stream, error) {
	<-ctx.Done()
	return nil, context.Cause(ctx)
}

func TestTimeLimitCancelsComparison(t *testing.T) {
	store := querytest.New()
	for _, stalled := range []string{"without the drop", "with the drop"} {
		c, err := newComparer(store, query.Options{}, nil, DropTarget{Label: "id"}, time.Unix(1000, 0))
		require.NoError(t, err)
		engine, err := query.New(newDropReader(stalledReader{store}, nil), &query.Options{})
		require.NoError(t, err)
		c.after = engine
		if stalled == "without the drop" {
			c.before = engine
		}
		checks := []dropCheck{{Query: "running"}, {Query: "waiting"}}
		require.NoError(t, c.compareAll(t.Context(), checks, 50*time.Millisecond), "a preview that stalls %s", stalled)
		for _, check := range checks {
			require.Equal(t, unchecked(errTimeLimit.Error()), check.comparison, "the %s query of a preview that stalls %s", check.Query, stalled)
		}
	}
}

// seriesOf returns a series whose samples come from a function.
func seriesOf(read func(*model.Columns)) model.Series {
	return model.NewSeries(labels.EmptyLabels(), func(dst *model.Columns) error {
		read(dst)
		return nil
	})
}

func TestMergeReservesMemory(t *testing.T) {
	const samples = 1000
	_, read := budget.New(budget.Options{Bytes: 64 << 20}).Hold(t.Context(), budget.Request{})
	defer read.Close()
	available := read.Remaining()
	var reserved int64
	first := seriesOf(func(c *model.Columns) {
		for i := range int64(samples) {
			c.T = append(c.T, i)
			c.V = append(c.V, 1)
		}
	})
	second := seriesOf(func(*model.Columns) { reserved = available - read.Remaining() })
	merged := &droppedSeries{inputs: []model.Series{first, second}, read: read}
	require.NoError(t, merged.Read(&model.Columns{}))
	require.EqualValues(t, samples*mergedSampleBytes, reserved, "reserved bytes during the merge")
	require.Equal(t, available, read.Remaining(), "available bytes after the merge")
}
