package rules

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/outbox"
	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/server/rules/internal/evidence"
	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model"
)

// ago returns a time before the start of a synctest bubble.
func ago(d time.Duration) time.Time { return time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC).Add(-d) }

// describeAlert returns the state and the nonzero fields of an alert. Times are relative to ago(0).
func describeAlert(e alertstate.Entry) string {
	words := []string{e.State.String()}
	add := func(isSet bool, name string, value any) {
		if isSet {
			words = append(words, fmt.Sprint(name, "=", value))
		}
	}
	addTime := func(name string, t time.Time) { add(!t.IsZero(), name, t.Sub(ago(0))) }

	add(!e.Labels.IsEmpty(), "instance", e.Labels.Get("instance"))
	add(!e.Annotations.IsEmpty(), "summary", e.Annotations.Get("summary"))
	add(e.Value != 0, "value", e.Value)
	addTime("active", e.ActiveAt)
	addTime("fired", e.FiredAt)
	addTime("resolved", e.ResolvedAt)
	addTime("kept", e.KeepFiringSince)
	addTime("sent", e.LastSentAt)
	addTime("until", e.ValidUntil)
	addTime("evaluated", e.EvaluatedAt)
	addTime("unknown", e.UnknownSince)
	add(e.Paused != 0, "paused", e.Paused)
	add(e.Unconfirmed, "unconfirmed", true)
	return strings.Join(words, " ")
}

// describeAlerts returns the alerts of a group's first rule, sorted by their description.
func describeAlerts(g *group) (list []string) {
	for _, e := range g.rules[0].alerts.entries() {
		list = append(list, describeAlert(e))
	}
	slices.Sort(list)
	return list
}

func sampleLabels(instance string) labels.Labels {
	return labels.FromStrings("alertname", "A", "instance", instance)
}

// emptyGroup returns the group of the samples, without alerts. It does not run.
func (p *process) emptyGroup() *group {
	spec := &GroupSpec{File: "f.yml", Name: "g", Interval: time.Minute, Rules: []Spec{{Name: "A", Alerting: true, Query: "up", For: 5 * time.Minute}}}
	g := newGroup(spec, p.m.o, nil)
	g.allGroups = p.m.wantedGroups
	return g
}

// sampleGroup returns a group with the alerts from which the samples were written.
func (p *process) sampleGroup() *group {
	const m = time.Minute
	summary := labels.FromStrings("summary", "<down>")
	g := p.emptyGroup()
	g.rules[0].alerts.Replace([]Alert{
		{State: Firing, Labels: sampleLabels("a"), Annotations: summary, Value: 1.5,
			ActiveAt: ago(20 * m), FiredAt: ago(15 * m), KeepFiringSince: ago(2 * m), LastSentAt: ago(m), ValidUntil: ago(-3 * m)},
		{State: Inactive, Labels: sampleLabels("c"), Annotations: summary, Value: 2,
			ActiveAt: ago(30 * m), FiredAt: ago(25 * m), ResolvedAt: ago(4 * m), LastSentAt: ago(m), ValidUntil: ago(-3 * m)},
	})
	pending := Alert{State: Pending, Labels: sampleLabels("b"), Annotations: summary, Value: math.Inf(1), ActiveAt: ago(3 * m)}
	g.rules[0].alerts.put(alertstate.Entry{Alert: pending, EvaluatedAt: ago(m), Paused: m, UnknownSince: ago(m)})
	return g
}

// readSample returns a stored form as a version has written it.
func readSample(t *testing.T, version, name string) []byte {
	t.Helper()
	sample, err := os.ReadFile(filepath.Join("testdata", version, name))
	require.NoError(t, err)
	return sample
}

func TestCheckpointRecord(t *testing.T) {
	inBubble(t, func(p *process) {
		p.sampleGroup().saveCheckpoint(p.t.Context())
		record := p.store.Records("rules/told/")[0]
		require.JSONEq(p.t, string(readSample(p.t, "0.8.0", "told.json")), string(record.Value))

		g := p.emptyGroup()
		g.restore(g.loadCheckpoint())
		require.Equal(p.t, []string{
			"firing instance=a summary=<down> value=1.5 active=-20m0s fired=-15m0s kept=-2m0s sent=-1m0s until=3m0s unconfirmed=true",
			"inactive instance=c summary=<down> value=2 active=-30m0s fired=-25m0s resolved=-4m0s sent=-1m0s until=3m0s unconfirmed=true",
			"pending instance=b value=+Inf active=-3m0s evaluated=-1m0s unknown=-1m0s paused=1m0s unconfirmed=true",
		}, describeAlerts(g))
		require.False(p.t, g.rules[0].lacksStartTimes)
	})
}

func TestRecordOfAnEarlierReleaseIsCompletedFromTheSeries(t *testing.T) {
	inBubble(t, func(p *process) {
		alerts := p.sampleGroup().rules[0].alerts
		var text []byte
		batch := &model.Batch{}
		for _, a := range alerts.Active() {
			s := alerts.forSample(&a, ago(time.Minute).UnixMilli())
			text = fmt.Appendf(text, "%s %.3f %d\n", s.Metric, s.F, s.T)
			addFloat(batch, s.Metric, s.T, s.F)
		}
		require.Equal(p.t, string(readSample(p.t, "0.6.0", "for-state.txt")), string(text))
		_, err := p.data.Append(p.t.Context(), batch)
		require.NoError(p.t, err)

		g := p.emptyGroup()
		g.rules[0].spec.For = 4 * time.Minute
		change := model.Change{Key: g.spec.checkpointKey(), Value: readSample(p.t, "0.6.0", "told.json")}
		require.NoError(p.t, p.store.ChangeRecords(p.t.Context(), &model.RecordChange{Changes: []model.Change{change}}))
		g.restore(g.loadCheckpoint())
		require.True(p.t, g.rules[0].lacksStartTimes)

		g.readStartTimes(p.t.Context(), g.rules[0])
		require.Equal(p.t, []string{
			"firing instance=a summary=<down> active=-20m0s fired=-15m0s sent=-1m0s until=3m0s unconfirmed=true",
			"firing instance=d summary=<down> active=-44m0s fired=-40m0s sent=-2m0s until=2m0s unconfirmed=true",
			"inactive instance=c summary=<down> active=-29m0s fired=-25m0s resolved=-4m0s sent=-1m0s until=3m0s unconfirmed=true",
			"unknown instance=b active=-3m0s evaluated=-1m0s unconfirmed=true",
		}, describeAlerts(g))
		require.Len(p.t, g.rules[0].alerts.Active(), 2, "the series can be that of another rule")
	})
}

func TestHandoverMessage(t *testing.T) {
	inBubble(t, func(p *process) {
		receive := func(message []byte) []string {
			var received groupState
			require.NoError(p.t, json.Unmarshal(message, &received))
			g := p.emptyGroup()
			g.resume(&received)
			return describeAlerts(g)
		}

		previous := p.sampleGroup()
		message, err := json.Marshal(previous.state())
		require.NoError(p.t, err)
		require.Equal(p.t, describeAlerts(previous), receive(message))

		require.Equal(p.t, []string{
			"firing instance=a summary=<down> value=1.5 active=-20m0s fired=-15m0s kept=-2m0s sent=-1m0s until=3m0s",
			"inactive instance=c summary=<down> value=2 active=-30m0s fired=-25m0s resolved=-4m0s sent=-1m0s until=3m0s",
			"pending instance=b summary=<down> value=+Inf active=-3m0s evaluated=-1m0s paused=1m0s",
		}, receive(readSample(p.t, "0.6.0", "handover.json")))
	})
}

func TestOutboxOfASubscription(t *testing.T) {
	inBubble(t, func(p *process) {
		subscribe := func(g *group) *rule {
			g.spec.subscription = &Subscription{Outbox: outbox.Options{Store: p.store, Header: outbox.Header{ID: "id"},
				StoresPending: true, Dropped: p.m.metrics.webhookDropped}}
			r := g.rules[0]
			r.outbox = g.newOutbox(r.spec)
			return r
		}
		g := p.sampleGroup()
		r := subscribe(g)
		r.continued = true
		require.NoError(p.t, g.refreshOutbox(r, ago(0)))
		require.NoError(p.t, g.notifyWebhook(p.t.Context(), r, &evidence.Check{Evaluation: evidence.Evaluation{At: ago(0)}}))
		require.Equal(p.t, string(readSample(p.t, "0.6.0", "outbox.json")), string(p.store.Records("alerts/state/id")[0].Value))

		g = p.emptyGroup()
		require.NoError(p.t, g.refreshOutbox(subscribe(g), ago(0)))
		require.Equal(p.t, []string{
			"firing instance=a value=1.5 active=-20m0s fired=-15m0s",
			"pending instance=b value=+Inf active=-3m0s",
		}, describeAlerts(g))
	})
}

func TestFileOfBuiltInAlerts(t *testing.T) {
	inBubble(t, func(p *process) {
		file := filepath.Join(p.dir, "self-alerts.json")
		require.NoError(p.t, os.WriteFile(file, readSample(p.t, "0.6.0", "self-alerts.json"), 0o600))
		g := p.emptyGroup()
		g.makeLocal(g.o)
		require.Equal(p.t, []string{
			"firing instance=a summary=<down> active=-20m0s fired=-15m0s evaluated=-1m0s unknown=-1m0s",
			"pending instance=b summary=<down> active=-3m0s evaluated=-1m0s unknown=-1m0s",
		}, describeAlerts(g))

		resolved := Alert{State: Inactive, Labels: sampleLabels("a"), FiredAt: ago(time.Hour), ResolvedAt: ago(0)}
		g.rules[0].alerts.put(alertstate.Entry{Alert: resolved, EvaluatedAt: ago(0)})
		g.saveCheckpoint(p.t.Context())

		restarted := p.emptyGroup()
		restarted.makeLocal(restarted.o)
		states := map[string]State{}
		for _, e := range restarted.rules[0].alerts.entries() {
			states[e.Labels.Get("instance")] = e.State
		}
		require.Equal(p.t, map[string]State{"a": Inactive, "b": Pending}, states, "a resolved alert must not fire again")
	})
}

// countingStore counts the changes.
type countingStore struct {
	*hooktest.Store
	changes atomic.Int64
}

func (s *countingStore) ChangeRecords(ctx context.Context, c *model.RecordChange) error {
	s.changes.Add(1)
	return s.Store.ChangeRecords(ctx, c)
}

func TestCheckpointIsNotWrittenForEachEvaluation(t *testing.T) {
	for name, wait := range map[string]string{"pending": "1h", "firing": "0s"} {
		inBubble(t, func(p *process) {
			store := &countingStore{Store: p.store}
			p.m.o.Store = store
			p.set(`groups: [{name: g, rules: [{alert: A, expr: timestamp(up), for: ` + wait + `, annotations: {at: '{{ $value }}'}}]}]`)
			p.until(10*time.Minute, "a=1")
			require.InDelta(p.t, 10, store.changes.Load(), 1, "60 evaluations of a %s alert", name)
		})
	}
}

func TestPendingAlertsThatChangeOftenAreRestoredFromTheirSeries(t *testing.T) {
	const file = `groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 6m}]}]`
	inBubble(t, func(p *process) {
		store := &countingStore{Store: p.store}
		p.m.o.Store = store
		p.set(file)
		for step := range time.Duration(30) {
			p.until((step+1)*10*time.Second, "lasting=0", fmt.Sprintf("flapping=%d", step%2))
		}
		require.Less(p.t, store.changes.Load(), int64(5), "30 evaluations")

		p.restart(file)
		p.until(6*time.Minute+10*time.Second, "lasting=0", "flapping=1")
		require.Equal(p.t, []string{"Down lasting"}, p.firing())
	})
}

func TestRuleThatMovesDuringARestartKeepsItsStartTime(t *testing.T) {
	const moved, other = `{alert: Moved, expr: up == 0, for: 5m}`, `{alert: Other, expr: up == 0}`
	inBubble(t, func(p *process) {
		p.set(`groups: [{name: g, rules: [` + moved + `]}, {name: h, rules: [` + other + `]}]`)
		p.until(6*time.Minute, "a=0")
		p.restart(`groups: [{name: h, rules: [` + other + `, ` + moved + `]}]`)
		p.until(12*time.Minute, "a=0")
		require.Equal(p.t, []string{"Moved a", "Other a"}, p.firing())
	})
}

func TestRulesWithTheSameNameRestoreOnlyTheirOwnAlerts(t *testing.T) {
	const file = `groups: [{name: g, rules: [{alert: Down, expr: up == 0}, {alert: Down, expr: up == 2}]}]`
	inBubble(t, func(p *process) {
		p.set(file)
		p.until(time.Minute, "a=0", "b=2")
		p.restart(file)
		p.until(5*time.Minute, "a=0", "b=2")
		require.Equal(p.t, []string{"Down a", "Down b"}, p.firing())
	})
}

func TestPendingAlertContinuesAfterARestartWithoutAGracePeriod(t *testing.T) {
	const file = `groups: [{name: g, rules: [{alert: Down, expr: up == 0, for: 15m}]}]`
	inBubble(t, func(p *process) {
		p.set(file)
		p.until(14*time.Minute, "a=0")
		p.m.Close()
		p.until(16 * time.Minute)
		p.unrestorable.Store(true) // ALERTS_FOR_STATE is not needed.
		p.restart(file)
		p.until(16*time.Minute+50*time.Second, "a=0")
		require.Empty(p.t, p.firing())
		p.until(17*time.Minute+30*time.Second, "a=0")
		require.Equal(p.t, []string{"Down a"}, p.firing())
	})
}

// The alert has expired in Alertmanager, and its condition has ended during the downtime.
func TestExpiredAlertDoesNotFireAgainWithoutEvidence(t *testing.T) {
	inBubble(t, func(p *process) {
		p.set(outageRules)
		p.until(2*time.Minute, "a=0")
		p.m.Close()
		p.until(10 * time.Minute)
		p.restart(outageRules)
		p.until(12 * time.Minute)
		require.Empty(p.t, p.firing())
		p.until(15*time.Minute, "a=1")
		require.Empty(p.t, p.firing())
	})
}

func TestAlertWithoutDataKeepsItsState(t *testing.T) {
	values := []float64{1, -1, -1, -1, 1, -1} // one per minute
	query := func(_ context.Context, _ string, at time.Time) (promql.Vector, error) {
		return promql.Vector{{F: values[at.Unix()/60]}}, nil
	}
	spec := &Spec{Name: "A", Alerting: true, For: 2 * time.Minute, Annotations: labels.FromStrings("strandline_no_data", "{{ eq $value -1.0 }}")}
	alerts := NewAlerts(spec, &Environment{Query: query})
	for minute, want := range []State{Pending, Pending, Pending, Pending, Firing, Firing} {
		_, err := alerts.Evaluate(t.Context(), time.Unix(int64(60*minute), 0), 0, 0)
		require.NoError(t, err)
		require.Equal(t, want, alerts.state(), "minute %d", minute)
	}
}

// With an interval of a minute, an alert is sent every two minutes, and is valid for four.
func TestAlertOutlastsTheDowntimeOfAStandaloneServer(t *testing.T) {
	const file = `groups: [{name: g, interval: 1m, rules: [{alert: Down, expr: 'up == 0'}]}]`
	for stop := 3 * time.Minute; stop < 5*time.Minute; stop += 20 * time.Second {
		inBubble(t, func(p *process) {
			p.set(file)
			p.until(stop, "a=0")
			p.m.Close()
			p.until(stop+170*time.Second, "a=0")

			p.open()
			p.set(file)
			p.until(stop+6*time.Minute, "a=0")
			require.Equal(p.t, []string{"Down a"}, p.firing())
		})
	}
}

func TestGroupWaitsForSendersImmediatelyAfterARestart(t *testing.T) {
	const file = `groups: [{name: g, interval: 1m, rules: [{record: r, expr: 'sum(up)'}]}]`
	withRepair(t, 0, func(p *process) {
		p.set(file)
		p.until(time.Minute, "a=1")
		p.m.Close()

		slot := Slot("f.yml", "g", time.Minute, p.start.Add(4*time.Minute))
		p.until(slot.Sub(p.start) - 500*time.Millisecond)
		p.open()
		p.set(file)
		p.until(slot.Sub(p.start) + 15*time.Second)

		g := p.m.list()[0]
		g.mu.Lock()
		defer g.mu.Unlock()
		require.GreaterOrEqual(p.t, g.mu.at.Sub(slot), 9*time.Second)
	})
}
