package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
)

// scrapeWarmUp is the number of intervals before the measurement.
const scrapeWarmUp = 3

// scrapeRun is the configuration of the scrape benchmark.
type scrapeRun struct {
	strandline, victoria, prometheus peers.Spec
	dir                              string
	interval                         time.Duration
	scrapes                          int
	serveArgs                        string
	summary                          []string // the rows of the last table
}

// scrapeCost is the result of one server.
type scrapeCost struct {
	cpuPerSample float64 // in seconds
	rss          float64 // peak, in bytes
}

// scrapeBench lets Strandline, VictoriaMetrics and Prometheus scrape the same targets at the same time.
func scrapeBench(ctx context.Context, out *report, args []string) (err error) {
	const allServers = "strandline,victoria-metrics,prometheus"
	var servers serverFlags
	var run scrapeRun
	fs := out.flags()
	servers.register(fs, allServers)
	fs.DurationVar(&run.interval, "interval", 10*time.Second, "scrape interval")
	fs.IntVar(&run.scrapes, "scrapes", 18, "number of intervals to measure in each scenario, after three intervals of warm-up")
	selected := fs.String("scenarios", "steady,churn,protobuf,small,small-cluster", "comma-separated list of scenarios to run")
	clusterLimit := fs.Int64("cluster-limit", 2048, "memory limit of each node of the cluster whose capacity is measured, in MiB; 0 skips the cluster")
	baseline := fs.String("baseline", "", "path of an earlier Strandline binary to compare with on targets that use client_golang, instead of the scenarios")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if run.scrapes < 1 || run.interval < 100*time.Millisecond || servers.only != allServers {
		return errors.New("--scrapes must be positive, --interval must be at least 100ms, and --only is not supported")
	}
	scenarios, err := scrapeScenarios(*selected)
	if err != nil {
		return err
	}

	if *baseline != "" {
		servers.only = "strandline"
	}
	specs, dir, err := servers.prepare()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	run.strandline = specs[0]
	run.dir = dir
	run.serveArgs = servers.serveArgs

	if *baseline != "" {
		specs, err := servers.withBaseline(specs, *baseline)
		if err != nil {
			return err
		}
		return run.compareWithBaseline(ctx, out, specs)
	}

	run.victoria = specs[1]
	run.prometheus = specs[2]

	out.begin("Scraping")
	out.printf("- Workload: 41 targets with %d series, scraped every %v for %v after %v of warm-up\n",
		scrapeScenario{kinds: exporterKinds()}.series(), run.interval, time.Duration(run.scrapes)*run.interval, scrapeWarmUp*run.interval)
	out.printf("\n20 targets resemble node-exporter, 20 cAdvisor (HTTPS, timestamps and long labels), and a large one kube-state-metrics.\n" +
		"All respond with gzip. The servers run at the same time with their default settings, except that Strandline does not store its\n" +
		"own metrics. Memory is the peak since startup. The run ends before Strandline or Prometheus writes a block.\n")
	defer run.printSummary(out) // also after a failure, for the measurements that are complete
	for _, scenario := range scenarios {
		compare := run.compare
		if scenario.cluster {
			compare = run.compareTargetSizes
		}
		if err := compare(ctx, out, scenario); err != nil {
			return fmt.Errorf("%s: %w", scenario.name, err)
		}
	}
	if *clusterLimit > 0 {
		if err := run.measureCapacity(ctx, out, *clusterLimit); err != nil {
			return fmt.Errorf("capacity: %w", err)
		}
	}
	return nil
}

func (r *scrapeRun) printSummary(out *report) {
	out.printf("\n## Summary\n")
	out.table("Strandline", "Result", "Target")
	out.printf("%s", strings.Join(r.summary, ""))
}

// measureCapacity fills a scraping cluster whose nodes have a memory limit in MiB.
func (r *scrapeRun) measureCapacity(ctx context.Context, out *report, limit int64) error {
	if err := os.WriteFile(filepath.Join(r.dir, capacityRulesFile), []byte(capacityRules), 0o644); err != nil {
		return err
	}
	series, err := measureScrapingCluster(ctx, out, r.strandline.Binary, r.serveArgs, limit<<20, r.dir)
	if err != nil {
		return err
	}
	r.summarize("Series in a scraping cluster with %d MiB per node | %d | 2000000 with 2048 MiB", limit, series)
	return nil
}

// summarize adds a row to the summary.
func (r *scrapeRun) summarize(format string, args ...any) {
	r.summary = append(r.summary, "| "+fmt.Sprintf(format, args...)+" |\n")
}

// scrapeScenarios returns the scenarios in a comma-separated list.
func scrapeScenarios(names string) (selected []scrapeScenario, _ error) {
	all := []scrapeScenario{
		{name: "steady", description: "Text format, constant series", kinds: exporterKinds()},
		{name: "churn", description: "Text format, a tenth of the series change per scrape", churn: true, kinds: exporterKinds(), maxCPU: 1},
		{name: "protobuf", description: "Protobuf, constant series", protobuf: true, kinds: exporterKinds(), maxCPU: 1},
		{name: "small", label: "2,000 small targets", description: "2,000 targets of 50 series", kinds: podFleet(2000, 50), maxCPU: 0.6},
		{name: "small-cluster", description: "Small and large targets on three nodes", cluster: true},
	}
	for name := range strings.FieldsFuncSeq(names, func(r rune) bool { return r == ',' }) {
		i := slices.IndexFunc(all, func(s scrapeScenario) bool { return s.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown scenario %q: use steady, churn, protobuf, small or small-cluster", name)
		}
		selected = append(selected, all[i])
	}
	return selected, nil
}

// compare runs one scenario, and prints its table.
func (r *scrapeRun) compare(ctx context.Context, out *report, scenario scrapeScenario) (err error) {
	config, stop := serveTargets(scenario, r.interval)
	defer stop()
	file := filepath.Join(r.dir, scenario.name+".yml")
	if err := os.WriteFile(file, []byte(config), 0o644); err != nil {
		return err
	}
	prometheus := peers.PrometheusWithConfig(r.prometheus.Binary, config)
	prometheus.Name = r.prometheus.Name
	prometheus.Addr = r.prometheus.Addr
	specs := []peers.Spec{r.strandline.WithArgs("--self-scrape-interval=0s", "--scrape-config", file), prometheus}
	withVictoria := scenario.maxCPU == 0
	if withVictoria {
		specs = append(specs, r.victoria.WithArgs("-promscrape.config="+file))
	}
	var running []*peers.Process
	for i, spec := range specs {
		p, startErr := peers.Start(ctx, spec, filepath.Join(r.dir, fmt.Sprint(scenario.name, i)))
		if startErr != nil {
			return startErr
		}
		defer func() { err = errors.Join(err, p.Kill()) }()
		running = append(running, p)
	}
	out.printf("\n## %s\n", scenario.description)
	costs, err := r.measure(ctx, out, scenario, running)
	if err != nil {
		return err
	}
	if !withVictoria {
		r.summarize("CPU time per sample with %s, relative to %s | %.2f | %.1f",
			cmp.Or(scenario.label, scenario.name), r.prometheus.Name, costs[0].cpuPerSample/costs[1].cpuPerSample, scenario.maxCPU)
		return nil
	}
	r.summarize("CPU time per sample, relative to %s | %.2f | 0.33", r.victoria.Name, costs[0].cpuPerSample/costs[2].cpuPerSample)
	r.summarize("Resident memory per series, relative to %s | %.2f | 0.8", r.victoria.Name, costs[0].rss/costs[2].rss)
	return nil
}

// measure prints and returns the cost of each server.
func (r *scrapeRun) measure(ctx context.Context, out *report, scenario scrapeScenario, servers []*peers.Process) ([]scrapeCost, error) {
	window := time.Duration(r.scrapes) * r.interval
	before, err := cpuAfter(ctx, servers, scrapeWarmUp*r.interval)
	if err != nil {
		return nil, err
	}
	after, err := cpuAfter(ctx, servers, window)
	if err != nil {
		return nil, err
	}
	end := time.Now()
	costs, anonymous := make([]scrapeCost, len(servers)), make([]int64, len(servers))
	for i, p := range servers {
		rss, err := p.PeakRSS()
		if err != nil {
			return nil, err
		}
		costs[i].rss = float64(rss)
		anonymous[i] = p.PeakAnon()
	}
	time.Sleep(r.interval) // for the scrapes in flight, and until VictoriaMetrics makes their samples visible
	series := float64(scenario.series())
	out.table("Server", "Samples", "CPU seconds per million samples", "Resident bytes per series", "Anonymous bytes per series")
	for i, p := range servers {
		samples, err := r.storedSamples(ctx, p, scenario, end)
		if err != nil {
			return nil, err
		}
		costs[i].cpuPerSample = (after[i] - before[i]).Seconds() / samples
		out.printf("| %s | %.0f | %.2f | %.0f | %.0f |\n", p.Name, samples, costs[i].cpuPerSample*1e6, costs[i].rss/series, float64(anonymous[i])/series)
	}
	return costs, nil
}

// storedSamples returns the number of samples in the measurement that ends at a time. It fails if too many are missing.
func (r *scrapeRun) storedSamples(ctx context.Context, p *peers.Process, scenario scrapeScenario, end time.Time) (float64, error) {
	window := time.Duration(r.scrapes) * r.interval
	samples, err := queryNumber(ctx, p.Base, p.Query, fmt.Sprintf("sum(sum_over_time(scrape_samples_scraped[%dms]))", window.Milliseconds()), end.UnixMilli())
	if err != nil {
		return 0, err
	}
	if want := float64(r.scrapes * scenario.series()); samples < 0.95*want || samples > 1.05*want {
		return 0, fmt.Errorf("%s scraped %.0f samples, want %.0f; is the machine overloaded?", p.Name, samples, want)
	}
	return samples, checkStored(ctx, p, scenario.kinds, end)
}

// cpuAfter waits, and returns the total CPU time of each server.
func cpuAfter(ctx context.Context, servers []*peers.Process, wait time.Duration) (times []time.Duration, _ error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(wait):
	}
	for _, p := range servers {
		total, err := p.CPU()
		if err != nil {
			return nil, err
		}
		times = append(times, total)
	}
	return times, nil
}

// checkStored checks that a server has stored all series of one metric of each kind of target.
func checkStored(ctx context.Context, p *peers.Process, kinds []exporterKind, at time.Time) error {
	for _, kind := range kinds {
		metric := fmt.Sprintf(kind.name, 2)
		stored, err := queryNumber(ctx, p.Base, p.Query, "count(last_over_time("+metric+"[1m]))", at.UnixMilli())
		if err != nil {
			return err
		}
		if want := float64(kind.targets * kind.objects); stored < want {
			return fmt.Errorf("%s has stored %.0f series of %s, want %.0f", p.Name, stored, metric, want)
		}
	}
	return nil
}
