package retention

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// fakePeers are the reports of the other members.
type fakePeers map[string]*Report

func (p fakePeers) RetentionReports(context.Context, bool) (map[string]*Report, error) { return p, nil }
func (p fakePeers) SizeCutoffs(context.Context, int64) map[string]*int64               { return nil }

func daysAgo(n int) int64 { return start.Add(-time.Duration(n) * oneDay).UnixMilli() }

func TestIncompletePeriod(t *testing.T) {
	const none = math.MinInt64
	// In each step, two other nodes report shards 1 and 2. The node is unreachable if its shard is nil.
	type step struct {
		a, b *shardStart
		want []int64
	}
	uncut := &shardStart{Oldest: daysAgo(90), Cutoff: none}
	cut := &shardStart{Oldest: daysAgo(60), Cutoff: daysAgo(60)}
	lowered := &shardStart{Oldest: daysAgo(60), Cutoff: none}
	between := []int64{daysAgo(90), daysAgo(60) - 1}
	for name, steps := range map[string][]step{
		"equal cutoffs":            {{cut, cut, nil}},
		"different oldest samples": {{uncut, lowered, nil}},
		"expired samples":          {{&shardStart{daysAgo(500), daysAgo(500)}, &shardStart{daysAgo(400), daysAgo(400)}, nil}},
		"cutoff in the future":     {{uncut, &shardStart{math.MaxInt64, daysAgo(-30)}, nil}},
		"one shard is late":        {{uncut, cut, between}, {cut, cut, nil}},
		"import while lowering":    {{cut, cut, nil}, {uncut, cut, nil}, {uncut, uncut, nil}},
		"lowered at once":          {{uncut, cut, between}, {uncut, lowered, between}, {lowered, lowered, nil}},
		"unreachable node":         {{uncut, cut, between}, {nil, cut, between}, {cut, cut, nil}},
		"rolling upgrade":          {{nil, cut, []int64{none, daysAgo(60) - 1}}, {uncut, cut, between}},
	} {
		t.Run(name, func(t *testing.T) {
			env, s := newFakeEnv(t)
			env.Shards = threeShards{env.Shards, s}
			env.Holds = func(i int) bool { return i == 0 }
			peers := fakePeers{}
			env.Replicated = true
			env.Peers = func() Peers { return peers }
			for i, s := range steps {
				peers["a"] = reportOf(1, s.a)
				peers["b"] = reportOf(2, s.b)
				m := New(env, Settings{}, true) // The result must survive a restart.
				now, err := m.Now(t.Context())
				require.NoError(t, err)
				require.NoError(t, m.Examine(t.Context(), now))
				var got []int64
				if minT, maxT, ok := m.IncompletePeriod(); ok {
					got = []int64{minT, maxT}
				}
				require.Equal(t, s.want, got, "step %d", i)
			}
		})
	}
}

func reportOf(shard int, start *shardStart) *Report {
	if start == nil {
		return &Report{New: true}
	}
	return &Report{New: true, Starts: shardStarts{shard: *start}}
}

// threeShards has an empty shard in all positions.
type threeShards struct {
	Shards
	empty *shard.Shard
}

func (s threeShards) All() []*shard.Shard { return []*shard.Shard{s.empty, s.empty, s.empty} }

func TestSuspensionWithdrawsSharedCutoff(t *testing.T) {
	env, _ := newFakeEnv(t)
	env.Replicated = true
	env.Peers = func() Peers { return fakePeers{"a": {New: true, Settings: Settings{Bytes: 1000}.id(), Bytes: 999}} }
	m := New(env, Settings{Bytes: 1000}, true)
	m.Ops(t.Context(), start)
	require.True(t, m.replaceSizeCutoff(t.Context(), 0, &sharedCutoff{PolicyRev: m.established.policyRev, Cutoff: daysAgo(60), Since: start.UnixMilli()}))
	_, maxT, ok := m.IncompletePeriod()
	require.True(t, ok, "no leader has applied the cutoff yet")
	require.Equal(t, daysAgo(60)-1, maxT)

	require.NoError(t, env.ChangeUrgently(t.Context(), &model.RecordChange{Changes: []model.Change{Suspension()}}))
	m.Ops(t.Context(), start)
	shared, _ := m.sharedCutoff()
	require.Nil(t, shared)
}
