package api

import (
	"context"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// twoTeams has a target of the team bank, followed by two of the team shop.
type twoTeams struct{ noScraper }

func (twoTeams) Targets(context.Context, TargetQuery) (*Targets, error) {
	discovered := labels.FromStrings("__meta_node", "secret")
	out := &Targets{Dropped: []DroppedTarget{{discovered, "shop"}}, DroppedCounts: map[string]int{"bank": 1}, Warnings: []string{"job bank failed"}}
	for _, t := range [][2]string{{"bank", "1"}, {"shop", "2"}, {"shop", "3"}} {
		out.Active = append(out.Active, Target{DiscoveredLabels: discovered, ScrapePool: t[0], Labels: labels.FromStrings("team", t[0], "instance", t[1])})
	}
	return out, nil
}

func (s twoTeams) TargetMetadata(ctx context.Context, q TargetMetadataQuery) (out []TargetMetadata, _ error) {
	all, err := s.Targets(ctx, TargetQuery{})
	for _, t := range all.Active {
		if len(out) < q.Limit && labels.Selector(q.Matchers).Matches(t.Labels) {
			out = append(out, TargetMetadata{Target: t.Labels, Metric: "a"}, TargetMetadata{Target: t.Labels, Metric: "b"})
		}
	}
	return out, err
}

func TestScopeSeesOnlyItsTargets(t *testing.T) {
	a := &API{opts: &Options{Scraper: twoTeams{}}}
	within := func(selector string) context.Context {
		s, err := scope.Parse([]string{selector})
		require.NoError(t, err)
		return scope.With(t.Context(), s)
	}
	first, second := labels.FromStrings("team", "shop", "instance", "2"), labels.FromStrings("team", "shop", "instance", "3")
	for _, selector := range []string{`{team="shop"}`, `{team!="bank"}`} {
		ctx := within(selector)
		got, err := a.scraper(ctx).Targets(ctx, TargetQuery{Active: true, Dropped: true})
		require.NoError(t, err)
		require.Equal(t, []Target{{ScrapePool: "shop", Labels: first}, {ScrapePool: "shop", Labels: second}}, got.Active)
		require.Empty(t, got.Dropped)
		require.Empty(t, got.DroppedCounts)
		require.Len(t, got.Warnings, 1)
		require.NotContains(t, got.Warnings[0], "bank")
		pools, err := a.visiblePools(ctx)
		require.NoError(t, err)
		require.Equal(t, []string{"shop"}, pools)
	}
	for selector, want := range map[string][]TargetMetadata{
		`{team!="bank"}`:              {{Target: first, Metric: "a"}, {Target: first, Metric: "b"}},
		`{team="shop",__name__!="a"}`: {{Target: first, Metric: "b"}},
		`{__name__="a"}`:              nil,
	} {
		ctx := within(selector)
		got, err := a.scraper(ctx).TargetMetadata(ctx, TargetMetadataQuery{Limit: 1})
		require.NoError(t, err)
		require.Equal(t, want, got, selector)
	}
}

func TestScopeSeesNoNotifications(t *testing.T) {
	calls := 0
	a := &API{opts: &Options{Notifications: func() []Notification { calls++; return nil }}}
	s, err := scope.Parse([]string{`{team="shop"}`})
	require.NoError(t, err)
	for want, ctx := range []context.Context{scope.With(t.Context(), s), t.Context()} {
		_, err := a.notifications(ctx, nil)
		require.NoError(t, err)
		require.Equal(t, want, calls)
	}
}

func TestTargetsAreChargedBeforeTheyAreEncoded(t *testing.T) {
	_, read := budget.New(budget.Options{Bytes: 1 << 20}).Hold(t.Context(), budget.Request{})
	defer read.Close()
	e := &encoder{max: 1 << 30, memory: budget.Meter{Read: read}}
	require.True(t, budget.Exhausted((&Targets{Active: make([]Target, 10_000)}).encode(e)))
	require.Less(t, cap(e.buf), 1<<20)
}
