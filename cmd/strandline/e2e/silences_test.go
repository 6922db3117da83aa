package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

// startAlertmanager starts a standalone Alertmanager that sends no notifications, and returns its URL.
func startAlertmanager(t *testing.T) (*child, string) {
	t.Helper()
	program := need(t, "apt-get install prometheus-alertmanager", func() (string, error) { return exec.LookPath("prometheus-alertmanager") })
	dir, addr := t.TempDir(), freeAddr(t)
	config := filepath.Join(dir, "alertmanager.yml")
	require.NoError(t, os.WriteFile(config, []byte("route: {receiver: none}\nreceivers: [{name: none}]\n"), 0o600))
	c := start(t, program, "--config.file="+config, "--storage.path="+dir, "--web.listen-address="+addr, "--cluster.listen-address=")
	awaitReady(t, c, "http://"+addr+"/-/ready")
	return c, "http://" + addr
}

// gaugeSeries returns a series with one sample per minute, from an age in minutes until now.
func gaugeSeries(now time.Time, minutes int, value func(age int) float64, name string, pairs ...string) prompb.TimeSeries {
	s := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: name}}}
	for i := 0; i < len(pairs); i += 2 {
		s.Labels = append(s.Labels, prompb.Label{Name: pairs[i], Value: pairs[i+1]})
	}
	for age := minutes; age >= 0; age-- {
		s.Samples = append(s.Samples, prompb.Sample{Value: value(age), Timestamp: now.Add(-time.Duration(age) * time.Minute).UnixMilli()})
	}
	return s
}

// cardinalityJump returns a large metric that is stable, and a smaller one to which the cart service
// added a user_id label 20 minutes ago.
func cardinalityJump(now time.Time) (series []prompb.TimeSeries) {
	one := func(int) float64 { return 1 }
	for i := range 100 {
		series = append(series, gaugeSeries(now, 90, one, "disk_info", "disk", fmt.Sprint(i)))
	}
	for i := range 40 {
		series = append(series, gaugeSeries(now, 20, one, "logins", "service", "cart", "user_id", fmt.Sprint("u", i)))
	}
	return append(series, gaugeSeries(now, 90, one, "logins", "service", "cart"), gaugeSeries(now, 90, one, "logins", "service", "search"))
}

// TestPageAlertWorkflows shares one server, Alertmanager and browser among its steps.
func TestPageAlertWorkflows(t *testing.T) {
	t.Parallel()
	manager, managerURL := startAlertmanager(t)
	config, rules := filepath.Join(t.TempDir(), "config.yml"), filepath.Join(t.TempDir(), "rules.yml")
	require.NoError(t, os.WriteFile(config, []byte("external-labels: {region: eu}\n"), 0o600))
	require.NoError(t, os.WriteFile(rules, []byte("groups:\n- name: g\n  interval: 1s\n  rules:\n  - {alert: QueueFull, expr: queue > 10, labels: {severity: page}}\n"), 0o600))
	started := time.Now()
	s := serve(t, t.TempDir(), "--config", config, "--rule-files", rules, "--alertmanagers", managerURL, "--alert-resend-delay=1s",
		"--max-future=1h", "--self-scrape-interval=0s")
	spikes := func(age int) float64 { // above 100 for 10 minutes, and later for 2 minutes
		if age >= 60 && age < 70 || age >= 30 && age < 32 {
			return 500
		}
		return 20
	}
	status, text := sendV1(t, s.base, &prompb.WriteRequest{Timeseries: append(cardinalityJump(started),
		gaugeSeries(started, 90, spikes, "queue", "pod", "a"), gaugeSeries(started, 90, func(int) float64 { return 30 }, "queue", "pod", "b"))})
	require.Equal(t, http.StatusNoContent, status, text)

	p := newTab(t)
	step := func(name string, check func()) {
		t.Run(name, func(t *testing.T) { p.t = t; check() })
		p.t = t
	}
	step("silences", func() { checkSilences(p, s, managerURL) })
	step("history and link", func() { checkAlertHistoryAndLink(p, s, started) })
	step("create alert", func() { checkCreateAlert(p, s) })
	step("cardinality", func() { checkCardinality(p, s) })

	p.open(s.base + "/cluster")
	p.awaitText("main", "The server is healthy")
	manager.signal(syscall.SIGKILL)
	status, text = sendV1(t, s.base, &prompb.WriteRequest{Timeseries: []prompb.TimeSeries{gaugeSeries(started.AddDate(1, 0, 0), 0, spikes, "future")}})
	require.Equal(t, http.StatusBadRequest, status, text)
	await(t, "dropped alerts", func() error {
		if text, err := get(t.Context(), s.base+"/metrics"); err != nil || strings.Contains(text, `dropped_total{alertmanager="`+managerURL+`/api/v2/alerts"} 0`) {
			return fmt.Errorf("none yet: %v", err)
		}
		return nil
	})
	for _, view := range []string{"/cluster", "/alerts"} {
		p.open(s.base + view)
		p.awaitText(".problems", managerURL+" is unreachable", "dropped instead of being sent", "1 series were rejected (timestamps in the future)")
		require.NotContains(t, p.read(`document.body.innerText`), "healthy")
	}
	require.Empty(t, p.read(`faults.join()`))
}

func checkSilences(p *tab, s *strandline, managerURL string) {
	awaitAlerts := func(filter string, want int) {
		await(p.t, "alerts with "+filter, func() error {
			text, err := get(p.t.Context(), managerURL+"/api/v2/alerts?"+filter)
			if err == nil && (strings.Count(text, `"fingerprint"`) != want || want > 0 && !strings.Contains(text, `series=%7B%22pod%22%3A%22a%22%7D`)) {
				err = fmt.Errorf("want %d, including pod a, got %s", want, text)
			}
			return err
		})
	}
	awaitAlerts("silenced=false", 2)
	p.open(s.base + "/alerts")
	p.awaitText(".choice", "silenced 0")
	p.click(".row", "pod=a")
	p.awaitText(".details", "this time range")
	p.click(".details button", "Silence")
	p.awaitText(".details form", "region=eu", "Silences 1 active alert for 2h")
	p.click(".matchers label", "pod=a")
	p.awaitText(".details form", "Silences 2 active alerts")
	p.click(".matchers label", "pod=a")
	p.click(".details form label", "Comment")
	p.fill("deploy")
	p.press("Enter", 13, "\r")
	p.awaitText(".details", "Silenced until", "deploy")
	awaitAlerts("active=false", 1)
	p.click(".choice button", "silenced 1")
	p.await("only the silenced alert", `document.querySelectorAll('.row').length === 1 && /silenced.*pod=a/s.test(document.querySelector('.row').innerText)`)
	p.click(".details button", "Expire silence")
	p.awaitText(".choice", "silenced 0")
	awaitAlerts("silenced=false", 2)

	p.click(".tabs a", "Silences")
	p.awaitText("main", "No active or planned silences")
	for name, value := range map[string]string{"labels": "pod=a", "from": "now+1h", "comment": "upgrade"} {
		p.read(`(t => (t.focus(), t.select(), ''))(document.querySelector('form [name=` + name + `]'))`)
		p.fill(value)
	}
	p.press("Enter", 13, "\r")
	p.awaitText(".silence", "planned", `pod="a"`, "upgrade")
	awaitAlerts("silenced=false", 2)
	p.click(".silence button", "Expire silence")
	p.awaitText("main", "No active or planned silences")
}

func checkAlertHistoryAndLink(p *tab, s *strandline, started time.Time) {
	p.open(s.base + "/alerts?range=30d")
	p.awaitText(".choice", "silenced")
	p.click(".row", "pod=b")
	p.awaitText(".details", "Fired once")
	from, err := strconv.ParseFloat(p.read(`String(Date.parse(document.querySelector('.details time').dateTime))`), 64)
	require.NoError(p.t, err)
	// A rule is evaluated at an aligned time, which can be slightly before the start.
	require.GreaterOrEqual(p.t, int64(from), started.Add(-2*time.Second).UnixMilli(), "the history starts before the server did")
	p.click(".details .expression", "queue")
	p.await("only the alert's series", `document.querySelectorAll('.legend tbody tr').length === 2 &&
		[...document.querySelectorAll('.legend tbody tr:not(.hidden)')].map(r => /pod=\s*b/.test(r.innerText)).join() === 'true'`)
}

func checkCreateAlert(p *tab, s *strandline) {
	p.open(s.base + "/graph?g0.expr=queue")
	p.awaitText(".legend", "pod")
	p.click(".tools button", "Create alert")
	p.await("the threshold field", `document.activeElement.name === 'threshold'`)
	p.fill("100")
	p.awaitText(".backtest", "Would have fired once in the last 7 days, for 1 series", "pod=a", "for 5m")
	p.click(".rule-form label", "Alert name")
	p.fill("Spike")
	p.awaitText(".rule-form pre", "alert: 'Spike'", "expr: 'queue > 100'", "for: 5m")
	file := filepath.Join(p.t.TempDir(), "rules.yml")
	require.NoError(p.t, os.WriteFile(file, []byte(p.read(`document.querySelector('.rule-form pre').textContent`)), 0o600))
	out, err := run(p.t, "check", "rules", file)
	require.NoError(p.t, err, out)

	p.press("Enter", 13, "\r")
	p.awaitText(".rule-form", "Saved Spike")
	stored, err := get(p.t.Context(), s.base+"/config/v1/rules/alerts/Spike")
	require.NoError(p.t, err)
	require.Contains(p.t, stored, "expr: queue > 100")
	p.click(".rule-form a", "View rule")
	p.awaitText(".rows", "Spike")
	p.click(".row.rule", "Spike")
	p.awaitText(".details", "Pause")
	p.click(".details button", "Edit")
	p.awaitText(".backtest", "Would have fired once")
	p.read(`(t => (t.focus(), t.select(), ''))(document.querySelector('.rule-form textarea'))`)
	p.fill("queue > 1000")
	p.click(".rule-form button", "Save rule")
	p.await("the changed rule", `!document.querySelector('.rule-form') && /1000/.test(document.querySelector('.row.rule').innerText)`)
	p.click(".details button", "Edit")
	p.awaitText(".rule-form", "Load version")
	p.click(".rule-form button", "Load version")
	p.await("the earlier version", `document.querySelector('.rule-form textarea').value === 'queue > 100'`)
	p.click(".rule-form button", "Cancel")
	p.click(".details button", "Pause")
	p.awaitText(".note.paused", "Spike")
	p.click(".note.paused button", "Delete rule")
	p.await("no paused rule", `document.querySelector('.note.paused') === null`)
	stored, err = get(p.t.Context(), s.base+"/config/v1/rules")
	require.NoError(p.t, err)
	require.NotContains(p.t, stored, "Spike")
}

func checkCardinality(p *tab, s *strandline) {
	const first = ".growth tbody tr"
	p.open(s.base + "/browse?show=size&range=1h")
	p.awaitText(first, "logins", "+40 (from 2)")
	p.awaitText(".series-count .legend", "logins", "42")
	p.fill("disk")
	p.awaitText(first, "disk_info", "no change")
	require.Equal(p.t, "1", p.read(`document.querySelectorAll('`+first+`').length`))
	p.open(s.base + "/browse?show=size&range=1h")
	p.awaitText(".series-count .legend", "logins")
	p.click(".growth a", "logins")
	p.awaitText(first, "user_id", "+40 (new)")
	p.click(".growth a", "service")
	p.awaitText(first, "cart", "+40 (from 1)")
	p.awaitText(".series-count .legend", "cart")
	p.click(".growth a", "cart")
	p.awaitText(".breadcrumbs", `service="cart"`)
	p.awaitText(first, "user_id")
}
