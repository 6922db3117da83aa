package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

// shapes are queries over one workload.
type shapes struct {
	name  string
	fleet workload.FleetOptions
	span  time.Duration // of a range query; it ends with the data
	step  time.Duration
	steps map[string]time.Duration // for queries with another step
	exprs []string
	// flushed restarts the servers and waits for compaction, so that queries read blocks.
	flushed bool
}

const oneHost = `instance="host-00001.example.net:9100"`

// dashboards are the queries of panels and alerts over recent data.
var dashboards = shapes{
	name: "Dashboards and alerts", span: 30 * time.Minute, step: 15 * time.Second,
	exprs: []string{
		`sum(rate(http_requests_total[5m]))`,
		`sum by (code) (rate(http_requests_total[5m]))`,
		`sum by (instance) (rate(node_cpu_seconds_total{mode!="idle"}[5m]))`,
		`1 - avg by (instance) (rate(node_cpu_seconds_total{mode="idle"}[5m]))`,
		`avg by (mode) (rate(node_cpu_seconds_total[1m]))`,
		`histogram_quantile(0.99, sum by (le) (rate(http_request_duration_seconds_bucket[5m])))`,
		`histogram_quantile(0.9, sum by (le, handler) (rate(http_request_duration_seconds_bucket[5m])))`,
		`sum(rate(http_requests_total{code="500"}[5m])) / sum(rate(http_requests_total[5m]))`,
		`node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes`,
		`topk(5, node_load1)`,
		`max by (device) (rate(node_network_receive_bytes_total[5m]))`,
		`sum by (instance) (irate(node_network_transmit_bytes_total[5m])) * 8`,
		`node_filesystem_avail_bytes{mountpoint="/"} / node_filesystem_size_bytes{mountpoint="/"} < 0.5`,
		`count(queue_depth > 10)`,
		`max_over_time(node_thermal_celsius[10m])`,
		`avg_over_time(cache_hit_ratio[5m])`,
		`sum by (job) (increase(jobs_done_total[10m]))`,
		`count({__name__=~"node_.+"})`,
		// The panels of a dashboard for one host select 1 to 100 series.
		`node_load1{` + oneHost + `}`,
		`1 - node_memory_MemAvailable_bytes{` + oneHost + `} / node_memory_MemTotal_bytes{` + oneHost + `}`,
		`rate(node_network_receive_bytes_total{` + oneHost + `}[5m])`,
		`sum by (code) (rate(http_requests_total{` + oneHost + `}[5m]))`,
		`sum by (mode) (rate(node_cpu_seconds_total{` + oneHost + `}[5m]))`,
		`histogram_quantile(0.99, sum by (le) (rate(http_request_duration_seconds_bucket{` + oneHost + `}[5m])))`,
	},
}

// hourlyMax reads every sample exactly once, so sliding windows save no work.
const hourlyMax = `max by (region) (max_over_time(node_thermal_celsius[1h]))`

// longWindows have windows of an hour to a day.
var longWindows = shapes{
	name: "Windows of an hour to a day", span: 18 * time.Hour, step: 10 * time.Minute, flushed: true,
	fleet: workload.FleetOptions{Series: 1500, Scrapes: 11_520, Interval: 15 * time.Second},
	steps: map[string]time.Duration{hourlyMax: time.Hour},
	exprs: []string{
		hourlyMax,
		`sum(rate(http_requests_total{code="500"}[6h])) / sum(rate(http_requests_total[6h]))`,
		`sum by (code) (increase(http_requests_total[1d]))`,
		`rate(http_requests_total[1h])`,
		`avg_over_time(node_load1[1d])`,
		`max_over_time(node_thermal_celsius[6h])`,
		`min_over_time(node_filesystem_avail_bytes[1d])`,
		`quantile_over_time(0.9, node_load5[1h])`,
		`quantile_over_time(0.99, queue_depth[6h])`,
		`sum_over_time(queue_depth[1h])`,
		`stddev_over_time(node_load1[6h])`,
		`changes(node_thermal_celsius[1h])`,
		`count_over_time(node_load15[1d])`,
		`predict_linear(node_filesystem_avail_bytes{mountpoint="/"}[6h], 86400)`,
		`avg_over_time(node_load1{` + oneHost + `}[1h])`,
		`increase(node_network_receive_bytes_total{` + oneHost + `}[1d])`,
	},
}

type queryOptions struct {
	serverFlags
	quick bool
	work  string
	runs  int

	summary querySummary
}

// queryBench measures the cost of queries on servers that hold the same data.
func queryBench(ctx context.Context, out *report, args []string) (err error) {
	var o queryOptions
	fs := out.flags()
	o.register(fs, "strandline,victoria-metrics,prometheus")
	fs.BoolVar(&o.quick, "quick", false, "use 10,000 series instead of 100,000, and 12 hours of data instead of 2 days")
	fs.StringVar(&o.work, "work", os.TempDir(), "directory for request bodies and server data")
	baseline := fs.String("baseline", "", "path of an earlier Strandline binary to run as the last server")
	fs.IntVar(&o.runs, "runs", 5, "number of times to run each query")
	sets := fs.String("sets", "dashboards,requests,windows,unselected", "comma-separated list of query sets: dashboards, requests, windows or unselected")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if o.runs < 1 {
		return fmt.Errorf("--runs must be positive, got %d", o.runs)
	}
	selected := map[string]bool{}
	for name := range strings.SplitSeq(*sets, ",") {
		if !slices.Contains([]string{"dashboards", "requests", "windows", "unselected"}, name) {
			return fmt.Errorf("unknown query set %q: use dashboards, requests, windows or unselected", name)
		}
		selected[name] = true
	}

	specs, err := o.specs("-search.maxSeries=1000000") // By default, it rejects a lookup that matches more than 30,000 series.
	if err != nil {
		return err
	}
	if specs, err = o.withBaseline(specs, *baseline); err != nil {
		return err
	}
	out.begin("Queries")
	out.printf("\nAll servers hold the same data, and result caches are disabled. After a warm-up, each range query runs at least %d times,\n"+
		"or once on Prometheus. The latency is the median and the CPU time is the mean, both in milliseconds. Relative figures are\n"+
		"geometric means. The servers flush and compact their data before the queries with windows of an hour to a day.\n", o.runs)

	if selected["dashboards"] || selected["requests"] {
		if err := o.recent(ctx, out, specs, selected["dashboards"], selected["requests"]); err != nil {
			return fmt.Errorf("recent data: %w", err)
		}
	}
	if selected["windows"] {
		err := o.measure(ctx, longWindows, specs, func(servers []*peers.Process, info workload.Info) error {
			if err := o.table(ctx, out, servers, longWindows, info); err != nil {
				return err
			}
			return o.requestTable(ctx, out, servers, info, true)
		})
		if err != nil {
			return fmt.Errorf("windows: %w", err)
		}
	}
	if selected["unselected"] {
		if err := o.unselected(ctx, out, specs[:1]); err != nil {
			return fmt.Errorf("unselected: %w", err)
		}
	}

	return o.summary.report(out, specs[0].Name)
}

// recent measures the queries of dashboards, the other requests, or both. They use the same data.
func (o *queryOptions) recent(ctx context.Context, out *report, specs []peers.Spec, queries, requests bool) error {
	return o.measure(ctx, dashboards, specs, func(servers []*peers.Process, info workload.Info) error {
		if queries {
			if err := o.table(ctx, out, servers, dashboards, info); err != nil {
				return err
			}
		}
		if requests {
			return o.requestTable(ctx, out, servers, info, false)
		}
		return nil
	})
}

// unselected measures how much a query is slowed down by series that it does not select. It queries
// 20 hosts, first on a server that holds only those hosts and then on one that holds 180 more.
func (o *queryOptions) unselected(ctx context.Context, out *report, specs []peers.Spec) error {
	s := dashboards
	s.exprs = []string{`sum by (code) (rate(http_requests_total{instance=~"host-000[01].*"}[5m]))`, `node_load1{instance=~"host-000[01].*"}`}
	took := make([][]cost, len(s.exprs))
	for _, s.fleet.Series = range []int{10_000, 100_000} {
		if err := o.measure(ctx, s, specs, func(servers []*peers.Process, info workload.Info) error {
			for i, expr := range s.exprs {
				c, err := o.run(ctx, servers[0], expr, s, info)
				if err != nil {
					return err
				}
				took[i] = append(took[i], c)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	out.printf("\n## Effect of unselected series on %s\n", specs[0].Name)
	out.table("Query", "Latency with 10,000 series", "Latency with 100,000 series", "Ratio")
	for i, expr := range s.exprs {
		few, many := took[i][0].wall, took[i][1].wall
		out.printf("| `%s` | %.1f | %.1f | %.2f |\n", expr, few.Seconds()*1000, many.Seconds()*1000, ratio(many, few))
	}
	return nil
}

func (o *queryOptions) measure(ctx context.Context, s shapes, specs []peers.Spec, query func([]*peers.Process, workload.Info) error) (err error) {
	if o.quick && s.fleet.Series == 0 {
		s.fleet.Series = 10_000
	} else if o.quick {
		s.fleet.Scrapes /= 4
		s.span /= 4
	}
	dir, err := os.MkdirTemp(o.work, "strandline-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	s.fleet.Seed = 1
	s.fleet.Lanes = lanes
	s.fleet.End = time.Now().Add(-time.Minute).Truncate(15 * time.Second)
	path := filepath.Join(dir, "bodies")
	info, err := workload.Fleet(path, s.fleet)
	if err != nil {
		return err
	}
	data := history{dir: dir}
	if err := data.serve(ctx, specs, func(servers []*peers.Process) error {
		for _, p := range servers {
			if _, err := sendFile(ctx, p, path); err != nil {
				return fmt.Errorf("%s: %w", p.Name, err)
			}
		}

		var settled errgroup.Group
		for _, p := range servers {
			settled.Go(func() error { return p.Settle(ctx, 90*time.Second) })
		}
		if err := settled.Wait(); err != nil {
			return err
		}

		if s.flushed {
			return nil
		}
		return query(servers, info)
	}); err != nil || !s.flushed {
		return err
	}
	return data.serve(ctx, specs, func(servers []*peers.Process) error {
		if err := compact(ctx, servers); err != nil {
			return err
		}
		return query(servers, info)
	})
}

// cost is what one query took.
type cost struct {
	wall, cpu time.Duration
	memory    int64 // how much more the server held meanwhile
}

// comparison accumulates the costs of the first server relative to another one.
type comparison struct {
	logWall, logCPU float64 // sums of logarithms, for the geometric means
	worstWall       float64
	queries         int
}

func (c *comparison) add(first, other cost) {
	wall := ratio(first.wall, other.wall)
	c.logWall += math.Log(wall)
	c.logCPU += math.Log(ratio(first.cpu, other.cpu))
	c.worstWall = max(c.worstWall, wall)
	c.queries++
}

// cells returns the table cells for the mean latency, the mean CPU time and the worst latency.
func (c comparison) cells() string {
	n := float64(c.queries)
	return fmt.Sprintf("%.2f | %.2f | %.2f", math.Exp(c.logWall/n), math.Exp(c.logCPU/n), c.worstWall)
}

// reportComparisons reports the costs of the first server relative to each of the others.
func reportComparisons(out *report, servers []*peers.Process, comparisons []comparison) {
	if len(servers) > 1 {
		out.table(servers[0].Name+" relative to", "Latency", "CPU time", "Worst latency")
	}
	for i, c := range comparisons[1:] {
		out.printf("| %s | %s |\n", servers[i+1].Name, c.cells())
	}
}

// table runs each query on each server in turn, and reports the costs and their ratios.
func (o *queryOptions) table(ctx context.Context, out *report, servers []*peers.Process, s shapes, info workload.Info) error {
	out.printf("\n## %s\n\n- Workload: %d series, %d samples, %d queries\n", s.name, info.Series, info.Samples, len(s.exprs))
	columns := []string{"Query"}
	for _, p := range servers {
		columns = append(columns, p.Name+" latency", "CPU time")
	}
	out.table(columns...)
	comparisons, memory := make([]comparison, len(servers)), make([]int64, len(servers))
	for _, expr := range s.exprs {
		out.printf("| `%s`", expr)
		if step, ok := s.steps[expr]; ok {
			out.printf(", step %v", model.Duration(step))
		}
		out.printf(" |")
		costs := make([]cost, len(servers))
		for i, p := range servers {
			var err error
			if costs[i], err = o.run(ctx, p, expr, s, info); err != nil {
				return err
			}
			comparisons[i].add(costs[0], costs[i])
			memory[i] = max(memory[i], costs[i].memory)
			out.printf(" %.2f | %.2f |", costs[i].wall.Seconds()*1000, costs[i].cpu.Seconds()*1000)
			if i > 0 {
				o.summary.add(kindRangeQuery, "`"+expr+"`", p.Name, ratio(costs[0].wall, costs[i].wall), ratio(costs[0].cpu, costs[i].cpu))
			}
		}
		out.printf("\n")

		r := &apiRequest{name: "`" + expr + "`", paths: []string{s.path(expr, info)}}
		if err := o.summary.checkResponse(ctx, http.DefaultClient, servers, r); err != nil {
			return fmt.Errorf("%s: %w", expr, err)
		}
	}
	reportComparisons(out, servers, comparisons)
	out.table("Server", "Maximum memory used by one query (MiB)")
	for i, p := range servers {
		out.printf("| %s | %.0f |\n", p.Name, mib(memory[i]))
	}
	return nil
}

// ratio is one of two costs to the other; what is too short for the clock counts as a tenth of its
// tick.
func ratio(a, b time.Duration) float64 {
	const least = time.Millisecond / 10
	return float64(max(a, least)) / float64(max(b, least))
}

// path returns the request for a range query that ends with the data.
func (s shapes) path(expr string, info workload.Info) string {
	return request{expr: expr, end: time.UnixMilli(info.End), span: s.span, step: cmp.Or(s.steps[expr], s.step)}.path()
}

// run measures a range query that ends with the data.
func (o *queryOptions) run(ctx context.Context, p *peers.Process, expr string, s shapes, info workload.Info) (cost, error) {
	runs := o.runs
	if strings.HasPrefix(p.Name, prometheusName) {
		runs = 1 // Otherwise its queries would take most of the benchmark's time.
	}

	c, err := measureRequest(ctx, p, s.path(expr, info), runs)
	if err != nil {
		return cost{}, fmt.Errorf("%s: %w", expr, err)
	}
	return c, nil
}

// measureRequest returns the median latency and the mean CPU time of a request, after one warm-up run.
// It repeats a fast request for at least 100 ms, because a few runs of it would mostly measure noise.
func measureRequest(ctx context.Context, p *peers.Process, path string, runs int) (cost, error) {
	u := p.Base + path + p.Query
	held := p.ForgetPeak()
	if _, err := get(ctx, u); err != nil {
		return cost{}, fmt.Errorf("%s: %w", p.Name, err)
	}
	before, _ := p.CPU()
	var walls []time.Duration
	for begin := time.Now(); len(walls) < runs || time.Since(begin) < 100*time.Millisecond; {
		took, err := get(ctx, u)
		if err != nil {
			return cost{}, fmt.Errorf("%s: %w", p.Name, err)
		}
		walls = append(walls, took)
	}
	after, _ := p.CPU()
	slices.Sort(walls)
	return cost{walls[len(walls)/2], (after - before) / time.Duration(len(walls)), p.PeakAnon() - held}, nil
}
