package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
)

const (
	lateSenders      = 50
	lateJobs         = 20
	lateGroups       = 100
	lateScrapeEvery  = 15 * time.Second
	lateSenderLag    = 5 * time.Minute
	lateRepairMargin = 3 * time.Minute // after which the results of delivered samples must be complete
)

// lateGroupRules is one group. GROUP is its number, and JOB the job that it reads from all senders. The last recording rule
// reads another group.
const lateGroupRules = `- name: group-GROUP
  interval: 30s
  labels: {set: "GROUP"}
  rules:
  - {record: 'job:up:count', expr: 'count by (job) (up{job="JOB"})'}
  - {record: 'job:up:avg', expr: 'avg by (job) (up{job="JOB"})'}
  - {record: 'cluster:requests:rate5m', expr: 'sum by (cluster) (rate(requests_total{job="JOB"}[5m]))'}
  - {record: 'job:requests:rate5m', expr: 'sum(cluster:requests:rate5m{set="GROUP"})'}
  - {record: 'code:requests:rate1m', expr: 'sum by (code) (rate(requests_total{job="JOB"}[1m]))'}
  - {record: 'job:errors:rate5m', expr: 'sum(rate(requests_total{job="JOB",code="500"}[5m])) or vector(0)'}
  - {record: 'job:errors:ratio5m', expr: 'job:errors:rate5m{set="GROUP"} / job:requests:rate5m{set="GROUP"}'}
  - {record: 'job:errors:ratio1h', expr: 'sum(rate(requests_total{job="JOB",code="500"}[1h])) / sum(rate(requests_total{job="JOB"}[1h]))'}
  - {record: 'le:latency:rate5m', expr: 'sum by (le) (rate(latency_bucket{job="JOB"}[5m]))'}
  - {record: 'job:latency:p99', expr: 'histogram_quantile(0.99, le:latency:rate5m{set="GROUP"})'}
  - {record: 'cluster:cpu:rate5m', expr: 'sum by (cluster) (rate(cpu_seconds_total{job="JOB"}[5m]))'}
  - {record: 'job:memory:max', expr: 'max(max_over_time(memory_bytes{job="JOB"}[5m]))'}
  - {record: 'job:memory:sum', expr: 'sum(memory_bytes{job="JOB"})'}
  - {record: 'job:requests:share', expr: 'job:requests:rate5m{set="GROUP"} / on () group_left job:requests:rate5m{set="0"}'}
  - {alert: Down, expr: 'up{job="JOB"} == 0', for: 5m}
  - {alert: Absent, expr: 'absent(up{job="JOB"})', for: 5m}
  - {alert: Errors, expr: 'job:errors:ratio5m{set="GROUP"} > 0.9', for: 5m}
  - {alert: Slow, expr: 'job:latency:p99{set="GROUP"} > 100', for: 5m}
  - {alert: Busy, expr: 'rate(cpu_seconds_total{job="JOB"}[5m]) > 1000', for: 5m}
  - {alert: Large, expr: 'memory_bytes{job="JOB"} > 1e12', for: 5m}
`

// lateServer is a server whose first sender has a constant lag.
type lateServer struct {
	*peers.Process
	lag time.Duration
	cpu time.Duration
}

// lateSenderBench compares the CPU time of two servers that run concurrently, one of which has a sender that is always late.
func lateSenderBench(ctx context.Context, out *report, args []string) (err error) {
	fs := out.flags()
	program := fs.String("strandline", "bin/strandline", "path of the Strandline binary")
	duration := fs.Duration("duration", 10*time.Minute, "duration of the measurement, after a warm-up of five minutes")
	profiles := fs.String("profiles", "", "existing directory for CPU profiles of the server with the late sender")
	if err := fs.Parse(args); err != nil {
		return err
	}
	binary, err := peers.Find(*program)
	if err != nil {
		return err
	}

	dir, err := os.MkdirTemp("", "strandline-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	ruleFile := filepath.Join(dir, "rules.yml")
	if err := os.WriteFile(ruleFile, []byte(lateRuleFile()), 0o600); err != nil {
		return err
	}

	prompt := &lateServer{}
	late := &lateServer{lag: lateSenderLag}
	servers := []*lateServer{prompt, late}
	for i, s := range servers {
		spec := peers.Strandline(binary, "--rule-files", ruleFile)
		if s == late {
			spec.ProfileDir = *profiles
		}
		if s.Process, err = peers.Start(ctx, spec, filepath.Join(dir, strconv.Itoa(i))); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, s.Kill()) }()
	}

	if err := feedLateServers(ctx, servers, lateSenderLag); err != nil {
		return err
	}
	if err := feedLateServers(ctx, servers, *duration); err != nil {
		return err
	}
	if err := late.checkRepaired(ctx); err != nil {
		return err
	}

	out.begin("Rules with a sender that is always late")
	out.printf(`- Workload: %d senders with %d series each, every %s; 1,400 recording and 600 alerting rules in %d groups, every 30s

Two servers run concurrently. On the second, one sender is always %.0f minutes late. Every rule depends on all senders, so all
recording rules must be repaired continuously. The CPU time is that of the whole process during %.0f minutes, after a warm-up.
The run fails unless the results are complete %.0f minutes after their samples have arrived.
`, lateSenders, len(lateScrape(0, time.Now())), lateScrapeEvery, lateGroups, lateSenderLag.Minutes(), duration.Minutes(), lateRepairMargin.Minutes())
	out.table("Measurement", "Result")
	out.result("CPU time without a late sender", "%.1f s", prompt.cpu.Seconds())
	out.result("CPU time with a late sender", "%.1f s", late.cpu.Seconds())
	out.result("Ratio", "%.2f", late.cpu.Seconds()/prompt.cpu.Seconds())
	return nil
}

func lateRuleFile() string {
	var text strings.Builder
	text.WriteString("groups:\n")
	for g := range lateGroups {
		text.WriteString(strings.NewReplacer("GROUP", strconv.Itoa(g), "JOB", fmt.Sprint("job-", g%lateJobs)).Replace(lateGroupRules))
	}
	return text.String()
}

// feedLateServers lets the senders take turns for some time, and sets the CPU time that each server has used meanwhile.
func feedLateServers(ctx context.Context, servers []*lateServer, duration time.Duration) (err error) {
	for _, s := range servers {
		if s.cpu, err = s.CPU(); err != nil {
			return err
		}
	}

	const step = lateScrapeEvery / lateSenders
	start := time.Now().Truncate(step)
	for at := start.Add(step); at.Sub(start) <= duration; at = at.Add(step) {
		time.Sleep(time.Until(at))
		sender := int(at.UnixNano()/int64(step)) % lateSenders
		for _, s := range servers {
			if err := s.send(ctx, sender, at); err != nil {
				return err
			}
		}
	}

	for _, s := range servers {
		total, err := s.CPU()
		if err != nil {
			return err
		}
		s.cpu = total - s.cpu
	}
	return nil
}

// send writes the scrape that a sender delivers at a time.
func (s *lateServer) send(ctx context.Context, sender int, at time.Time) error {
	if sender == 0 {
		at = at.Add(-s.lag)
	}
	raw, err := (&prompb.WriteRequest{Timeseries: lateScrape(sender, at)}).Marshal()
	if err != nil {
		return err
	}

	status, err := load.Post(ctx, http.DefaultClient, s.Base, snappy.Encode(nil, raw))
	if err == nil && status/100 != 2 {
		return fmt.Errorf("a write was rejected with status %d", status)
	}
	return err
}

// lateScrape returns the samples of all targets of a sender.
func lateScrape(sender int, at time.Time) (list []prompb.TimeSeries) {
	seconds := float64(at.Unix() % 1e8)
	for job := range lateJobs {
		add := func(metric string, v float64, extra ...prompb.Label) {
			ls := []prompb.Label{
				{Name: "__name__", Value: metric},
				{Name: "cluster", Value: fmt.Sprint("cluster-", sender)},
				{Name: "instance", Value: fmt.Sprintf("10.0.%d.%d:8080", sender, job)},
				{Name: "job", Value: fmt.Sprint("job-", job)},
			}
			ls = append(ls, extra...)
			slices.SortFunc(ls, func(a, b prompb.Label) int { return strings.Compare(a.Name, b.Name) })
			list = append(list, prompb.TimeSeries{Labels: ls, Samples: []prompb.Sample{{Timestamp: at.UnixMilli(), Value: v}}})
		}

		add("up", 1)
		add("memory_bytes", 1e8+float64(at.Unix()%997))
		add("cpu_seconds_total", seconds/4)
		for i, code := range []string{"500", "404", "200"} {
			add("requests_total", seconds*float64(1+i*sender), prompb.Label{Name: "code", Value: code})
		}
		for i, bound := range []string{"0.01", "0.1", "1", "+Inf"} {
			add("latency_bucket", seconds*float64(1+i), prompb.Label{Name: "le", Value: bound})
		}
	}
	return list
}

// checkRepaired fails unless all groups have counted the late sender in the last minute that must be repaired.
func (s *lateServer) checkRepaired(ctx context.Context) error {
	expr := fmt.Sprintf("min_over_time(job:up:count[1m] offset %.0fs) == %d", (s.lag + lateRepairMargin).Seconds(), lateSenders)
	var data struct{ Result []any }
	if err := getData(ctx, http.DefaultClient, s.Base+"/api/v1/query?query="+url.QueryEscape(expr), &data); err != nil {
		return err
	}
	if len(data.Result) != lateGroups {
		return fmt.Errorf("only %d of %d groups were repaired in time", len(data.Result), lateGroups)
	}
	return nil
}
