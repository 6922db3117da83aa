package retention

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/clock"
)

// fakePeers are the reports of the other members.
type fakePeers map[string]*Report

func (p fakePeers) RetentionReports(context.Context, bool) (map[string]*Report, error) { return p, nil }
func (p fakePeers) SizeCutoffs(context.Context, int64) map[string]*int64               { return nil }

func daysAgo(n int) int64 { return start.Add(-time.Duration(n) * oneDay).UnixMilli() }

func TestIncompletePeriod(t *testing.T) {
	const none = math.MinInt64
	// Each step lasts for a number of maintenance runs, one per minute. a and b are nil for an unreachable node.
	type step struct {
		minutes int
		a, b    *history
		want    []int64
	}
	uncut := &history{Oldest: daysAgo(90), Cutoff: none}
	cut := &history{Oldest: daysAgo(60), Cutoff: daysAgo(60)}
	lowered := &history{Oldest: daysAgo(60), Cutoff: none}
	between := []int64{daysAgo(90), daysAgo(60) - 1}
	for name, steps := range map[string][]step{
		"equal cutoffs":            {{20, cut, cut, nil}},
		"different oldest samples": {{20, uncut, lowered, nil}},
		"expired samples":          {{20, &history{daysAgo(500), daysAgo(500)}, &history{daysAgo(400), daysAgo(400)}, nil}},
		"cutoff in the future":     {{20, uncut, &history{math.MaxInt64, daysAgo(-30)}, nil}},
		"one shard is late":        {{1, uncut, cut, between}, {1, cut, cut, nil}},
		"import while lowering":    {{2, uncut, cut, between}, {1, uncut, lowered, nil}},
		"lowered later":            {{20, uncut, cut, between}, {20, uncut, lowered, between}, {1, lowered, lowered, nil}},
		"unreachable node":         {{20, uncut, cut, between}, {20, nil, cut, between}, {1, cut, cut, nil}},
	} {
		t.Run(name, func(t *testing.T) {
			env, _ := newFakeEnv(t)
			peers := fakePeers{}
			env.Peers = func() Peers { return peers }
			m := New(env, Settings{}, true)
			for i, s := range steps {
				peers["a"] = &Report{New: true, History: s.a}
				peers["b"] = &Report{New: true, History: s.b}
				for range s.minutes {
					env.Clock.(*clock.Manual).Advance(time.Minute)
					now, err := m.Now(t.Context())
					require.NoError(t, err)
					require.NoError(t, m.Examine(t.Context(), now))
				}
				var got []int64
				if minT, maxT, ok := m.IncompletePeriod(); ok {
					got = []int64{minT, maxT}
				}
				require.Equal(t, s.want, got, "step %d", i)
			}
			require.Empty(t, env.Records.Record(IncompleteKey).Value)
		})
	}
}
