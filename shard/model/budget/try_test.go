package budget_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/budget"
)

func TestTryReserve(t *testing.T) {
	b := budget.New(budget.Options{Bytes: 160 * mib})
	ctx, _ := hold(t, b, budget.Client, "a", 100*mib)
	_, r := hold(t, b, budget.Client, "b", 0)
	require.True(t, r.TryReserve(30*mib))
	require.False(t, r.TryReserve(30*mib))
	require.EqualValues(t, 30*mib, r.Bytes())
	require.NoError(t, ctx.Err(), "it does not evict")
	r.Close()
	require.False(t, r.TryReserve(1))
}
