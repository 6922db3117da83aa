package e2e

import (
	"fmt"
	"math"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	promvalue "github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

// recordingRuleFlags returns the flags for a rule without results. A test imitates the rule by writing the metric "recorded".
func recordingRuleFlags(t *testing.T) []string {
	file := filepath.Join(t.TempDir(), "rules.yml")
	write(t, file, "groups: [{name: test, rules: [{record: recorded, expr: none}]}]\n")
	return []string{"--rule-files", file}
}

// resultsAt returns 100 series that have a value at some times.
func resultsAt(metric string, v float64, times ...time.Time) (list []prompb.TimeSeries) {
	for i := range 100 {
		s := prompb.TimeSeries{Labels: []prompb.Label{{Name: "__name__", Value: metric}, {Name: "i", Value: strconv.Itoa(i)}}}
		for _, at := range times {
			s.Samples = append(s.Samples, prompb.Sample{Timestamp: at.UnixMilli(), Value: v})
		}
		list = append(list, s)
	}
	return list
}

func writeResults(t *testing.T, s *strandline, lists ...[]prompb.TimeSeries) {
	t.Helper()
	status, text := sendV1(t, s.base, &prompb.WriteRequest{Timeseries: slices.Concat(lists...)})
	require.Equal(t, http.StatusNoContent, status, text)
}

// TestPrometheusRejectsCorrections imitates repairs of three hours, before and after a restart of the sender.
//
//tier:peers
func TestPrometheusRejectsCorrections(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ window, flag string }{
		"default":  {window: "0s"},
		"window":   {window: "30m"},
		"only 1.0": {window: "0s", flag: "--web.remote-write-receiver.accepted-protobuf-messages=prometheus.WriteRequest"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			addr := freeAddr(t)
			base := "http://" + addr
			config := filepath.Join(t.TempDir(), "receiver.yml")
			write(t, config, fmt.Sprintf("storage: {tsdb: {out_of_order_time_window: %s}}\n", c.window))
			args := append(strings.Fields(c.flag), "--config.file="+config, "--storage.tsdb.path="+t.TempDir(), "--web.listen-address="+addr,
				"--web.enable-remote-write-receiver")
			awaitReady(t, start(t, needPrometheus(t), args...), base+"/-/ready")
			file := filepath.Join(t.TempDir(), "sender.yml")
			write(t, file, fmt.Sprintf("remote_write: [{name: test, url: %q, queue_config: {batch_send_deadline: 100ms}}]\n", base+"/api/v1/write"))
			flags := append(recordingRuleFlags(t), "--config.file", file, "--remote-write")
			dir := t.TempDir()
			const rejected = `strandline_remote_write_rejected_samples_total{destination="test"}`
			awaitCounted := func(s *strandline, name string) {
				require.Eventually(t, func() bool { return metric(t, s, name) != "0" }, time.Minute, 20*time.Millisecond, name)
			}

			var s *strandline
			var repaired []time.Time
			for round := range 4 {
				if round == 2 {
					s.terminate(t)
				}
				if round%2 == 0 {
					s = serve(t, dir, flags...)
					marker := fmt.Sprint("marker", round) // Its delivery shows that all shards have a worker.
					writeResults(t, s, resultsAt(marker, 1, time.Now()))
					awaitValue(t, base, "count("+marker+")", "100")
				}
				current := time.Now().Add(-time.Minute)
				v := float64(round)
				writeResults(t, s, resultsAt("recorded", v, append(repaired, current)...), resultsAt("raw", v, time.Now()))
				awaitValue(t, base, fmt.Sprintf(`count({__name__=~"raw|recorded"} == %d)`, round), "200")
				repaired = []time.Time{current.Add(-3 * time.Hour), current.Add(-45 * time.Minute), current.Add(-time.Second), current}
				require.Equal(t, "0", metric(t, s, rejected))
			}
			awaitCounted(s, `strandline_remote_write_discarded_corrections_total{destination="test"}`)
			notifications, err := get(t.Context(), s.base+"/api/v1/notifications")
			require.NoError(t, err)
			require.NotContains(t, notifications, "Remote write")

			writeResults(t, s, resultsAt("raw", 1, repaired[0]))
			awaitCounted(s, rejected)
		})
	}
}

// TestStrandlineReceivesCorrections checks a standby and a destination, first from the tail and then from storage.
func TestStrandlineReceivesCorrections(t *testing.T) {
	t.Parallel()
	token := filepath.Join(t.TempDir(), "token")
	write(t, token, "shared\n")
	primaryAddr := freeAddr(t)
	standbyFlags := []string{"--standby-of", "http://" + primaryAddr, "--standby-token-file", token}
	standbyAddr := freeAddr(t)
	standbyDir := t.TempDir()
	standby := serveAt(t, standbyAddr, standbyDir, standbyFlags...)
	target := newForwardingTarget(t, serve(t, t.TempDir()).base)
	flags := slices.Concat(recordingRuleFlags(t), target.flags, []string{"--standby-at", standby.base, "--standby-token-file", token})
	dir := t.TempDir()
	s := serveAt(t, primaryAddr, dir, flags...)

	now := time.Now()
	ago := func(minutes time.Duration) time.Time { return now.Add(-minutes * time.Minute) }
	histograms := func(sum float64, at time.Time) []prompb.TimeSeries {
		list := resultsAt("recorded", 0)
		for i := range list {
			list[i].Histograms = []prompb.Histogram{{Timestamp: at.UnixMilli(), Sum: sum}}
		}
		return list
	}
	stale := math.Float64frombits(promvalue.StaleNaN)
	repair := func(v float64, missing time.Time) {
		writeResults(t, s, resultsAt("recorded", -v, ago(180), ago(60), ago(2), ago(1)), histograms(-v, ago(4)), histograms(-v, ago(3)))
		writeResults(t, s, resultsAt("recorded", v, ago(180), missing, ago(4), ago(1)), resultsAt("recorded", stale, ago(60)),
			histograms(v, ago(3)), histograms(v, ago(2)))
	}
	awaitCopies := func() {
		samples := func(base string) (result any, err error) {
			err = getJSON(t.Context(), base+"/api/v1/query?query=recorded[4h]", &result)
			return result, err
		}
		want, err := samples(s.base)
		require.NoError(t, err)
		require.Contains(t, fmt.Sprint(want), "recorded")
		for _, base := range []string{standby.base, target.base} {
			await(t, "the corrections at "+base, func() error {
				got, err := samples(base)
				if err == nil && fmt.Sprint(got) != fmt.Sprint(want) {
					return fmt.Errorf("got %.600s, want %.600s", fmt.Sprint(got), fmt.Sprint(want))
				}
				return err
			})
		}
	}
	writeResults(t, s, resultsAt("recorded", 1, ago(180), ago(60), ago(1), now))
	awaitCopies()
	repair(2, ago(100))
	awaitCopies()

	target.down.Store(true)
	standby.terminate(t)
	repair(3, ago(90))
	s.terminate(t)
	s = serveAt(t, primaryAddr, dir, flags...)
	standby = serveAt(t, standbyAddr, standbyDir, standbyFlags...)
	target.down.Store(false)
	awaitCopies()
}
