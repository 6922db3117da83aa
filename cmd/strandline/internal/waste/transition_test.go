package waste

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// samples has the timestamps of each series, in milliseconds. A negative one is a stale marker.
type samples map[string][]int64

func storeOf(t *testing.T, series samples) *querytest.Store {
	b := &model.Batch{}
	for text, times := range series {
		ls, err := parser.NewParser(parser.Options{}).ParseMetric(text)
		require.NoError(t, err)
		for _, ms := range times {
			switch {
			case ms < 0:
				b.Add(ls, time.UnixMilli(-ms), math.Float64frombits(value.StaleNaN))
			case ls.Get("__name__") == "native":
				b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, ls), HFrom: len(b.Hist), HTo: len(b.Hist) + 1})
				b.Hist = append(b.Hist, model.HistogramSample{T: ms, H: &histogram.Histogram{}})
			default:
				b.Add(ls, time.UnixMilli(ms), 1)
			}
		}
	}
	store := querytest.New()
	_, err := store.Append(t.Context(), b)
	require.NoError(t, err)
	return store
}

func TestStaleMarkersOfDrops(t *testing.T) {
	at := time.UnixMilli(250)
	start := func(metric, label string) dropChange {
		return dropChange{DropTarget: DropTarget{Metric: metric, Label: label}, Time: at}
	}
	undo := func(metric, label string) dropChange {
		c := start(metric, label)
		c.Undone = true
		return c
	}
	for _, c := range []struct {
		name    string
		changes []dropChange
		stored  samples
		want    []string
	}{
		{"a metric ends at the drop, or after its last sample", []dropChange{start("m", "")},
			samples{`m{a="1"}`: {100, 200}, `m{a="2"}`: {200, 250}, `m{a="3"}`: {100, -200}, `n`: {200}}, []string{"m 1 at 250", "m 2 at 251"}},
		{"a series ends before its successor starts", []dropChange{start("m", "a")},
			samples{`m{a="1",b="1"}`: {100, 200}, `m{b="1"}`: {300, 400}, `m{a="2",b="2"}`: {100, 200}}, []string{"m 1 at 299"}},
		{"a node applies the drop late", []dropChange{start("m", "a")},
			samples{`m{a="1"}`: {200, -299, 400}, `m`: {300, 500}}, []string{"m 1 at 499"}},
		{"a retried sample is not overwritten", []dropChange{start("m", "a")},
			samples{`m{a="1"}`: {200}, `m`: {200, 201}}, []string{"m 1 at 201"}},
		{"the marker of the sender goes to the successor", []dropChange{start("m", "a")},
			samples{`m{a="1"}`: {200}, `m`: {-299}}, []string{"m 1 at 298"}},
		{"a label of all metrics", []dropChange{start("", "a")},
			samples{`native{a="1"}`: {200}, `native`: {300}, `ALERTS{a="1"}`: {200}, `ALERTS`: {300}}, []string{"native 1 at 299"}},
		{"an undo", []dropChange{undo("m", "a")},
			samples{`m`: {100, 200}, `m{a="1"}`: {50, -99, 300}, `m{a="2"}`: {350}, `m{b="1"}`: {200}}, []string{"m  at 299"}},
		{"a series that never had the label continues", []dropChange{undo("", "a")},
			samples{`m`: {200, 310}, `m{a="1"}`: {300, 400}}, nil},
		{"a series that continues after its marker is not ended again", []dropChange{undo("m", "a")},
			samples{`m`: {200, -299, 310}, `m{a="1"}`: {300, 400}}, nil},
		{"a series with a shorter interval than its successor continues", []dropChange{undo("m", "a")},
			samples{`m`: {290, 315, 340, 365, 390}, `m{a="1"}`: {300, 400}}, nil},
		{"a second undo of the same drop", []dropChange{undo("m", "a")},
			samples{`m`: {100, -199, 300}, `m{a="1"}`: {200, -299, 400}}, []string{"m  at 399"}},
		{"an undo before the markers of the drop", []dropChange{undo("m", "a")},
			samples{`m`: {300}, `m{a="1"}`: {200, 400}}, []string{"m  at 399"}},
		{"two undos within one scrape interval", []dropChange{undo("m", "a"), undo("m", "b")},
			samples{`m`: {200}, `m{a="1",b="1"}`: {300}}, []string{"m  at 299"}},
		{"an undo and a drop within one scrape interval", []dropChange{undo("m", "b"), start("m", "a")},
			samples{`m{a="1"}`: {200}, `m{b="1"}`: {300}}, []string{"m 1 at 299"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			store := storeOf(t, c.stored)
			drops := ingest.Drops{}
			for _, change := range c.changes {
				if !change.Undone {
					drops[change.DropTarget] = true
				}
			}
			run := func() (markers []string) {
				tr := newTransition(drops, c.changes, at, time.Minute)
				metrics, err := tr.metrics(t.Context(), store)
				require.NoError(t, err)
				require.NoError(t, tr.markEnded(t.Context(), store, metrics, func(b *model.Batch) error {
					for _, s := range b.Series {
						ls := model.KeyLabels(s.Key)
						require.True(t, value.IsStaleNaN(b.V[s.From]), "only stale markers are written")
						markers = append(markers, fmt.Sprintf("%s %s at %d", ls.Get("__name__"), ls.Get("a"), b.T[s.From]))
					}
					_, err := store.Append(t.Context(), b)
					return err
				}))
				return markers
			}
			require.Equal(t, c.want, run(), "the metric, the label a and the time of each marker")
			require.Empty(t, run(), "markers of a second search")
			require.Zero(t, store.Open(), "open selections")
		})
	}
}

func TestSuspendedDropEndsNoSeries(t *testing.T) {
	now := time.UnixMilli(250)
	changes := []dropChange{{DropTarget: DropTarget{Label: "a"}, Time: now}}
	metrics, err := newTransition(nil, changes, now, time.Minute).metrics(t.Context(), storeOf(t, samples{`m{a="1"}`: {200}, `m`: {300}}))
	require.NoError(t, err)
	require.Empty(t, metrics)
}

func FuzzDropChange(f *testing.F) {
	const stored = `{"metric":"m","label":"a","undone":true,"time":"2026-01-02T03:04:05Z","node":"n1"}`
	c, ok := decodeDropChange([]byte(stored))
	require.True(f, ok && c.Undone && c.Label == "a" && c.Node == "n1", "decoded %+v", c)
	f.Add([]byte(stored))
	f.Fuzz(func(t *testing.T, b []byte) {
		if c, ok := decodeDropChange(b); ok {
			_, err := newTransition(nil, []dropChange{c}, time.Unix(0, 0), time.Minute).metrics(t.Context(), querytest.New())
			require.NoError(t, err)
		}
	})
}

func TestDropsThatARestartHasResumed(t *testing.T) {
	store := storeOf(t, samples{`m{a="1",b="1"}`: {200}, `n`: {200}, `ALERTS{c="1"}`: {200}})
	resumed := []DropTarget{{Label: "a"}, {Metric: "m", Label: "b"}}
	drops := ingest.Drops{resumed[0]: true, resumed[1]: true, {Metric: "n", Label: "b"}: true, {Label: "c"}: true, {Metric: "n"}: true}
	found, err := newTransition(drops, nil, time.UnixMilli(250), time.Minute).resumedDrops(t.Context(), store)
	require.NoError(t, err)
	require.ElementsMatch(t, resumed, found)
}
