package query_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/shard/model"
)

type meter struct{ told []int64 }

func (m *meter) Queried(samples int64) { m.told = append(m.told, samples) }

// TestAllowance: a query may read its allowance to the last sample and no more, whichever engine
// evaluates it and at however many nodes.
func TestAllowance(t *testing.T) {
	store := querytest.New()
	load(t, store, 50, 100)
	for _, nodes := range []int{1, 3} {
		for _, byPrometheus := range []bool{false, true} {
			e, _ := spreadEngine(t, store, nodes, &query.Options{DelayedNameRemoval: byPrometheus})
			for expr, reads := range map[string]int64{
				"m[10s]": 500, "sum(rate(m[10s]))": 500, "rate(m[10s]) / rate(m[10s])": 500,
				"sum(rate(m[10s])) + max(rate(m[20s]))": 1500, "sum(rate(m[10s])) + stddev(rate(m[20s]))": 1500,
				"topk(2, rate(m[10s]))": 500, `sum(rate(m[10s]) unless on (i) max by (i) (rate(m{i="1"}[20s])))`: 520,
				`sum(rate(m[10s]) * on () group_left rate(m{i="1"}[20s]))`: 520,
			} {
				for _, allowed := range []int64{reads, reads - 1, 1} {
					m := &meter{}
					_, err := e.Instant(query.Allowance{Samples: allowed, Meter: m}.Context(t.Context()), expr, time.Unix(99, 0), query.QueryOptions{})
					most := slices.Max(m.told)
					if allowed == reads && (err != nil || most != reads) || allowed < reads && (!errors.Is(err, model.ErrLimit) || most <= allowed) {
						t.Errorf("%s at %d nodes, by Prometheus %t, %d allowed: %v, told %v", expr, nodes, byPrometheus, allowed, err, m.told)
					}
					if allowed == 1 && byPrometheus && most >= reads {
						t.Errorf("%s: all was read, %v", expr, m.told) // that engine reads one series at a time
					}
				}
			}
		}
	}
	if n := store.Open(); n != 0 {
		t.Errorf("%d selections are open", n)
	}
}
