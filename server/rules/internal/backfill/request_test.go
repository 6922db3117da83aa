package backfill

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
)

func TestAmbiguousNamesAreRejected(t *testing.T) {
	ruleOf := func(team string, slo bool, label, value string) *plannedRule {
		rule := Rule{Name: "slo:objective", Labels: labels.FromStrings("slo", "a", label, value)}
		return newPlannedGroup(&Group{Team: team, SLO: slo, Access: &auth.Access{}, Rules: []Rule{rule}}, time.Time{}).rules[0]
	}
	rules := []*plannedRule{
		ruleOf("", true, "env", "dev"),
		ruleOf("", true, "env", "prod"),
		ruleOf("x", true, SLOTeamLabel, "x"),
		ruleOf("y", false, SLOTeamLabel, "y"),
	}
	_, err := (&Request{SLO: "a"}).choose(rules)
	require.Regexp(t, `: --team "" --label "env=dev"; --team "" --label "env=prod"; --team "x"$`, err, "choices for an SLO")
	_, err = (&Request{Rule: "slo:objective"}).choose(rules)
	require.Regexp(t, `: --team ""; --team "x"; --team "y"$`, err, "choices for a rule")
	chosen, err := (&Request{SLO: "a", Team: new("x")}).choose(rules)
	require.NoError(t, err)
	require.Equal(t, rules[2:3], chosen, "rules of the selected team")
}

func TestTenantSelectsRules(t *testing.T) {
	var rules []*plannedRule
	for _, tenant := range []string{"", "dev", "prod"} {
		g := &Group{Team: "shop", Tenant: tenant, Access: &auth.Access{}, Rules: []Rule{{Name: "r"}}}
		rules = append(rules, newPlannedGroup(g, time.Time{}).rules[0])
	}
	for i, r := range rules {
		chosen, err := (&Request{Rule: "r", Tenant: &r.group.spec.Tenant}).choose(rules)
		require.NoError(t, err)
		require.Equal(t, rules[i:i+1], chosen, "rules of tenant %q", r.group.spec.Tenant)
	}
}

func FuzzRequest(f *testing.F) {
	f.Add([]byte(`{"rule":"a","start":"2026-01-01T00:00:00Z","end":"9999-01-01T00:00:00Z"}`))
	f.Add([]byte(`{"slo":"a","start":"0001-01-01T00:00:00Z"}`))
	f.Add([]byte(`{"rule":"a","start":"2026-01-01T00:00:00Z","recompute":true,"dryRun":true}`))
	f.Add([]byte(`{"rule":"a","start":"2026-01-01T00:00:00Z","dryRun":true}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		now := time.Unix(1_800_000_000, 0)
		if req, err := decodeRequest(body, now); err == nil {
			require.True(t, req.Start.Unix() > 0 && req.Start.Before(req.End) && !req.End.After(now))
			require.True(t, req.Recompute || !req.DryRun, "a plain backfill would write despite dryRun")
		}
	})
}
