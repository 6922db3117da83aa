package outbox

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/webhook"
	"github.com/strandline-db/strandline/server/webhook/hooktest"
	"github.com/strandline-db/strandline/shard/model"
)

// releasedState was written by a release that stores only the first page.
const releasedState = `{"sequence":7,"dropped":2,"alerts":[` +
	`{"state":"firing","labels":{"i":"a"},"value":"11.5","activeAt":"2026-11-24T21:27:22.697Z","firedAt":"2026-11-24T21:27:52.697Z"},` +
	`{"state":"pending","labels":{"i":"b"},"value":"NaN","activeAt":"2026-11-24T21:27:52.697Z"}]}`

// fixture is an outbox with a receiver, which checks that firing and resolved events alternate.
type fixture struct {
	t        *testing.T
	store    *hooktest.Store
	box      *Outbox
	now      time.Time
	sequence uint64
	firing   map[string]bool
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, store: hooktest.NewStore(), now: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), firing: map[string]bool{}}
	f.box = f.open()
	return f
}

func (f *fixture) open() *Outbox {
	return New(Options{Store: f.store, Header: Header{ID: "id", Name: "A"}, StoresPending: true, Dropped: prometheus.NewCounter(prometheus.CounterOpts{Name: "dropped"})})
}

func (f *fixture) put(key, value string) {
	require.NoError(f.t, f.store.ChangeRecords(f.t.Context(), &model.RecordChange{Changes: []model.Change{{Key: key, Value: []byte(value)}}}))
}

func (f *fixture) alert(state, name string) Observed {
	return Observed{Alert: Alert{State: state, Labels: labels.FromStrings("i", name), ActiveAt: f.now, FiredAt: f.now}}
}

func (f *fixture) commit(complete bool, alerts ...Observed) error {
	f.now = f.now.Add(time.Second)
	_, err := f.box.Refresh(f.now)
	require.NoError(f.t, err)
	return f.box.Commit(f.t.Context(), &Evaluation{At: f.now, Alerts: alerts, Complete: complete})
}

// receive removes the queued messages, and returns their events.
func (f *fixture) receive() (events []event) {
	for _, r := range webhook.Queued(f.store, "id") {
		var m struct {
			Body struct {
				Sequence uint64
				Alerts   []event
			}
		}
		require.NoError(f.t, json.Unmarshal(r.Value, &m))
		f.sequence++
		require.Equal(f.t, f.sequence, m.Body.Sequence)
		for _, e := range m.Body.Alerts {
			name := e.Labels.Get("i")
			require.Equal(f.t, e.State == Resolved, f.firing[name], "%s event of %.20s", e.State, name)
			f.firing[name] = true
			if e.State == Resolved {
				delete(f.firing, name)
			}
		}
		events = append(events, m.Body.Alerts...)
		require.NoError(f.t, f.store.ChangeRecords(f.t.Context(), &model.RecordChange{Changes: []model.Change{{Key: r.Key, Delete: true}}}))
	}
	return events
}

func TestContinuesReleasedState(t *testing.T) {
	f := newFixture(t)
	f.put("alerts/state/id", releasedState)
	f.sequence = 7
	f.firing["a"] = true
	require.NoError(t, f.commit(true, f.alert(Firing, "a")))
	require.Empty(t, f.receive())
	require.NoError(t, f.commit(true))
	got, err := json.Marshal(f.receive())
	require.NoError(t, err)
	require.JSONEq(t, `[{"state":"resolved","labels":{"i":"a"},"value":"11.5","activeAt":"2026-11-24T21:27:22.697Z",
		"startsAt":"2026-11-24T21:27:52.697Z","endsAt":"2027-01-01T00:00:02Z"}]`, string(got))
	require.JSONEq(t, `{"sequence":8,"dropped":2,"alerts":[]}`, string(f.store.Records(statePrefix)[0].Value))
}

func TestFiringAlertOnLaterPageSurvivesRollback(t *testing.T) {
	f := newFixture(t)
	f.put("alerts/state/id/1", `{"alerts":[{"state":"firing","labels":{"i":"a"},"value":"1"},{"state":"firing","labels":{"i":"b"},"value":"1"}]}`)
	f.put("alerts/state/id", releasedState)
	f.sequence = 7
	f.firing = map[string]bool{"a": true, "b": true}
	require.NoError(t, f.commit(true))
	require.Len(t, f.receive(), 2)
	require.Len(t, f.store.Records(statePrefix), 1)
}

func TestOnlyEvidenceResolves(t *testing.T) {
	f := newFixture(t)
	outdated := f.alert(Resolved, "a")
	outdated.ResolvedAt = f.now.Add(-time.Minute)
	require.NoError(t, f.commit(true, f.alert(Firing, "a")))
	require.Len(t, f.receive(), 1)
	require.NoError(t, f.commit(false))
	require.NoError(t, f.commit(true, f.alert(Pending, "a")))
	require.NoError(t, f.commit(false, outdated))
	require.Empty(t, f.receive())
	resolved := f.alert(Resolved, "a")
	resolved.ResolvedAt = f.now
	require.NoError(t, f.commit(false, resolved))
	require.Len(t, f.receive(), 1)
}

func TestNoticesChangeByAnotherNode(t *testing.T) {
	f := newFixture(t)
	require.NoError(t, f.commit(true))
	first := f.box
	f.box = f.open()
	require.NoError(t, f.commit(true, f.alert(Firing, "a")))
	f.box = first
	f.now = f.now.Add(refreshInterval)
	require.NoError(t, f.commit(true))
	require.Len(t, f.receive(), 2)
}

func TestOversizedAlertDoesNotBlockOthers(t *testing.T) {
	f := newFixture(t)
	long := strings.Repeat("x", webhook.MaxBody)
	annotated := f.alert(Firing, "annotated")
	annotated.Annotations = labels.FromStrings("summary", long)
	require.ErrorContains(t, f.commit(true, f.alert(Firing, long), annotated, f.alert(Firing, "a")), "1 alerts were not sent")
	f.receive()
	require.Equal(t, map[string]bool{"a": true, "annotated": true}, f.firing)
}

//tier:long
func TestStateAndBatchLimits(t *testing.T) {
	f := newFixture(t)
	var alerts []Observed
	for i := range 600 {
		a := f.alert(Firing, fmt.Sprint(i, strings.Repeat("x", 8<<10)))
		a.Annotations = labels.FromStrings("summary", strings.Repeat("x", 4<<10))
		alerts = append(alerts, a)
	}
	require.NoError(t, f.commit(true, alerts...))
	require.InDelta(t, maxBatchBytes/(12<<10), len(f.receive()), 10, "alerts of the first batch")
	require.ErrorContains(t, f.commit(true, alerts...), "104 alerts were not sent")
	f.receive()
	require.Len(t, f.firing, 496)
	require.NoError(t, f.commit(true, alerts[200:]...), "resolved alerts make space")
	f.receive()
	require.Len(t, f.firing, 400)
}

// The receiver's state must equal each successful result, despite restarts and failed or ambiguous writes.
//
//tier:long
func TestRandomTransitions(t *testing.T) {
	for seed := range uint64(5) {
		f := newFixture(t)
		random := rand.New(rand.NewPCG(seed, 0))
		for step := range 30 {
			want := map[string]bool{}
			var alerts []Observed
			share := random.Float64()
			for i := range 80 {
				if name := fmt.Sprint(i, strings.Repeat("x", 200*i)); random.Float64() < share {
					want[name] = true
					alerts = append(alerts, f.alert(Firing, name))
				}
			}
			switch random.IntN(5) {
			case 0:
				f.box = f.open()
			case 1:
				applied := random.IntN(2) == 0
				f.store.Fail(func(c *model.RecordChange) error {
					f.store.Fail(nil)
					if applied {
						require.NoError(t, f.store.ChangeRecords(t.Context(), c))
					}
					return model.ErrUnavailable
				})
				_ = f.commit(true, alerts...) // It succeeds if nothing has changed.
				f.store.Fail(nil)
			}
			require.NoError(t, f.commit(true, alerts...))
			f.receive()
			require.Equal(t, want, f.firing, "seed %d, step %d", seed, step)
			size := 0
			pages := f.store.Records(statePrefix)
			for _, r := range pages {
				size += len(r.Value)
			}
			require.True(t, len(pages) <= 1 || size > pageBytes, "seed %d, step %d: %d bytes on %d pages", seed, step, size, len(pages))
		}
	}
}

func FuzzState(f *testing.F) {
	f.Add([]byte(releasedState), []byte(releasedState))
	f.Fuzz(func(t *testing.T, first, second []byte) {
		state, err := decodeState([maxPages]model.Record{{Value: first, Rev: 1}, {Value: second, Rev: 1}})
		if err != nil {
			return
		}
		state.compact()
		changes, err := state.changes("id")
		require.NoError(t, err)
		again, err := decodeState([maxPages]model.Record{{Value: changes[0].Value, Rev: 1}})
		require.NoError(t, err)
		require.Equal(t, state.sequence, again.sequence)
	})
}
