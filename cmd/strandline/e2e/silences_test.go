package e2e

import (
	"errors"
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

// startAlertmanager starts a standalone Alertmanager that sends no notifications, and returns its URL. sections
// are added to its configuration.
func startAlertmanager(t *testing.T, sections ...string) (*child, string) {
	t.Helper()
	program := need(t, "apt-get install prometheus-alertmanager", func() (string, error) { return exec.LookPath("prometheus-alertmanager") })
	dir := t.TempDir()
	addr := freeAddr(t)
	config := filepath.Join(dir, "alertmanager.yml")
	require.NoError(t, os.WriteFile(config, []byte("route: {receiver: none}\nreceivers: [{name: none}]\n"+strings.Join(sections, "\n")), 0o600))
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
//
//tier:browser
func TestPageAlertWorkflows(t *testing.T) {
	t.Parallel()
	manager, managerURL := startAlertmanager(t)
	config, rules := filepath.Join(t.TempDir(), "config.yml"), filepath.Join(t.TempDir(), "rules.yml")
	require.NoError(t, os.WriteFile(config, []byte("external-labels: {region: eu}\n"), 0o600))
	require.NoError(t, os.WriteFile(rules, []byte("groups:\n- name: g\n  interval: 1s\n  rules:\n  - {alert: QueueFull, expr: queue > 10, labels: {severity: page}}\n"), 0o600))
	started := time.Now()
	s := servePage(t, t.TempDir(), "--config", config, "--rule-files", rules, "--alertmanagers", managerURL, "--alert-resend-delay=1s",
		"--max-future=1h", "--rule-interval=1s", "--self-scrape-interval=0s", "--self-alerts=false")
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
	step("edit alert", func() { checkEditAlert(p, s) })
	step("first alert", func() { checkFirstAlert(p, s, managerURL) })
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
	p.clickAndConfirm(".details button", "Expire silence")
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
	p.clickAndConfirm(".silence button", "Expire silence")
	p.awaitText("main", "No active or planned silences")

	// JavaScript has no POSIX classes, so only the server can match this regex.
	res, err := http.Post(managerURL+"/api/v2/silences", "application/json", strings.NewReader(`{"createdBy": "ann", "comment": "regex",
		"matchers": [{"name": "pod", "value": "a|[[:digit:]]", "isRegex": true}, {"name": "severity", "value": "[[:lower:]]+", "isRegex": true}],
		"startsAt": "2020-01-01T00:00:00Z", "endsAt": "2099-01-01T00:00:00Z"}`))
	require.NoError(p.t, err)
	require.NoError(p.t, res.Body.Close())
	awaitAlerts("active=false", 1)
	p.open(s.base + "/alerts")
	p.awaitText(".choice", "silenced 1")
	p.click(".row", "pod=a")
	p.clickAndConfirm(".details button", "Expire silence")
	awaitAlerts("silenced=false", 2)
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
	p.click(".rule-form summary", "YAML")
	p.awaitText(".rule-form pre", "alert: 'Spike'", "expr: 'queue > 100'", "for: 5m")
	file := filepath.Join(p.t.TempDir(), "rules.yml")
	require.NoError(p.t, os.WriteFile(file, []byte(p.read(`document.querySelector('.rule-form pre').textContent`)), 0o600))
	out, err := run(p.t, "check", "rules", file)
	require.NoError(p.t, err, out)

	p.click(".rule-form button", "Save alert")
	p.awaitText(".rule-form", "Saved Spike")
}

// checkEditAlert changes the rule that checkCreateAlert has saved.
func checkEditAlert(p *tab, s *strandline) {
	awaitStored := func(want string) {
		await(p.t, want, func() error {
			text, err := get(p.t.Context(), s.base+"/api/v1/rule_groups")
			if err == nil && !strings.Contains(text, want) {
				err = errors.New(text)
			}
			return err
		})
	}
	const original = `"rules":[{"alert":"Spike","expr":"queue \u003e 100","for":"5m","labels":{"severity":"warning"}}]`
	awaitStored(original)
	p.click(".rule-form a", "View rule")
	p.click(".row.rule", "Spike")
	p.click(".details button", "Edit")
	p.awaitText(".backtest", "Would have fired once")
	p.await("the query editor", ruleEditorFocused)
	p.ctrlKey("a")
	p.fill("queue > 1000")
	p.awaitText(".backtest", "Would not have fired")
	p.click(`[aria-label="Annotation name"]`, "")
	p.fill("runbook")
	p.click(`[aria-label="Annotation value"]`, "")
	p.fill("restart it")
	p.click(".rule-form button", "Save rule")
	awaitStored(`1000","for":"5m","labels":{"severity":"warning"},"annotations":{"runbook":"restart it"}}`)
	p.await("the changed rule", `!document.querySelector('.rule-form') && /1000/.test(document.querySelector('.row.rule').innerText)`)

	p.click(".details button", "Edit")
	p.awaitText(".rule-form", "Start from")
	p.read(`document.querySelector('[name=version]').focus(), ''`)
	p.press("ArrowDown", 40, "")
	p.awaitText(".backtest", "Would have fired once")
	p.clickAndConfirm(".rule-form button", "Replace the group")
	awaitStored(original)
	p.await("the restored rule", `!document.querySelector('.rule-form') && !/1000/.test(document.querySelector('.row.rule').innerText)`)

	p.click(".details button", "Pause")
	awaitStored(`"paused":true`)
	p.click(".stopped button", "Delete rule")
	awaitStored(`"groups":[]`)
	p.click(".undo button", "Undo")
	p.click(".stopped button", "Resume")
	awaitStored(original)
	p.click(".details button", "Delete rule")
	awaitStored(`"groups":[]`)
	p.open(s.base + "/alerts?show=rules")
	p.click(".deleted summary", "Deleted groups (1)")
	p.click(".deleted button", "Restore")
	awaitStored(original)
	p.awaitText(".rows", "Spike")
}

// checkFirstAlert creates an alert from the start page with at most ten actions, and requires that Alertmanager receives it.
func checkFirstAlert(p *tab, s *strandline, managerURL string) {
	p.open(s.base + "/")
	p.click(".query-box", "") // 1
	p.await("the query editor", `document.activeElement.matches('.cm-content, textarea')`)
	p.enter("queue") // 2
	p.awaitText(".legend", "pod")
	p.click(".tools button", "Create alert") // 3
	p.await("the threshold field", `document.activeElement.name === 'threshold'`)
	p.fill("25")                                  // 4
	p.click(".rule-form label", "Pending period") // 5
	p.ctrlKey("a")
	p.fill("0s")                              // 6
	p.click(".rule-form label", "Alert name") // 7
	p.fill("Busy")                            // 8
	p.press("Enter", 13, "\r")                // 9
	p.awaitText(".rule-form", "Saved Busy")
	await(p.t, "the alert in Alertmanager", func() error {
		text, err := get(p.t.Context(), managerURL+"/api/v2/alerts?filter=alertname=Busy")
		if err == nil && !strings.Contains(text, `"labels":{"alertname":"Busy","pod":"b","region":"eu","severity":"warning"}`) {
			err = errors.New(text)
		}
		return err
	})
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
