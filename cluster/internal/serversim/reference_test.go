package serversim

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/rules"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/util/teststorage"
	"github.com/stretchr/testify/require"
)

// referenceAlert is an alert of a Prometheus that has all true samples on time.
type referenceAlert struct {
	labels      labels.Labels
	forDuration time.Duration
	condition   signal // when its expression is true
}

func (a referenceAlert) firing() (s signal) {
	for _, p := range a.condition {
		s = s.with(period{p.from.Add(a.forDuration), p.to})
	}
	return s
}

// referenceAlerts returns the alerts of the reference by their labels. It evaluates each group at the same times as
// Strandline, which derives them from the path of the rule file as Prometheus does.
func referenceAlerts(t *testing.T, h *history) map[string]referenceAlert {
	db := teststorage.New(t)
	p := parser.NewParser(parser.Options{})
	engine := promql.NewEngine(promql.EngineOpts{MaxSamples: 1_000_000, Timeout: time.Minute, LookbackDelta: lookback, Parser: p})
	manager := rules.NewManager(&rules.ManagerOptions{Context: t.Context(), ExternalURL: &url.URL{}, Parser: p,
		NotifyFunc: func(context.Context, string, ...*rules.Alert) {},
		QueryFunc:  rules.EngineQueryFunc(engine, db), AppendableV2: db, Queryable: db, Logger: slog.New(slog.DiscardHandler)})
	groups, errs := manager.LoadGroups(interval, labels.EmptyLabels(), "", nil, false, h.rulesFile)
	require.Empty(t, errs)

	slotAfter := func(g *rules.Group, scrape time.Time) time.Time {
		return g.EvalTimestamp(scrape.Add(interval).UnixNano() - 1)
	}
	ordered := slices.SortedFunc(maps.Values(groups), func(a, b *rules.Group) int {
		return slotAfter(a, h.start).Compare(slotAfter(b, h.start))
	})

	// The reference continues after the end, because an alert can precede it.
	alerts := map[string]referenceAlert{}
	for now := h.start; now.Before(h.end.Add(time.Minute)); now = now.Add(interval) {
		app := db.AppenderV2(t.Context())
		for _, s := range referenceSamples(h, now) {
			_, err := app.Append(0, s.labels, 0, now.UnixMilli(), s.value, nil, nil, storage.AppendV2Options{})
			require.NoError(t, err)
		}
		require.NoError(t, app.Commit())

		for _, g := range ordered {
			slot := slotAfter(g, now)
			g.Eval(t.Context(), slot)
			for _, r := range g.Rules() {
				require.NoError(t, r.LastError())
			}
			recordConditions(alerts, g, slot)
		}
	}
	return alerts
}

// recordConditions records that the alerts of a group are pending or firing until its next evaluation.
func recordConditions(alerts map[string]referenceAlert, g *rules.Group, slot time.Time) {
	for _, r := range g.AlertingRules() {
		for _, active := range r.ActiveAlerts() {
			key := active.Labels.String()
			condition := alerts[key].condition
			if active.ActiveAt.Equal(slot) {
				condition = append(condition, period{from: slot})
			}
			condition[len(condition)-1].to = slot.Add(interval)
			alerts[key] = referenceAlert{labels: active.Labels, forDuration: r.HoldDuration(), condition: condition}
		}
	}
}

// referenceSamples returns a scrape of each target, and the samples of the senders. It omits only the up series of a
// paused agent, because that is the condition that absent must report.
func referenceSamples(h *history, at time.Time) []sample {
	list := h.truth.queueSamples(at)

	for i := range targetCount {
		metrics := map[string]float64{"up": 0}
		for name := range h.truth.scrape(i, at.Add(-interval)) {
			metrics[name] = math.Float64frombits(value.StaleNaN)
		}
		if scraped := h.truth.scrape(i, at); scraped != nil {
			maps.Copy(metrics, scraped)
			metrics["up"] = 1
		}
		list = appendSamples(list, targetLabels(i), metrics)
	}

	paused := slices.ContainsFunc(h.scenes, func(s scene) bool {
		return s.fault.impact.pausesAgent() && period{s.began, s.healed}.contains(at.Add(agentLag))
	})
	for _, c := range h.truth.clusters {
		samples := c.samples(at)
		if paused && c.name == pausingCluster {
			samples = slices.DeleteFunc(samples, func(s sample) bool { return s.labels.Get("__name__") == "up" })
		}
		list = append(list, samples...)
	}
	return list
}
