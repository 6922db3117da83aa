package rules

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/fair"
	"github.com/strandline-db/strandline/server/rules/internal/statepool"
)

func TestLimitStateBytes(t *testing.T) {
	const mib = 1 << 20
	m := &Manager{o: &Options{StateBytes: 64 * mib}, pool: statepool.New(64 * mib)}
	rule := m.pool.NewCharge(fair.Party{})
	require.True(t, rule.Grow(10*mib))
	m.LimitStateBytes(16 * mib)
	require.EqualValues(t, 10*mib, m.StateBytes())
	require.False(t, rule.Grow(mib), "a rule can use half of the limit in effect")
	m.LimitStateBytes(1024 * mib)
	require.True(t, rule.Grow(20*mib))
	require.False(t, rule.Grow(10*mib), "Options.StateBytes is the upper bound")
}
