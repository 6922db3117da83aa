package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

// shapes are queries over one workload.
type shapes struct {
	name  string
	fleet workload.FleetOptions
	span  time.Duration // of a range query; it ends with the data
	step  time.Duration
	exprs []string
}

// dashboards are what panels and alerts ask of a fleet.
var dashboards = shapes{
	name: "dashboards and alerts", span: 15 * time.Minute, step: 15 * time.Second,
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
	},
}

// longWindows ask for hours to a day at each step.
var longWindows = shapes{
	name: "windows of an hour to a day", span: 18 * time.Hour, step: 10 * time.Minute,
	fleet: workload.FleetOptions{Series: 1500, Scrapes: 11_520, Interval: 15 * time.Second},
	exprs: []string{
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
	},
}

type queryOptions struct {
	ingestOptions
	runs int
}

// queryBench measures what queries take on servers that have the same data.
func queryBench(ctx context.Context, args []string) (err error) {
	o := queryOptions{ingestOptions: ingestOptions{seed: 1}}
	fs := flag.NewFlagSet("query", flag.ContinueOnError)
	fs.BoolVar(&o.quick, "quick", false, "10,000 series in place of 100,000, and 12 hours in place of 2 days")
	fs.StringVar(&o.only, "only", "strandline,victoria-metrics,victoria-metrics-current,prometheus", "servers to run")
	fs.StringVar(&o.work, "work", os.TempDir(), "folder for bodies and data")
	fs.StringVar(&o.strandline, "strandline", "bin/strandline", "path of the program")
	fs.StringVar(&o.victoria, "victoria-metrics", "victoria-metrics", "path of the program")
	fs.StringVar(&o.current, "victoria-metrics-current", "", "path of its current release (default .cache/peers/victoria-metrics)")
	fs.StringVar(&o.prom, "prometheus", "", "path of Prometheus 3.16 (default .cache/bin/prometheus, then PATH)")
	fs.StringVar(&o.serveArgs, "serve-args", "", "more arguments for strandline serve, divided by spaces")
	fs.IntVar(&o.runs, "runs", 5, "how often each query is asked")
	if err := fs.Parse(args); err != nil {
		return err
	}
	fmt.Printf("# Queries\n\n`go run ./bench query %s`, %d cores, %s.\n", strings.Join(args, " "), runtime.NumCPU(), time.Now().UTC().Format(time.DateOnly))
	specs, err := o.specs()
	if err != nil {
		return err
	}
	for _, s := range []shapes{dashboards, longWindows} {
		if err := o.measure(ctx, s, specs, func(servers []*peers.Process, info workload.Info) {
			fmt.Printf("\n## %s: %d series, %d samples\n\n", s.name, info.Series, info.Samples)
			o.table(ctx, servers, s, info)
		}); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return o.unselected(ctx, specs[:1])
}

// unselected measures what samples cost that a query does not select: it asks for 20 hosts, beside
// which there are no others, and then 180.
func (o *queryOptions) unselected(ctx context.Context, specs []peers.Spec) error {
	s := dashboards
	s.exprs = []string{`sum by (code) (rate(http_requests_total{instance=~"host-000[01].*"}[5m]))`, `node_load1{instance=~"host-000[01].*"}`}
	took := make([][]cost, len(s.exprs))
	for _, s.fleet.Series = range []int{10_000, 100_000} {
		if err := o.measure(ctx, s, specs, func(servers []*peers.Process, info workload.Info) {
			for i, expr := range s.exprs {
				took[i] = append(took[i], o.ask(ctx, servers[0], expr, s, info))
			}
		}); err != nil {
			return err
		}
	}
	fmt.Printf("\n## Beside ten times as much data\n\n| query | alone ms | beside ms | ratio |\n|---|---|---|---|\n")
	for i, expr := range s.exprs {
		alone, beside := took[i][0].wall, took[i][1].wall
		fmt.Printf("| `%s` | %.1f | %.1f | %.2f |\n", expr, alone.Seconds()*1000, beside.Seconds()*1000, ratio(beside, alone))
	}
	return nil
}

func (o *queryOptions) measure(ctx context.Context, s shapes, specs []peers.Spec, report func([]*peers.Process, workload.Info)) (err error) {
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
	s.fleet.Seed, s.fleet.Lanes, s.fleet.End = o.seed, lanes, time.Now().Add(-time.Minute).Truncate(15*time.Second)
	path := filepath.Join(dir, "bodies")
	info, err := workload.Fleet(path, s.fleet)
	if err != nil {
		return err
	}
	var servers []*peers.Process
	defer func() {
		for _, p := range servers {
			err = errors.Join(err, p.Kill())
		}
	}()
	for _, spec := range specs {
		p, err := filled(ctx, spec, path, filepath.Join(dir, spec.Name))
		if err != nil {
			return fmt.Errorf("%s: %w", spec.Name, err)
		}
		servers = append(servers, p)
	}
	report(servers, info)
	return ctx.Err()
}

// filled starts a server and gives it the bodies.
func filled(ctx context.Context, spec peers.Spec, path, dir string) (*peers.Process, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	f, err := workload.Open(path, lanes)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	p, err := peers.Start(ctx, spec, dir)
	if err != nil {
		return nil, err
	}
	if _, err := load.Send(ctx, p.Base, f, lanes); err != nil {
		return nil, errors.Join(err, p.Kill())
	}
	return p, p.Settle(ctx, 90*time.Second)
}

// cost is what one query took.
type cost struct {
	wall, cpu time.Duration
	memory    int64 // how much more the server held meanwhile
}

// compared adds up ratios to a server, or to the faster of several.
type compared struct {
	to        []int // of the servers
	wall, cpu float64
	worst     float64
}

func (c *compared) add(found []cost) (wall, cpu float64) {
	fastest := slices.MinFunc(c.to, func(a, b int) int { return cmp.Compare(found[a].wall, found[b].wall) })
	wall, cpu = ratio(found[0].wall, found[fastest].wall), ratio(found[0].cpu, found[fastest].cpu)
	c.wall += math.Log(wall)
	c.cpu += math.Log(cpu)
	c.worst = max(c.worst, wall)
	return wall, cpu
}

// table asks the servers in turn, and prints medians and the ratios of the first to the others.
func (o *queryOptions) table(ctx context.Context, servers []*peers.Process, s shapes, info workload.Info) {
	var all []*compared
	victoria := &compared{}
	fmt.Print("| query |")
	for i, p := range servers {
		fmt.Printf(" %s ms | CPU |", p.Name)
		if i > 0 {
			all = append(all, &compared{to: []int{i}})
		}
		if strings.HasPrefix(p.Name, "victoria") {
			victoria.to = append(victoria.to, i)
		}
	}
	if len(victoria.to) > 0 {
		all = append(all, victoria)
		fmt.Print(" to the faster victoria-metrics | CPU |")
	}
	fmt.Printf("\n|---|%s\n", strings.Repeat("---|", 2*(len(servers)+min(1, len(victoria.to)))))
	most := make([]int64, len(servers))
	for _, expr := range s.exprs {
		fmt.Printf("| `%s` |", expr)
		found := make([]cost, len(servers))
		for i, p := range servers {
			found[i] = o.ask(ctx, p, expr, s, info)
			most[i] = max(most[i], found[i].memory)
			fmt.Printf(" %.1f | %.1f |", found[i].wall.Seconds()*1000, found[i].cpu.Seconds()*1000)
		}
		for _, c := range all {
			if wall, cpu := c.add(found); c == victoria {
				fmt.Printf(" %.2f | %.2f |", wall, cpu)
			}
		}
		fmt.Println()
	}
	fmt.Print("\n| geometric mean to | latency | CPU | worst latency |\n|---|---|---|---|\n")
	for _, c := range all {
		name, n := servers[c.to[0]].Name, float64(len(s.exprs))
		if c == victoria {
			name = "the faster victoria-metrics"
		}
		fmt.Printf("| %s | %.2f | %.2f | %.2f |\n", name, math.Exp(c.wall/n), math.Exp(c.cpu/n), c.worst)
	}
	fmt.Print("\nMemory that the heaviest query took:")
	for i, p := range servers {
		fmt.Printf(" %s %.0f MiB.", p.Name, float64(most[i])/(1<<20))
	}
	fmt.Println()
}

// ratio is one of two costs to the other; what is too short for the clock counts as a tenth of its
// tick.
func ratio(a, b time.Duration) float64 {
	const least = time.Millisecond / 10
	return float64(max(a, least)) / float64(max(b, least))
}

// ask returns the median of several runs, after one that does not count, and their mean CPU time.
func (o *queryOptions) ask(ctx context.Context, p *peers.Process, expr string, s shapes, info workload.Info) cost {
	end := info.End / 1000
	u := fmt.Sprintf("%s/api/v1/query_range?query=%s&start=%d&end=%d&step=%d%s", p.Base, url.QueryEscape(expr),
		end-int64(s.span.Seconds()), end, int64(s.step.Seconds()), p.Query)
	held := p.ForgetPeak()
	if _, err := get(ctx, u); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %s: %v\n", p.Name, expr, err)
	}
	before, _ := p.CPU()
	var walls []time.Duration
	for range o.runs {
		took, err := get(ctx, u)
		if err != nil {
			return cost{}
		}
		walls = append(walls, took)
	}
	after, _ := p.CPU()
	slices.Sort(walls)
	return cost{walls[len(walls)/2], (after - before) / time.Duration(o.runs), p.PeakAnon() - held}
}

// get returns how long an answer took, to its last byte.
func get(ctx context.Context, u string) (time.Duration, error) {
	begin := time.Now()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u, nil)
	if err != nil {
		return 0, err
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	defer res.Body.Close()
	if _, err := io.Copy(io.Discard, res.Body); err != nil {
		return 0, err
	}
	if res.StatusCode != http.StatusOK {
		return 0, fmt.Errorf("%w: %s", errQuery, res.Status)
	}
	return time.Since(begin), nil
}
