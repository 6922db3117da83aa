package retention

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard"
)

func TestFormerRulesAreMergedWhenTheRecordIsFull(t *testing.T) {
	var lists []shard.Cutoffs
	for i := range 20 {
		match := keepRule(fmt.Sprint(i, strings.Repeat("x", 4000)), oneDay).Matchers
		lists = limitFormerRules(withRules(lists, shard.Cutoffs{{Match: match, T: int64(100 - i)}}))
	}

	require.Less(t, len(lists), 10)
	require.Equal(t, shard.Cutoffs{{T: 100}}, lists[0])
	require.EqualValues(t, 81, lists[len(lists)-1].Latest())
}

func TestRulesThatAnEarlierReleaseRemovedCoverAllSeries(t *testing.T) {
	env, s := newFakeEnv(t)
	for _, rules := range []shard.Cutoffs{{{Match: keepRule("a", oneDay).Matchers, T: 1000}}, nil} {
		_, err := s.Apply(s.Applied()+1, shard.AppendRetentionOp(shard.PayloadHeader(nil), 0, rules))
		require.NoError(t, err)
	}

	m := New(env, Settings{}, false)
	require.NoError(t, m.recordFormerRules(t.Context(), defaultPolicy(), start))
	require.NoError(t, m.recordFormerRules(t.Context(), defaultPolicy(), start.Add(oneDay)))
	require.Len(t, m.AppliedRules(), 1)
	require.Equal(t, start.UnixMilli(), m.AppliedRules()[0].Of(nil))
}
