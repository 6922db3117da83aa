package alertmanager_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/alertmanager/api/v2/models"
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/wal/clock"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fake is an Alertmanager that checks what it gets by Alertmanager's own model.
type fake struct {
	*httptest.Server
	t      *testing.T
	status func(n int) int // of the nth request, from 1
	got    chan models.PostableAlerts
	mu     struct {
		sync.Mutex
		n    int
		user string
	}
}

func newFake(t *testing.T, status func(int) int) *fake {
	f := &fake{t: t, status: status, got: make(chan models.PostableAlerts, 100)}
	f.Server = httptest.NewServer(f)
	t.Cleanup(f.Close)
	return f
}

func (f *fake) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header()["Date"] = nil // Some tests give the Sender another clock.
	if r.URL.Path != "/am/api/v2/alerts" || r.Method != http.MethodPost || r.Header.Get("Content-Type") != "application/json" {
		f.t.Errorf("%s %s %v", r.Method, r.URL, r.Header)
	}
	var list models.PostableAlerts
	d := json.NewDecoder(r.Body)
	d.DisallowUnknownFields()
	if err := d.Decode(&list); err != nil {
		f.t.Error(err)
	}
	if len(list) == 0 { // a probe
		return
	}
	for _, a := range list {
		if err := a.Validate(nil); err != nil {
			f.t.Errorf("%v: %v", a, err)
		}
	}
	user, password, _ := r.BasicAuth()
	f.mu.Lock()
	f.mu.n++
	n := f.mu.n
	f.mu.user = user + ":" + password
	f.mu.Unlock()
	w.WriteHeader(f.status(n))
	f.got <- list
}

func (f *fake) requests() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.n
}

func always(code int) func(int) int { return func(int) int { return code } }

func alerts(n int) []alertmanager.Alert {
	var list []alertmanager.Alert
	for i := range n {
		list = append(list, alertmanager.Alert{Labels: labels.FromStrings("alertname", "A", "i", fmt.Sprint(i)), Annotations: labels.FromStrings("summary", "<s> & \"q\""),
			StartsAt: time.Unix(1_700_000_000, 5e8).UTC(), EndsAt: time.Unix(1_700_000_240, 0).UTC(), GeneratorURL: "http://here/graph?g0.expr=up&g0.tab=1"})
	}
	return list
}

func open(t *testing.T, o *alertmanager.Options) *alertmanager.Sender {
	t.Helper()
	s, err := alertmanager.New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

func TestSendsWhatAlertmanagerTakes(t *testing.T) {
	a, b := newFake(t, always(200)), newFake(t, always(202))
	password := filepath.Join(t.TempDir(), "p")
	if err := os.WriteFile(password, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := open(t, &alertmanager.Options{URLs: []string{a.URL + "/am", b.URL + "/am/"}, BatchSize: 3, User: "me", PasswordFile: password})
	s.Send(alerts(7))
	for _, f := range []*fake{a, b} {
		var sizes []int
		for range 3 {
			list := <-f.got
			sizes = append(sizes, len(list))
			x := list[0]
			if x.Labels["alertname"] != "A" || x.Annotations["summary"] != "<s> & \"q\"" || x.StartsAt.String() != "2023-11-14T22:13:20.500Z" ||
				x.EndsAt.String() != "2023-11-14T22:17:20.000Z" || x.GeneratorURL.String() != "http://here/graph?g0.expr=up&g0.tab=1" {
				t.Errorf("got %+v", x)
			}
		}
		if !slices.Equal(sizes, []int{3, 3, 1}) {
			t.Errorf("batches of %v", sizes)
		}
		f.mu.Lock()
		if f.mu.user != "me:secret" {
			t.Errorf("credentials %q", f.mu.user)
		}
		f.mu.Unlock()
	}
}

// waiting is a clock that tells when somebody waits on it, and lets no time pass by itself.
type waiting struct {
	*clock.Manual
	pauses chan time.Duration
}

func (w *waiting) After(d time.Duration) (<-chan time.Time, func()) {
	ch, release := w.Manual.After(d)
	w.pauses <- d
	return ch, release
}

func TestTriesAgainWhereItHelps(t *testing.T) {
	for _, c := range []struct {
		status   func(int) int
		pauses   []time.Duration
		requests int
	}{
		{func(n int) int { return map[bool]int{true: 503, false: 200}[n < 3] }, []time.Duration{1e9, 2e9}, 3},
		{always(500), []time.Duration{1e9, 2e9}, 3},
		{always(400), nil, 1},
		{always(302), nil, 1},
	} {
		f := newFake(t, c.status)
		w := &waiting{clock.NewManual(time.Unix(0, 0)), make(chan time.Duration, 1)}
		reg := prometheus.NewRegistry()
		s := open(t, &alertmanager.Options{URLs: []string{f.URL + "/am"}, Clock: w, Registerer: reg})
		s.Send(alerts(2))
		for i := range c.requests {
			if n := len(<-f.got); n != 2 {
				t.Fatalf("%d alerts", n)
			}
			if i < len(c.pauses) {
				if p := <-w.pauses; p != c.pauses[i] {
					t.Errorf("pause %v, want %v", p, c.pauses[i])
				}
				w.Advance(c.pauses[i])
			}
		}
		s.Send(nil) // nothing more is sent
		s.Close()
		if f.requests() != c.requests {
			t.Errorf("%d requests, want %d", f.requests(), c.requests)
		}
	}
}

// stalledFake returns an Alertmanager that responds only after release is called. Each request
// sends on began first.
func stalledFake(t *testing.T) (f *fake, began chan struct{}, release func()) {
	began, block := make(chan struct{}, 1000), make(chan struct{})
	f = newFake(t, func(int) int { began <- struct{}{}; <-block; return 200 })
	release = sync.OnceFunc(func() { close(block) })
	t.Cleanup(release)
	return f, began, release
}

//tier:long
func TestEveryAlertArrives(t *testing.T) {
	for _, n := range []int{12_001, 100_000} {
		healthy := newFake(t, always(200))
		slow, _, release := stalledFake(t)
		s := open(t, &alertmanager.Options{URLs: []string{slow.URL + "/am", healthy.URL + "/am"}, Timeout: time.Hour})
		s.Send(alerts(n))
		for _, f := range []*fake{healthy, slow} {
			for next := 0; next < n; {
				for _, a := range <-f.got {
					require.Equal(t, fmt.Sprint(next), a.Labels["i"])
					next++
				}
			}
			release() // only after the healthy Alertmanager has received all alerts
		}
	}
}

func TestQueueKeepsLatestStateAndDropsOnlyEndedAlerts(t *testing.T) {
	f, began, release := stalledFake(t)
	reg, now := prometheus.NewRegistry(), clock.NewManual(time.Unix(1_700_000_000, 0))
	s := open(t, &alertmanager.Options{URLs: []string{f.URL + "/am"}, QueueLength: 2, Timeout: time.Hour, Clock: now, Registerer: reg})
	s.Send(alerts(1))
	<-began

	list := alerts(6)
	list[1].EndsAt = now.Now().Add(time.Hour) // from a rule with a long interval
	for range 100 {
		s.Send(list)
	}
	now.Advance(10 * time.Minute)
	resolved, refired := list[3], list[3]
	resolved.EndsAt = now.Now().Add(-time.Minute)
	refired.StartsAt, refired.EndsAt = now.Now(), now.Now().Add(4*time.Minute)
	s.Send([]alertmanager.Alert{refired, resolved})
	release()

	<-f.got
	var got []string
	for _, a := range <-f.got {
		got = append(got, fmt.Sprint(a.Labels["i"], " ", time.Time(a.EndsAt).Sub(now.Now())))
	}
	require.Equal(t, []string{"1 50m0s", "3 -1m0s", "3 4m0s"}, got)
	require.Equal(t, 4.0, counter(t, reg, "strandline_alertmanager_dropped_total"))
}

func TestQueueDropsAlertsOfTheLargestOwner(t *testing.T) {
	f, began, release := stalledFake(t)
	reg, now := prometheus.NewRegistry(), clock.NewManual(time.Unix(1_700_000_000, 0))
	s := open(t, &alertmanager.Options{URLs: []string{f.URL + "/am"}, QueueBytes: 100_000, BatchSize: 1000, Timeout: time.Hour, Clock: now, Registerer: reg})
	s.Send(alerts(1))
	<-began
	send := func(name, owner string, n int, end time.Duration) {
		now.Advance(time.Second)
		list := make([]alertmanager.Alert, n)
		for i := range list {
			list[i] = alertmanager.Alert{Labels: labels.FromStrings("name", name, "i", fmt.Sprint(i)), Owner: owner,
				Annotations: labels.FromStrings("text", strings.Repeat("x", 700)), StartsAt: now.Now(), EndsAt: now.Now().Add(end)}
		}
		s.Send(list)
	}
	send("file", "", 200, 0)
	send("other", "b", 10, 0)
	send("firing", "a", 10, time.Hour)
	for range 20 {
		send("flapping", "a", 30, 0)
	}
	release()

	<-f.got
	got := map[string]int{}
	for _, a := range <-f.got {
		got[a.Labels["name"]]++
	}
	require.InDelta(t, 65, got["flapping"], 15)
	require.Equal(t, map[string]int{"file": 200, "other": 10, "firing": 10, "flapping": got["flapping"]}, got)
	require.EqualValues(t, 600-got["flapping"], counter(t, reg, "strandline_alertmanager_dropped_total"))
}

func counter(t *testing.T, reg *prometheus.Registry, name string) float64 {
	t.Helper()
	all, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(all, func(f *dto.MetricFamily) bool { return f.GetName() == name })
	if i < 0 {
		t.Fatalf("no %s", name)
	}
	return all[i].GetMetric()[0].GetCounter().GetValue()
}

// TestCloseEndsARequest: after DrainTime, Close cancels a request that Alertmanager does not respond to.
func TestCloseEndsARequest(t *testing.T) {
	began, canceled := make(chan struct{}, 10), make(chan bool, 10)
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		began <- struct{}{}
		select {
		case <-r.Context().Done():
			canceled <- true
		case <-time.After(time.Minute):
			canceled <- false
		}
	}))
	t.Cleanup(srv.Close)
	s := open(t, &alertmanager.Options{URLs: []string{srv.URL}, Timeout: time.Hour, DrainTime: 20 * time.Millisecond})
	s.Send(alerts(1))
	<-began
	require.NoError(t, s.Close())
	require.True(t, <-canceled, "Close waited for the response")
	require.Empty(t, began, "the canceled request was retried")
	require.NoError(t, s.Close(), "Close is not idempotent")
}

// TestCloseSendsTheQueue: what was due when the server stops is told all the same.
func TestCloseSendsTheQueue(t *testing.T) {
	f := newFake(t, always(200))
	s := open(t, &alertmanager.Options{URLs: []string{f.URL + "/am"}, BatchSize: 1})
	s.Send(alerts(5))
	s.Close()
	if n := f.requests(); n != 5 {
		t.Errorf("%d of 5 alerts were sent", n)
	}
}

// TestRedirects: a request goes where it is sent with its body, and nowhere as another request.
func TestRedirects(t *testing.T) {
	for code, want := range map[int]int{307: 1, 308: 1, 302: 0, 303: 0} {
		f := newFake(t, always(200))
		from := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, f.URL+"/am"+r.URL.Path, code)
		}))
		t.Cleanup(from.Close)
		s := open(t, &alertmanager.Options{URLs: []string{from.URL}})
		s.Send(alerts(1))
		s.Close()
		if n := f.requests(); n != want {
			t.Errorf("%d: %d requests, want %d", code, n, want)
		}
	}
}

func TestRefusesURLs(t *testing.T) {
	for _, u := range []string{"ftp://a", "a:9093", "http://u:topsecret@a", "http://a/?x=topsecret", "http://a/#topsecret", "u:topsecret@a", ""} {
		_, err := alertmanager.New(&alertmanager.Options{URLs: []string{u}})
		if !errors.Is(err, alertmanager.ErrBadOptions) || strings.Contains(err.Error(), "topsecret") {
			t.Errorf("%q: got %v", u, err)
		}
	}
}
