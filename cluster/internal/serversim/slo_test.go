package serversim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// sloSettings has two SLOs on the scraped targets. The counter of "idle" stands still, and its errors have never existed, so no
// fault may raise an alert for it. The targets stop exposing the series of "migrated" at migrationTime.
const sloSettings = `
slo:
- {name: idle, target: 99, error-ratio: 'sum(rate(idle_errors_total[$window])) / sum(rate(idle_requests_total[$window]))'}
- {name: migrated, target: 99, good: classic_requests_total, total: classic_requests_total}
`

const (
	missingInputAlert = `{alertname="SLOInputMissing", severity="ticket", slo="migrated"}`

	migrationTime = 10 * time.Minute
	// missingInputDelay is the documented time from the last sample to the alert, of which missingInputFor is its "for".
	missingInputDelay = 7 * time.Minute
	missingInputFor   = 2 * time.Minute
	// sloDelay is the time by which the evaluations of an SLO can delay an alert: one interval each for its start and its "for".
	sloDelay = 2*30*time.Second + maxWait
)

// addSLOMetrics adds the input of the SLOs to a scrape.
func (tr *truth) addSLOMetrics(metrics map[string]float64, t time.Time) map[string]float64 {
	metrics["idle_requests_total"] = 7
	if t.Sub(tr.start) < migrationTime {
		metrics["classic_requests_total"] = tr.seconds(t)
	}
	return metrics
}

func isSLOAlert(a *alertHistory) bool { return strings.HasPrefix(a.labels.Get("alertname"), "SLO") }

// checkSLOAlerts checks that the SLO whose input has vanished has raised its alert, and that no SLO has raised another.
func checkSLOAlerts(t *testing.T, h *history) {
	var active signal
	for key, a := range h.alerts {
		if key == missingInputAlert {
			active = a.active
		} else if isSLOAlert(a) {
			t.Errorf("the alert %s must not fire, but has during %v", key, a.active)
		}
	}

	t.Log(missingInputAlert, active)
	if err := judgeMissingInput(h, active); err != nil {
		t.Errorf("the alert %s has fired during %v, but %v", missingInputAlert, active, err)
	}
}

// judgeMissingInput returns an error unless the alert has started in time, and has never resolved.
func judgeMissingInput(h *history, active signal) error {
	allowed := missingInputStart(h)
	if len(active) == 0 && allowed.to.After(h.end) {
		return nil
	}
	if len(active) == 0 || !allowed.contains(active[0].from) {
		return fmt.Errorf("must start during %v", allowed)
	}

	gaps := signal{{active[0].from, h.end}}.without(active)
	for _, s := range h.scenes {
		if s.fault.losesAlerts {
			gaps = gaps.without(signal{{s.healed, s.ended.Add(takeoverTime + resendTime + sloDelay)}})
		}
	}
	if len(gaps) > 0 {
		return fmt.Errorf("must not resolve during %v", gaps)
	}
	return nil
}

// missingInputStart returns the period in which the alert must start. Only the faults of the servers add allowances.
func missingInputStart(h *history) period {
	migrated := h.start.Add(migrationTime)
	lastScrape := migrated.Add(-interval)
	deadline := migrated.Add(missingInputDelay + sloDelay)

	for _, s := range h.scenes {
		for _, disturbed := range s.disturbances() {
			if disturbed.extended(interval).contains(migrated) { // The last scrapes of the series can have been lost.
				lastScrape = earlier(lastScrape, disturbed.from.Add(-interval))
			}
			if !disturbed.overlaps(period{lastScrape, deadline}) {
				continue
			}

			if s.fault.impact == takeover {
				deadline = deadline.Add(takeoverTime)
			} else { // The rules wait for their input, and then the alert can start again.
				deadline = later(deadline.Add(disturbed.duration()), disturbed.to.Add(recoveryTime+missingInputFor+sloDelay))
			}
		}
	}
	return period{lastScrape.Add(missingInputDelay), deadline}
}

func TestJudgeOfMissingInput(t *testing.T) {
	for _, c := range []struct {
		fault string // from 900 to 1100
		got   signal
		err   string
	}{
		{got: seconds(1005, 3600)},
		{got: seconds(1092, 3600)},
		{got: seconds(1004, 3600), err: "must start"},
		{got: seconds(1093, 3600), err: "must start"},
		{err: "must start"},
		{got: seconds(1050, 3000), err: "must not resolve"},
		{fault: "agent-down", got: seconds(1093, 3600), err: "must start"},
		{fault: "no-quorum", got: seconds(1380, 3600)},
		{fault: "no-quorum", got: seconds(1400, 3600), err: "must start"},
		{fault: "isolation", got: seconds(1050, 1100, 1200, 3600)},
		{fault: "kill", got: seconds(1050, 1100, 1200, 3600), err: "must not resolve"},
	} {
		err := judgeMissingInput(historyWithFault(c.fault, seconds(900, 1100)[0]), c.got)
		if c.err == "" {
			require.NoError(t, err, "%+v", c)
		} else {
			require.ErrorContains(t, err, c.err, "%+v", c)
		}
	}
}
