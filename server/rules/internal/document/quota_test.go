package document

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTenantAtItsLimitBlocksNobodyElse(t *testing.T) {
	for _, team := range []string{"", "shop"} {
		usage := func(tenant, id string, rules int) Usage {
			return Usage{Name: Name{Team: team, Tenant: tenant, ID: id}, EffectiveTenant: tenant, Rules: rules}
		}
		current := []Usage{usage("a", "full", maxRules), usage("b", "g", 10)}

		require.ErrorContains(t, CheckQuota(usage("a", "more", 1), current), "limit of stored rules")
		require.NoError(t, CheckQuota(usage("a", "full", maxRules), current), "a change that adds nothing")
		for _, tenant := range []string{"", "b", "c"} {
			require.NoError(t, CheckQuota(usage(tenant, "new", 5000), current), "team %q, tenant %q", team, tenant)
		}
		require.Error(t, CheckQuota(usage("c", "new", maxRules), current), "all tenants together are limited")
	}
}
