package senders

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

func requestOf(t *testing.T, team, selector string) context.Context {
	s, err := scope.FromString(selector)
	require.NoError(t, err)
	return context.WithValue(scope.With(t.Context(), s), auth.IdentityKey{}, auth.Identity{Team: team, Scope: s})
}

// worldWithDeadSenders returns a world in which an agent of the operator and those of two teams are silent.
func worldWithDeadSenders(t *testing.T) *world {
	w := newWorld(t, 1)
	w.start("shop", "namespace:shop", "team=shop", "credential=shop-agent", `scope={namespace="shop"}`, "targets=1")
	w.start("bank", "namespace:bank", "team=bank", "credential=bank-agent", `scope={namespace="bank"}`, "targets=2")
	w.start("operator", "namespace:shop", "cluster:eu", "credential=central", "targets=4")
	w.run(2 * time.Minute)
	delete(w.agents, "operator")
	w.run(time.Minute)
	clear(w.agents)
	w.run(5 * time.Minute)
	return w
}

func TestScopeSeesOnlyItsOwnSenders(t *testing.T) {
	s := worldWithDeadSenders(t).nodes[0]
	for _, c := range []struct {
		team, scope string
		want        []string
		targets     int
	}{
		{want: []string{"central 4", "shop-agent 1", "bank-agent 2"}, targets: 7},
		{team: "shop", scope: `{namespace="shop"}`, want: []string{"read-only 4", "shop-agent 1"}, targets: 5},
		{team: "bank", scope: `{namespace="bank"}`, want: []string{"bank-agent 2"}, targets: 2},
		{team: "bank", scope: `{namespace="other"}`},
	} {
		silent, isComplete := s.silentFor(requestOf(t, c.team, c.scope))
		require.True(t, isComplete)
		require.Equal(t, c.targets, silent.Targets, c.scope)

		var got []string
		for _, sender := range silent.Senders {
			if sender.ReadOnly {
				sender.Credential += "read-only"
			}
			got = append(got, fmt.Sprint(sender.Credential, " ", sender.Targets))
		}
		require.ElementsMatch(t, c.want, got, c.scope)
	}
}

func TestTeamDismissesOnlyItsOwnSenders(t *testing.T) {
	s := worldWithDeadSenders(t).nodes[0]
	for _, r := range s.reported() {
		err := s.dismissFor(t.Context(), requestOf(t, "shop", `{namespace="shop"}`), strings.TrimPrefix(r.Key, keyPrefix))
		if r.Value.Team == "shop" {
			require.NoError(t, err)
		} else {
			require.ErrorIs(t, err, errNotFound)
		}
	}
	require.Len(t, s.reported(), 2)
}

func TestOneTeamCannotDisplaceAnother(t *testing.T) {
	w := newWorld(t, 1)
	s := w.nodes[0]
	s.observer.mu.senders = newQuota(2 * maxExportedSenders)
	for i := range 3 * maxExportedSenders {
		w.start(fmt.Sprint(i), fmt.Sprint("site:", i), "team=large", "targets=1")
	}
	w.run(15 * time.Second)
	w.start("small", "site:small", "team=small")
	w.run(90 * time.Second)
	clear(w.agents)
	w.run(250 * time.Second)
	require.Len(t, s.reported(), 2*maxExportedSenders+1)

	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(s.Collector())
	families, err := registry.Gather()
	require.NoError(t, err)
	require.Len(t, families[0].Metric, maxExportedSenders+1)
	require.Contains(t, families[0].String(), "small")

	w.clock.Advance(maxIdle)
	w.run(reviewInterval)
	require.Empty(t, s.observer.mu.accounts)
	require.Zero(t, s.observer.mu.targets.total+s.observer.mu.senders.total)
}

func TestOtherSeriesOfABatchShortenTheName(t *testing.T) {
	w := newWorld(t, 1)
	b := &model.Batch{}
	b.Add(labels.FromStrings("__name__", "up", "Zone", "z", "cluster", "eu", "job", "j", "pod", "p"), w.began, 1)
	b.Add(labels.FromStrings("__name__", "upstream_errors", "Zone", "z", "cluster", "its own"), w.began, 1)
	b.Add(labels.FromStrings("__name__", "up", "Zone", "rejected", "cluster", "us"), w.began, 1)
	w.nodes[0].Observe("", "", nil, 1, b, []model.Rejection{{Series: 2}})

	activities, _ := w.nodes[0].observer.snapshot(w.began)
	require.Len(t, activities, 1)
	require.Equal(t, `{Zone="z", cluster="eu"}`, activities[0].labels.String())
	require.Len(t, activities[0].targets, 1)
}

func TestEveryNodeNamesTheSenderOfATarget(t *testing.T) {
	w := newWorld(t, 1)
	w.start("region", "region:eu")
	w.start("cluster", "region:eu", "cluster:a")
	w.start("unlabeled")
	w.run(2 * time.Minute)
	clear(w.agents)
	w.startNodes(1)
	w.run(reviewInterval)

	for target, want := range map[string]string{
		"region eu job j":           `{region="eu"}`,
		"region eu cluster a job j": `{cluster="a", region="eu"}`,
		"region us cluster a job j": `{}`,
	} {
		require.Equal(t, want, w.nodes[0].SenderOf(labels.FromStrings(strings.Fields(target)...)).String(), target)
	}
}

func TestHealthySenderWritesItsRecordOnce(t *testing.T) {
	w := newWorld(t, 3)
	w.start("a", "cluster:eu", "targets=20", "batch=3")
	w.start("b", "cluster:us", "lag=5m", "late:yes")
	w.run(20 * time.Minute)
	require.Len(t, w.records.byKey, 2)
	require.LessOrEqual(t, w.records.rev, uint64(2))
}

func TestKnownTargetsAllocateNothing(t *testing.T) {
	w := newWorld(t, 1)
	b := typicalBatch(w.began)
	require.Zero(t, testing.AllocsPerRun(10, func() { w.nodes[0].Observe("team", "agent", nil, 1, b, nil) }))
}

// typicalBatch returns a full request of Prometheus.
func typicalBatch(at time.Time) *model.Batch {
	b := &model.Batch{}
	for i := range 2000 {
		name := fmt.Sprint("node_metric_", i%500)
		if i%500 == 0 {
			name = upMetric
		}
		b.Add(labels.FromStrings("__name__", name, "cluster", "eu", "instance", fmt.Sprint(i/500), "job", "node"), at, 1)
	}
	return b
}

// FuzzObserve checks that any key is safe, and that isUp agrees with the decoded labels.
func FuzzObserve(f *testing.F) {
	f.Add(model.AppendKey(nil, labels.FromStrings("__name__", "up", "job", "j")))
	f.Add(model.AppendKey(nil, labels.FromStrings("A", "a", "__name__", "up")))
	f.Add(model.AppendKey(nil, labels.FromStrings("__name__", "us")))
	f.Fuzz(func(t *testing.T, key []byte) {
		if model.CheckKey(key) == nil {
			require.Equal(t, model.KeyLabels(key).Get("__name__") == upMetric, isUp(key))
		}

		w := newWorld(t, 1)
		w.nodes[0].Observe("", "", nil, 1, &model.Batch{Series: []model.BatchSeries{{Key: key, To: 1}}, T: []int64{0}, V: []float64{1}}, nil)
		w.run(reviewInterval)
	})
}
