package e2e

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// pageGrace is how long after the end of a fault the condition of a built-in alert can still hold.
const pageGrace = 90 * time.Second

// pageLedger decides whether an alert may start to fire. A built-in alert needs a fault that has begun at least its
// `for` ago, and it must blame only the victims. Routine operations are no faults. It is safe for concurrent use.
type pageLedger struct {
	waits map[string]time.Duration // the `for` of each built-in alert
	mu    struct {
		sync.Mutex
		faults []faultPeriod
		misses map[string]*missHistory // by the alert's node label
		filled time.Time               // zero until the nodes get their series
	}
}

type faultPeriod struct {
	from, to time.Time // to is zero until the cluster has recovered
	victims  []string
}

func newPageLedger(t *testing.T) *pageLedger {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert string
				For   model.Duration
			}
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(strand(t, "self-alerts")), &file))
	l := &pageLedger{waits: map[string]time.Duration{}}
	for _, g := range file.Groups {
		for _, r := range g.Rules {
			l.waits[r.Alert] = time.Duration(r.For)
		}
	}
	return l
}

// beginFilling records that the nodes are about to hold more than 80% of max-series, regardless of any fault.
func (l *pageLedger) beginFilling() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.filled = time.Now()
}

func (l *pageLedger) beginFault() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.faults = append(l.mu.faults, faultPeriod{from: time.Now()})
}

// changeFault changes the fault in progress, if there is one.
func (l *pageLedger) changeFault(change func(*faultPeriod)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if last := len(l.mu.faults) - 1; last >= 0 && l.mu.faults[last].to.IsZero() {
		change(&l.mu.faults[last])
	}
}

func (l *pageLedger) addVictim(n *rehearsalNode) {
	l.changeFault(func(f *faultPeriod) { f.victims = append(f.victims, n.name) })
}

func (l *pageLedger) endFault() { l.changeFault(func(f *faultPeriod) { f.to = time.Now() }) }

// quietPeriod returns 0 during a fault, and otherwise the number of faults that have ended.
func (l *pageLedger) quietPeriod() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.mu.faults); n > 0 && !l.mu.faults[n-1].to.IsZero() {
		return n
	}
	return 0
}

// check returns an error unless an alert may start to fire at the given time.
func (l *pageLedger) check(a managedAlert, now time.Time) error {
	wait, builtIn := l.waits[a.Labels["alertname"]]
	if !builtIn {
		return fmt.Errorf("the alert %v fires, although its condition never holds for long enough", a.Labels)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if a.Labels["alertname"] == "StrandlineSeriesLimitNear" {
		if l.mu.filled.IsZero() || now.Sub(l.mu.filled) < wait {
			return fmt.Errorf("the alert %v fires before the nodes have been full for %v", a.Labels, wait)
		}
		return nil
	}
	if a.Labels["alertname"] == missedAlert {
		if history := l.mu.misses[a.Labels["node"]]; !history.explains(wait, now) {
			return fmt.Errorf("the alert %v fires without a fault or without %v of missed evaluations: %+v", a.Labels, wait, history)
		}
		return nil
	}
	for _, f := range l.mu.faults {
		recent := f.to.IsZero() || now.Sub(f.to) < wait+pageGrace
		if recent && now.Sub(f.from) >= wait && (a.blamed() == "" || slices.Contains(f.victims, a.blamed())) {
			return nil
		}
	}
	return fmt.Errorf("no fault explains the alert %v", a.Labels)
}

// blamed returns the node that a built-in alert is about, or "". The label node usually names only the observer.
func (a managedAlert) blamed() string {
	if name := a.Labels["alertname"]; name == "StrandlineNodeDown" || name == "StrandlineReadOnly" {
		return a.Labels["node"]
	}
	return a.Labels["member"]
}

func TestPagesNeedAFault(t *testing.T) {
	t.Parallel()
	start := time.Now()
	l := &pageLedger{waits: map[string]time.Duration{"StrandlineNodeUnhealthy": 40 * time.Second}}
	l.mu.faults = []faultPeriod{{from: start, to: start.Add(time.Minute), victims: []string{"n1"}}}
	check := func(name, member string, after time.Duration) error {
		return l.check(managedAlert{Labels: map[string]string{"alertname": name, "member": member}}, start.Add(after))
	}
	require.NoError(t, check("StrandlineNodeUnhealthy", "n1", time.Minute))
	require.Error(t, check("StrandlineNodeUnhealthy", "n2", time.Minute), "another node")
	require.Error(t, check("StrandlineNodeUnhealthy", "n1", 30*time.Second), "too early")
	require.Error(t, check("StrandlineNodeUnhealthy", "n1", time.Hour), "too late")
	require.Error(t, check("TargetDown", "", time.Minute))
}

func TestSeriesLimitAlertNeedsFullNodes(t *testing.T) {
	t.Parallel()
	const name = "StrandlineSeriesLimitNear"
	alert := managedAlert{Labels: map[string]string{"alertname": name}}
	l := &pageLedger{waits: map[string]time.Duration{name: 10 * time.Minute}}
	l.beginFault()
	require.Error(t, l.check(alert, time.Now().Add(time.Hour)), "a fault does not explain it")
	l.endFault()
	l.beginFilling()
	require.Error(t, l.check(alert, l.mu.filled.Add(time.Minute)), "too early")
	require.NoError(t, l.check(alert, l.mu.filled.Add(time.Hour)))
}
