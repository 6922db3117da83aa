package alertmanager_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/alertmanager"
)

// link is an Alertmanager behind a connection that can fail. It needs no socket, so it works in virtual time.
type link struct {
	mu       sync.Mutex
	fault    string
	active   []alertmanager.Alert // the response to GET
	started  time.Time
	received []string // alert names
}

func (l *link) set(fault string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fault = fault
}

func (l *link) take() []string {
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	received := l.received
	l.received = nil
	return received
}

func (l *link) group() alertmanager.Group {
	g := alertmanager.StaticGroup([]string{"http://alertmanager.invalid/secret"}, "", "")
	g.Client = &http.Client{Transport: l, Timeout: 10 * time.Second}
	return g
}

func (l *link) RoundTrip(r *http.Request) (*http.Response, error) {
	var list []alertmanager.Alert
	_ = json.NewDecoder(r.Body).Decode(&list) // a GET has no body
	l.mu.Lock()
	fault := l.fault
	l.mu.Unlock()
	w := httptest.NewRecorder()
	switch {
	case fault == "black hole", fault == "drops large packets" && len(list) > 0:
		<-r.Context().Done()
		return nil, r.Context().Err()
	case fault == "refused":
		return nil, errors.New("connection refused")
	case fault == "unauthorized", fault == "write-only" && r.Method == http.MethodGet:
		w.WriteHeader(http.StatusUnauthorized)
	case fault == "invalid":
		w.WriteHeader(http.StatusBadRequest)
	case strings.HasSuffix(r.URL.Path, "/status"):
		_ = json.NewEncoder(w).Encode(map[string]time.Time{"uptime": l.started}) // a recorder cannot fail
	case r.Method == http.MethodGet:
		_ = json.NewEncoder(w).Encode(l.active) // a recorder cannot fail
	default:
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, a := range list {
			l.received = append(l.received, a.Labels.Get("alertname"))
		}
	}
	return w.Result(), nil
}

func named(name string, validity time.Duration) alertmanager.Alert {
	return alertmanager.Alert{Labels: labels.FromStrings("alertname", name), EndsAt: time.Now().Add(validity)}
}

func TestProblemWithoutAlerts(t *testing.T) {
	for fault, want := range map[string]string{
		"black hole":   "requests to Alertmanager time out",
		"refused":      "cannot connect to Alertmanager",
		"unauthorized": "Alertmanager responds with HTTP status 401 Unauthorized",
		"invalid":      "",
	} {
		synctest.Test(t, func(t *testing.T) {
			first, second, reg := &link{}, &link{}, prometheus.NewRegistry()
			s := open(t, &alertmanager.Options{Registerer: reg})
			require.Empty(t, s.Problem(), "none is configured")
			s.Set([]alertmanager.Group{first.group(), second.group()})
			first.set(fault)
			time.Sleep(time.Minute + time.Millisecond)
			require.Empty(t, s.Problem(), "one still accepts alerts")
			second.set(fault)
			time.Sleep(15 * time.Second)
			require.Equal(t, want, s.Problem())
			time.Sleep(time.Hour)
			require.Equal(t, want, s.Problem())
			first.set("")
			time.Sleep(10 * time.Second)
			require.Empty(t, s.Problem())
			for _, name := range []string{"sent", "errors", "dropped"} {
				require.Zero(t, counter(t, reg, "strandline_alertmanager_"+name+"_total"))
			}
		})
	}
}

func TestProblemOfAGroupWithItsOwnAlerts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := new(link).group()
		some := (&link{fault: "refused"}).group()
		some.Relabel = []*relabel.Config{{Action: relabel.Keep, Regex: relabel.MustNewRegexp("b")}}
		s := open(t, nil)
		s.Set([]alertmanager.Group{all, some})
		time.Sleep(time.Minute)
		require.Equal(t, "cannot connect to Alertmanager", s.Problem())
	})
}

func TestProblemWhenOnlyAlertsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, s := &link{fault: "drops large packets"}, open(t, nil)
		s.Set([]alertmanager.Group{l.group()})
		s.Send(alerts(1))
		time.Sleep(time.Minute)
		require.Equal(t, "requests to Alertmanager time out", s.Problem())
		time.Sleep(2 * time.Minute)
		require.Empty(t, s.Problem())
	})
}

func TestProblemWhenDiscoveryFindsNothing(t *testing.T) {
	s := open(t, nil)
	s.Set([]alertmanager.Group{{}, {Discovered: true}})
	require.Equal(t, "service discovery has found no Alertmanager", s.Problem())
	s.Set([]alertmanager.Group{{Discovered: true}, new(link).group()})
	require.Empty(t, s.Problem())
}

type source struct{ atomic.Bool }

func (s *source) Withdrawn() bool { return s.Load() }

func TestWithdrawnAlertsAreNotSentWhenTheLinkReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, s, moved := &link{fault: "black hole"}, open(t, nil), &source{}
		s.Set([]alertmanager.Group{l.group()})
		inFlight, queued := named("in flight", 0), named("queued", 0)
		inFlight.Source, queued.Source = moved, moved
		s.Send([]alertmanager.Alert{inFlight, named("kept", time.Minute)})
		time.Sleep(time.Second)
		s.Send([]alertmanager.Alert{queued})
		moved.Store(true)
		l.set("")
		time.Sleep(time.Minute)
		require.Equal(t, []string{"kept"}, l.take())
	})
}

func TestRenewalOnlyExtendsAlertsThatWouldExpire(t *testing.T) {
	for fault, want := range map[string][]string{"": {"expiring", "new"}, "write-only": {"expiring", "renewed elsewhere", "resolved elsewhere", "new"}} {
		synctest.Test(t, func(t *testing.T) {
			l := &link{fault: fault, active: []alertmanager.Alert{named("expiring", time.Minute), named("renewed elsewhere", 3*time.Minute)}}
			s := open(t, nil)
			s.Set([]alertmanager.Group{l.group()})
			var list []alertmanager.Alert
			for _, name := range []string{"expiring", "renewed elsewhere", "resolved elsewhere", "new"} {
				a := named(name, 4*time.Minute)
				a.Renewal = name != "new"
				list = append(list, a)
			}
			s.Send(list)
			require.Equal(t, want, l.take())
		})
	}
}

func TestRenewalDoesNotReplaceAnUndeliveredAlert(t *testing.T) {
	for withdrawn, want := range map[bool][]string{false: {"in flight", "new"}, true: {"in flight"}} {
		synctest.Test(t, func(t *testing.T) {
			l := &link{fault: "black hole", started: time.Now().Add(-time.Hour)}
			s := open(t, nil)
			s.Set([]alertmanager.Group{l.group()})
			s.Send([]alertmanager.Alert{named("in flight", time.Hour)})
			time.Sleep(time.Second)

			owner := &source{}
			queued := named("new", 4*time.Minute)
			queued.Source = owner
			s.Send([]alertmanager.Alert{queued})
			owner.Store(withdrawn)

			renewal := named("new", 4*time.Minute)
			renewal.Renewal = true
			renewal.LastSent = time.Now()
			s.Send([]alertmanager.Alert{renewal})

			l.set("")
			time.Sleep(time.Minute)
			require.Equal(t, want, l.take())
		})
	}
}

func TestRenewalRestoresAlertsAfterAlertmanagerRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &link{started: time.Now().Add(-time.Minute)}
		s := open(t, nil)
		s.Set([]alertmanager.Group{l.group()})
		var list []alertmanager.Alert
		for name, age := range map[string]time.Duration{"forgotten": 2 * time.Minute, "resolved elsewhere": time.Second} {
			a := named(name, 4*time.Minute)
			a.Renewal = true
			a.LastSent = time.Now().Add(-age)
			list = append(list, a)
		}
		s.Send(list)
		require.Equal(t, []string{"forgotten"}, l.take())
	})
}

func TestRenewalDoesNotRestoreAlertThatEndedBeforeRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &link{started: time.Now().Add(-time.Hour), active: []alertmanager.Alert{named("firing", time.Minute)}}
		s := open(t, nil)
		s.Set([]alertmanager.Group{l.group()})
		lastSent := time.Now().Add(-time.Minute)
		renew := func() []string {
			var list []alertmanager.Alert
			for _, name := range []string{"firing", "resolved elsewhere"} {
				a := named(name, 4*time.Minute)
				a.Renewal = true
				a.LastSent = lastSent
				list = append(list, a)
			}
			s.Send(list)
			return l.take()
		}
		require.Equal(t, []string{"firing"}, renew())

		l.started = time.Now()
		l.active = []alertmanager.Alert{}
		time.Sleep(30 * time.Second)
		require.Equal(t, []string{"firing"}, renew(), "the renewals after Alertmanager has restarted")
	})
}

func TestRenewalDoesNotRestoreAlertThatEndedAfterRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Another node has resent the alert since the restart.
		l := &link{started: time.Now().Add(-time.Second), active: []alertmanager.Alert{named("a", 4*time.Minute)}}
		s := open(t, nil)
		s.Set([]alertmanager.Group{l.group()})
		lastSent := time.Now().Add(-time.Minute)
		renew := func() []string {
			a := named("a", 4*time.Minute)
			a.Renewal = true
			a.LastSent = lastSent
			s.Send([]alertmanager.Alert{a})
			return l.take()
		}
		require.Empty(t, renew())

		l.active = []alertmanager.Alert{}
		time.Sleep(30 * time.Second)
		require.Empty(t, renew(), "the renewals after the other node has resolved the alert")
	})
}
