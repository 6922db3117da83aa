package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/stretchr/testify/require"
)

// drill watches servers with their own alerts while the fault of one is made. Both who can evaluate
// them do: the servers themselves, and a Prometheus that scrapes them.
type drill struct {
	alert           string
	rules           string   // file
	inside, outside string   // URLs of a server and of Prometheus; "": it is not asked
	excused         []string // alerts that may fire or not
}

// settled is for how long alerts must be as wanted: some scrapes and evaluations.
const settled = 3 * time.Second

func newDrill(t *testing.T, alert string) *drill {
	t.Helper()
	d := &drill{alert: alert, rules: filepath.Join(t.TempDir(), "alerts.yaml"),
		excused: []string{"DiskFillsUp"}} // other programs write to the same disk
	if alert != "RuleEvaluationsMissed" { // the shortened intervals cause it
		d.excused = append(d.excused, "RuleEvaluationsMissed")
	}
	write(t, d.rules, hastened(strand(t, "self-alerts")))
	return d
}

// hastened makes the minutes of a rule file's waits and ranges seconds, from 3 to 20. Thresholds stay.
func hastened(rules string) string {
	waits := regexp.MustCompile(`(for: |\[)(\d+[smh])`)
	rules = regexp.MustCompile(`interval: \d+s`).ReplaceAllString(rules, "interval: 1s")
	return waits.ReplaceAllStringFunc(rules, func(text string) string {
		m := waits.FindStringSubmatch(text)
		d, _ := model.ParseDuration(m[2]) // the pattern is that of one
		return m[1] + min(max(time.Duration(d)/60, 3*time.Second), 20*time.Second).String()
	})
}

// replaceInRules edits the alerts. The servers must not have started yet.
func (d *drill) replaceInRules(t *testing.T, from, to string) {
	t.Helper()
	rules, err := os.ReadFile(d.rules)
	require.NoError(t, err)
	require.Contains(t, string(rules), from)
	write(t, d.rules, strings.ReplaceAll(string(rules), from, to))
}

// flags are those of a server that watches itself, and more.
func (d *drill) flags(more ...string) []string {
	return append([]string{"--rule-files", d.rules, "--self-scrape-interval=500ms", "--query-lookback-delta=8s",
		"--shards=2", "--flush-interval=2h", "--head-bytes=256MiB"}, more...)
}

// watch has Prometheus scrape servers, and wants no alert. The first server is the one that is asked.
func (d *drill) watch(t *testing.T, servers ...*strandline) {
	t.Helper()
	var targets []string
	for _, s := range servers {
		targets = append(targets, quote(s.addr()))
	}
	dir, addr := t.TempDir(), freeAddr(t)
	config := filepath.Join(dir, "prometheus.yml")
	write(t, config, fmt.Sprintf("global: {scrape_interval: 1s}\nrule_files: [%q]\n"+
		"scrape_configs: [{job_name: strandline, static_configs: [{targets: [%s]}]}]\n", d.rules, strings.Join(targets, ",")))
	start(t, needPrometheus(t), "--config.file="+config, "--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+addr)
	d.inside, d.outside = servers[0].base, "http://"+addr
	d.sees(t, fmt.Sprint("sum(up) == ", len(servers)))
	d.silent(t)
}

// single starts a server and watches it.
func (d *drill) single(t *testing.T, dir string, args ...string) *strandline {
	t.Helper()
	s := serve(t, dir, d.flags(args...)...)
	d.watch(t, s)
	return s
}

// cluster starts three and watches them.
func (d *drill) cluster(t *testing.T, args ...string) (*trio, *mesh) {
	t.Helper()
	c, m := behindProxies(t, 0, d.flags(args...)...)
	d.watch(t, c.nodes[:]...)
	return c, m
}

func (d *drill) watchers() []string {
	return slices.DeleteFunc([]string{d.inside, d.outside}, func(base string) bool { return base == "" })
}

// sees waits until an expression gives something.
func (d *drill) sees(t *testing.T, expr string) {
	t.Helper()
	for _, base := range d.watchers() {
		await(t, expr, func() error {
			got, err := instant(t.Context(), base, expr, time.Now().UnixMilli())
			if err == nil && len(got) == 0 {
				err = fmt.Errorf("nothing at %s", base)
			}
			return err
		})
	}
}

// silent waits until no alert fires or is about to.
func (d *drill) silent(t *testing.T) {
	t.Helper()
	d.await(t, nil, d.excused)
}

// fires waits until the alert fires, and no other does or is about to but those that the fault
// brings with it.
func (d *drill) fires(t *testing.T, with ...string) {
	t.Helper()
	d.await(t, []string{d.alert + " firing"}, append(with, d.excused...))
}

func (d *drill) await(t *testing.T, want, excused []string) {
	t.Helper()
	var told []string
	wrong, last := time.Now(), fmt.Errorf("not for %v yet", settled)
	await(t, fmt.Sprintf("alerts %q", want), func() error {
		told = nil
		for _, base := range d.watchers() {
			states, summaries, err := activeAlerts(t.Context(), base, excused)
			if err != nil || !slices.Equal(states, want) {
				wrong, last = time.Now(), fmt.Errorf("%s (Prometheus: %v) has %q %q, error %v", base, base == d.outside, states, summaries, err)
			}
			told = append(told, summaries...)
		}
		if time.Since(wrong) < settled {
			return last
		}
		return nil
	})
	for _, summary := range told {
		t.Log(summary)
		if strings.Contains(" "+summary, "  ") || strings.Contains(summary, "<error") {
			t.Errorf("something is missing in %q", summary)
		}
	}
}

// activeAlerts returns the alerts about servers that a watcher has, as "NodeDown pending".
func activeAlerts(ctx context.Context, base string, excused []string) (states, summaries []string, err error) {
	var got struct {
		Alerts []struct {
			State               string
			Labels, Annotations map[string]string
		}
	}
	err = getJSON(ctx, base+"/api/v1/alerts", &got)
	for _, a := range got.Alerts {
		if name, own := strings.CutPrefix(a.Labels["alertname"], "Strandline"); own && !slices.Contains(excused, name) {
			states, summaries = append(states, name+" "+a.State), append(summaries, a.Annotations["summary"])
		}
	}
	slices.Sort(states)
	return slices.Compact(states), summaries, err
}

// repeat does something ten times a second, until the result is called or the test ends.
func repeat(t *testing.T, do func(ctx context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var doing sync.WaitGroup
	doing.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			do(ctx)
		}
	})
	t.Cleanup(doing.Wait)
	return func() { cancel(); doing.Wait() }
}
