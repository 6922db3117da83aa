package e2e

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// migrationInterval is the scrape interval of a migration, in milliseconds.
const migrationInterval = 1000

// migrationLedger is the scrape target and the Alertmanager of a migration. Each scrape returns its own number, so
// a stored value identifies the server that has scraped it.
type migrationLedger struct {
	target, alertmanager string // host:port
	mu                   struct {
		sync.Mutex
		byStrandline []bool          // for each scrape
		alerts       map[string]bool // label sets
		firingAt     map[bool]int    // number of notifications, by whether Strandline sent them
		resolved     []string
	}
}

// migratedSample is a stored sample of the ledger's target.
type migratedSample struct {
	t            int64
	byStrandline bool
}

func newMigrationLedger(t *testing.T) *migrationLedger {
	l := &migrationLedger{}
	l.mu.alerts = map[string]bool{}
	l.mu.firingAt = map[bool]int{}
	target := httptest.NewServer(http.HandlerFunc(l.serveScrape))
	t.Cleanup(target.Close)
	alertmanager := httptest.NewServer(http.HandlerFunc(l.receiveAlerts))
	t.Cleanup(alertmanager.Close)
	l.target = target.Listener.Addr().String()
	l.alertmanager = alertmanager.Listener.Addr().String()
	return l
}

func isFromStrandline(r *http.Request) bool {
	return strings.HasPrefix(strings.ToLower(r.UserAgent()), "strandline")
}

func (l *migrationLedger) serveScrape(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	n := len(l.mu.byStrandline)
	l.mu.byStrandline = append(l.mu.byStrandline, isFromStrandline(r))
	l.mu.Unlock()
	w.Header().Set("Content-Type", "text/plain; version=0.0.4")
	fmt.Fprintf(w, `# TYPE ledger_total counter
ledger_total %d
# TYPE ledger_seconds histogram
ledger_seconds_bucket{le="1"} %[1]d
ledger_seconds_bucket{le="+Inf"} %[1]d
ledger_seconds_sum 0.1
ledger_seconds_count %[1]d
`, n)
}

func (l *migrationLedger) receiveAlerts(w http.ResponseWriter, r *http.Request) {
	var alerts []struct {
		Labels map[string]string
		EndsAt time.Time
	}
	if err := json.NewDecoder(r.Body).Decode(&alerts); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, a := range alerts {
		l.mu.alerts[name(a.Labels)] = true
		if !a.EndsAt.IsZero() && !a.EndsAt.After(time.Now()) {
			l.mu.resolved = append(l.mu.resolved, r.UserAgent())
		} else {
			l.mu.firingAt[isFromStrandline(r)]++
		}
	}
}

// notifications returns how often Strandline, or else the other system, has sent the alert as firing.
func (l *migrationLedger) notifications(byStrandline bool) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.firingAt[byStrandline]
}

func (l *migrationLedger) awaitNotification(t *testing.T, byStrandline bool, before int) {
	t.Helper()
	await(t, "the firing alert", func() error {
		if l.notifications(byStrandline) == before {
			return fmt.Errorf("still %d notifications", before)
		}
		return nil
	})
}

// checkAlert verifies that Alertmanager has seen one alert, and that no server has resolved it.
func (l *migrationLedger) checkAlert(t *testing.T) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	require.Len(t, l.mu.alerts, 1, "the alert must keep its labels")
	require.Empty(t, l.mu.resolved, "servers that resolved the alert")
}

// read returns the samples of each series that a selector matches.
func (l *migrationLedger) read(t *testing.T, base, selector string) ([][]migratedSample, error) {
	var result matrix
	if err := query(t.Context(), base, "query", url.Values{"query": {selector + "[1h]"}, "time": {seconds(time.Now())}}, &result); err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make([][]migratedSample, len(result))
	for i, s := range result {
		for _, p := range s.Values {
			at, bits, err := parsePoint(p)
			switch n := math.Float64frombits(bits); {
			case err != nil:
				return nil, err
			case math.IsNaN(n): // VictoriaMetrics returns stale markers.
			case n != math.Trunc(n) || n < 0 || int(n) >= len(l.mu.byStrandline):
				return nil, fmt.Errorf("%s has the value %v, which no scrape has returned", name(s.Metric), n)
			default:
				all[i] = append(all[i], migratedSample{at, l.mu.byStrandline[int(n)]})
			}
		}
	}
	return all, nil
}

// awaitScrapes waits until a server returns n samples that it has scraped since a time. It returns the time of the last.
func (l *migrationLedger) awaitScrapes(t *testing.T, base string, isStrandline bool, n int, since time.Time) (last time.Time) {
	t.Helper()
	await(t, "scrapes of "+base, func() error {
		all, err := l.read(t, base, "ledger_total")
		if err != nil {
			return err
		}
		own := slices.DeleteFunc(slices.Concat(all...), func(s migratedSample) bool { return s.byStrandline != isStrandline || s.t < since.UnixMilli() })
		if len(own) < n {
			return fmt.Errorf("%d of %d samples", len(own), n)
		}
		last = time.UnixMilli(own[len(own)-1].t)
		return nil
	})
	return last
}

// ledgerSelectors match one series each, whatever the format of le.
var ledgerSelectors = [...]string{"ledger_total", `ledger_seconds_bucket{le!="+Inf"}`, `ledger_seconds_bucket{le="+Inf"}`}

// snapshot returns the samples for each of ledgerSelectors. It fails the test if a series is split.
func (l *migrationLedger) snapshot(t *testing.T, base string) (all [][]migratedSample) {
	t.Helper()
	for _, selector := range ledgerSelectors {
		found, err := l.read(t, base, selector)
		require.NoError(t, err)
		require.Len(t, found, 1, "number of series for %s in %s", selector, base)
		all = append(all, found[0])
	}
	return all
}

// checkMigrated verifies a server's series against those of the server that it has received data from. Wherever the
// receiver has not scraped, it must have all samples. Between two of its consecutive scrapes, it must have none.
// The receiver was stopped at the time stopped, or that time is zero.
func checkMigrated(t *testing.T, receiver, sender [][]migratedSample, receiverIsStrandline bool, stopped time.Time) {
	t.Helper()
	for i, selector := range ledgerSelectors {
		var own []int64
		stored := map[int64]bool{}
		for _, s := range receiver[i] {
			require.False(t, stored[s.t], "%s has two samples at %d", selector, s.t)
			stored[s.t] = true
			if s.byStrandline == receiverIsStrandline {
				own = append(own, s.t)
			}
		}
		for _, s := range receiver[i] {
			if next, isOwn := slices.BinarySearch(own, s.t); !isOwn && next > 0 && next < len(own) {
				require.Greater(t, own[next]-own[next-1], int64(migrationInterval*5/4), "%s has a duplicate at %d", selector, s.t)
			}
		}
		restart, _ := slices.BinarySearch(own, stopped.UnixMilli())
		required := 0
		for _, s := range sender[i] {
			if !isNear(own[:restart], s.t) && !isNear(own[restart:], s.t) {
				require.True(t, stored[s.t], "%s has a gap at %d", selector, s.t)
				required++
			}
		}
		require.Positive(t, required, "samples of %s that had to be transferred", selector)
	}
}

// isNear reports whether t is within two scrape intervals of the period from the first to the last of some times.
func isNear(times []int64, t int64) bool {
	return len(times) > 0 && times[0]-2*migrationInterval <= t && t <= times[len(times)-1]+2*migrationInterval
}
