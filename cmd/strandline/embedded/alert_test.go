package embedded

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/alertmanager"
)

const hotRule = `groups:
- name: sensors
  interval: 100ms
  rules:
  - alert: TooHot
    expr: temperature > 30
    labels: {severity: page}
    annotations: {summary: '{{ $labels.room }} has {{ $value }} degrees'}
`

func TestRuleCallsOnAlert(t *testing.T) {
	calls := make(chan Alert, 10)
	db := open(t, t.TempDir(), Options{
		Files:       fstest.MapFS{"rules/sensors.yml": {Data: []byte(hotRule)}},
		ExternalURL: "https://example.com/ui/",
		OnAlert: func(_ context.Context, a Alert) error {
			if a.Name == "TooHot" { // A busy machine can cause built-in alerts.
				calls <- a
			}
			return nil
		},
	})
	write := func(value float64) {
		require.NoError(t, db.Write(t.Context(), Sample{Name: "temperature", Labels: Labels{"room": "attic"}, Time: time.Now(), Value: value}))
	}

	write(35)
	fired := <-calls
	require.True(t, fired.Firing)
	require.Equal(t, Labels{"room": "attic", "severity": "page"}, fired.Labels)
	require.Equal(t, map[string]string{"summary": "attic has 35 degrees"}, fired.Annotations)
	require.Contains(t, fired.URL, "https://example.com/ui/graph?")
	require.Zero(t, fired.EndsAt)

	write(20)
	resolved := <-calls
	require.False(t, resolved.Firing)
	require.True(t, resolved.EndsAt.After(fired.StartsAt))

	_, groups := request(t, db, "GET", "/api/v1/rules", "")
	require.Contains(t, groups, "StrandlineReadOnly")
	require.NotContains(t, groups, "StrandlineMetricsMissing", "it needs stored metrics")
	require.NotContains(t, groups, "StrandlineKafkaUnreachable", "it cannot fire")
}

// receiver records the successful calls of a notifier. It must be used in a synctest bubble.
type receiver struct {
	*notifier
	lock    sync.Mutex
	failing string // the name of the alert whose calls fail
	calls   []string
}

func newReceiver(t *testing.T) *receiver {
	r := &receiver{}
	r.notifier = startNotifier(func(_ context.Context, a Alert) error {
		r.lock.Lock()
		defer r.lock.Unlock()
		if a.Name == r.failing {
			return errors.New("offline")
		}
		r.calls = append(r.calls, fmt.Sprint(a.Name, " ", a.Firing))
		return nil
	}, slog.New(slog.DiscardHandler))
	t.Cleanup(r.close)
	return r
}

func (r *receiver) fail(name string) {
	r.lock.Lock()
	defer r.lock.Unlock()
	r.failing = name
}

// send sends an alert that is resolved if validFor is 0.
func (r *receiver) send(name string, validFor time.Duration) {
	r.Send([]alertmanager.Alert{{Labels: labels.FromStrings(labels.AlertName, name), EndsAt: time.Now().Add(validFor)}})
	synctest.Wait()
}

// callsAfter returns the new calls after some time.
func (r *receiver) callsAfter(d time.Duration) []string {
	time.Sleep(d)
	synctest.Wait()
	r.lock.Lock()
	defer r.lock.Unlock()
	calls := r.calls
	r.calls = nil
	return calls
}

func TestNotifierReportsOnlyChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReceiver(t)
		for _, validFor := range []time.Duration{time.Minute, time.Minute, 0, 0, time.Minute} {
			r.send("A", validFor)
		}
		require.Equal(t, []string{"A true", "A false", "A true"}, r.callsAfter(59*time.Second))
		r.send("A", time.Minute)
		require.Empty(t, r.callsAfter(59*time.Second))
		require.Equal(t, []string{"A false"}, r.callsAfter(time.Second), "the alert has expired")

		r.send("FiredBeforeRestart", 0)
		require.Equal(t, []string{"FiredBeforeRestart false"}, r.callsAfter(2*rememberResolved))
		require.Empty(t, r.mu.alerts)
	})
}

func TestNotifierRepeatsFailedCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReceiver(t)
		r.fail("A")
		for range 3 {
			r.send("A", time.Minute)
			r.send("A", 0)
		}
		r.send("B", 100*time.Hour)
		require.Equal(t, []string{"B true"}, r.callsAfter(2*time.Hour), "a failing alert does not block another")
		r.fail("")
		require.Equal(t, []string{"A true", "A false"}, r.callsAfter(maxRetryDelay))

		r.fail("C")
		r.send("C", 0)
		require.Empty(t, r.callsAfter(retryResolved+maxRetryDelay))
		require.Len(t, r.mu.alerts, 1, "only B remains")
	})
}

func TestCloseCancelsABlockedCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cause error
		n := startNotifier(func(ctx context.Context, _ Alert) error {
			<-ctx.Done()
			cause = ctx.Err()
			return cause
		}, slog.New(slog.DiscardHandler))
		n.Send([]alertmanager.Alert{{Labels: labels.FromStrings(labels.AlertName, "A")}})
		n.close()
		require.ErrorIs(t, cause, context.Canceled)
	})
}

func TestPanicInOnAlertIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		n := startNotifier(func(context.Context, Alert) error {
			calls++
			if calls == 1 {
				panic("a bug in the host")
			}
			return nil
		}, slog.New(slog.DiscardHandler))
		n.Send([]alertmanager.Alert{{Labels: labels.FromStrings(labels.AlertName, "A")}})
		time.Sleep(maxRetryDelay)
		n.close()
		require.Equal(t, 2, calls)
	})
}

func TestStuckCallIsLoggedAndDoesNotBlockClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		closed := make(chan struct{})
		n := startNotifier(func(context.Context, Alert) error {
			<-closed // as in a call of DB.Close
			return nil
		}, slog.New(slog.NewTextHandler(&log, nil)))
		n.Send([]alertmanager.Alert{{Labels: labels.FromStrings(labels.AlertName, "A")}})
		time.Sleep(2 * callTimeout)
		n.close()
		require.Contains(t, log.String(), "all further alerts wait for it")
		close(closed)
	})
}
