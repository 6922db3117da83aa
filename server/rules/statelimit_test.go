package rules

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLimitStateBytes(t *testing.T) {
	const mib = 1 << 20
	m := &Manager{o: &Options{StateBytes: 64 * mib}, pool: newStatePool(64 * mib)}
	rule := &stateCharge{pool: m.pool}
	require.True(t, rule.grow(10*mib))
	m.LimitStateBytes(16 * mib)
	require.EqualValues(t, 10*mib, m.StateBytes())
	require.False(t, rule.grow(mib), "a rule can use half of the limit in effect")
	m.LimitStateBytes(1024 * mib)
	require.True(t, rule.grow(20*mib))
	require.False(t, rule.grow(10*mib), "Options.StateBytes is the upper bound")
}
