package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	histogramInterval = 15 * time.Second
	histogramScrapes  = int(3 * time.Hour / histogramInterval)
)

func histogramShapes() []historyShape {
	const rate = "rate(" + workload.HistogramMetric + "[5m])"
	return []historyShape{
		{name: "quantile by service", expr: "histogram_quantile(0.99, sum by (service) (" + rate + "))"},
		{name: "request rate", expr: "sum(histogram_count(" + rate + "))"},
		{name: "mean", expr: "sum(histogram_sum(" + rate + ")) / sum(histogram_count(" + rate + "))"},
		{name: "heatmap", expr: "sum(" + rate + ")"},
		{name: "fraction", expr: "histogram_fraction(0, 0.1, sum by (service) (" + rate + "))"},
	}
}

// histogramBench compares the native histograms of Strandline, the first server, with those of Prometheus.
type histogramBench struct {
	out   *report
	specs []peers.Spec
	runs  int

	dir  string
	info workload.Info
}

func histogramsBench(ctx context.Context, out *report, args []string) (err error) {
	var servers serverFlags
	b := histogramBench{out: out}
	fs := out.flags()
	servers.register(fs, "strandline,prometheus")
	fs.IntVar(&b.runs, "runs", 5, "number of times to run each query")
	sets := fs.String("sets", "synthetic,recorded", "comma-separated list of data sets")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if b.runs < 1 || servers.only != "strandline,prometheus" {
		return errors.New("--runs must be positive, and --only is not supported")
	}
	if b.specs, err = servers.specs(); err != nil {
		return err
	}
	b.specs[0], b.specs[1] = b.specs[0].WithArgs("--self-scrape-interval=0s"), b.specs[1].WithArgs("--web.enable-admin-api")
	root, err := os.MkdirTemp("", "strandline-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(root)) }()
	out.begin("Native histograms")
	out.printf("\nBoth servers receive the same remote write 1.0 requests: 3 hours at a scrape interval of 15 s, with jitter. Memory is\n"+
		"anonymous memory. Block sizes include indexes and rollups; Prometheus has one block, made by its snapshot API. Queries cover\n"+
		"the 3 hours with a step of 1 minute and without a results cache. Latencies are medians of %d runs, in milliseconds.\n", b.runs)
	for set := range strings.SplitSeq(*sets, ",") {
		b.dir = filepath.Join(root, set)
		if err := b.measure(ctx, set); err != nil {
			return fmt.Errorf("%s: %w", set, err)
		}
	}
	return nil
}

func (b *histogramBench) measure(ctx context.Context, set string) (err error) {
	if err := os.Mkdir(b.dir, 0o755); err != nil {
		return err
	}
	var series []workload.HistogramSeries
	switch set {
	case "synthetic":
		b.out.printf("\n## Synthetic latencies\n\nSchema 3, up to 64 buckets, 1 to 30 observations per second.\n")
		series = workload.Latencies(1000)
	case "recorded":
		b.out.printf("\n## Recorded from a real program\n\nThe histograms that %s exposes about itself while it serves API requests. It is scraped as fast as\n"+
			"possible, and the scrapes are dealt to %d instances in turn.\n", b.specs[1].Name, recordedInstances)
		if series, err = recordHistograms(ctx, b.specs[1], filepath.Join(b.dir, "recorded")); err != nil {
			return err
		}
	default:
		return errors.New("unknown data set: use synthetic or recorded")
	}
	bodies := filepath.Join(b.dir, "bodies")
	if b.info, err = workload.Histograms(bodies, series, workload.HistogramOptions{Scrapes: histogramScrapes, Interval: histogramInterval,
		Lanes: lanes, End: time.Now().Add(-time.Minute).Truncate(time.Minute)}); err != nil {
		return err
	}
	b.out.printf("\n- Workload: %d series, %d samples\n", b.info.Series, b.info.Samples)
	data := history{dir: b.dir}
	if err := data.serve(ctx, b.specs, func(servers []*peers.Process) error {
		if err := b.ingest(ctx, servers, bodies); err != nil {
			return err
		}
		return errors.Join(b.queries(ctx, servers, "Queries after ingestion"), snapshotPrometheus(ctx, servers[1]))
	}); err != nil {
		return err
	}
	ours, theirs := data.dataDir(b.specs[0]), data.dataDir(b.specs[1])
	if err := keepOnlySnapshot(theirs); err != nil {
		return err
	}
	if err := data.serve(ctx, b.specs, func(servers []*peers.Process) error { return b.queries(ctx, servers, "Queries on blocks") }); err != nil {
		return err
	}
	return b.disk(ctx, ours, theirs)
}

// ingest sends the workload to one server at a time.
func (b *histogramBench) ingest(ctx context.Context, servers []*peers.Process, bodies string) error {
	var cpu, memory []float64
	for _, p := range servers {
		before, err1 := p.CPU()
		_, err2 := sendFile(ctx, p, bodies)
		after, err3 := p.CPU()
		cpu, memory = append(cpu, (after-before).Seconds()/float64(b.info.Samples)*1e6), append(memory, mib(p.PeakAnon()))
		stored, err4 := visible(ctx, p, b.info)
		if err := errors.Join(err1, err2, err3, err4); err != nil || stored != b.info.Samples {
			return fmt.Errorf("%s stored %d of %d samples: %w", p.Name, stored, b.info.Samples, err)
		}
	}
	b.out.printf("\n### Ingestion\n")
	b.out.table(latencyColumns(servers, "Measurement")...)
	b.row("CPU seconds per million samples", cpu[0], cpu[1])
	b.row("Peak memory (MiB)", memory[0], memory[1])
	return nil
}

func (b *histogramBench) row(name string, ours, theirs float64) {
	b.out.printf("| %s | %.1f | %.1f | %.2f |\n", name, ours, theirs, ours/theirs)
}

func (b *histogramBench) queries(ctx context.Context, servers []*peers.Process, title string) error {
	b.out.printf("\n### %s\n", title)
	b.out.table(latencyColumns(servers, "Name", "Query")...)
	var summary comparison
	for _, s := range histogramShapes() {
		q := request{expr: s.expr, end: time.UnixMilli(b.info.End), span: 3 * time.Hour, step: time.Minute}
		check := checkResults
		if strings.HasPrefix(s.expr, "sum(rate") { // checkResults compares floats
			floats := q
			floats.expr = "histogram_stddev(" + s.expr + ")"
			check = func(ctx context.Context, servers []*peers.Process, _ string) error {
				return checkResults(ctx, servers, floats.path())
			}
		}
		costs, err := compareRequest(ctx, servers, q.path(), b.runs, check)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		summary.add(costs[0], costs[1])
		b.out.printf("| %s | `%s` |%s\n", s.name, s.expr, latencyCells(costs))
	}
	n := float64(len(histogramShapes()))
	b.out.printf("\nGeometric mean of the ratios: %.2f (CPU time: %.2f). Worst: %.2f.\n", math.Exp(summary.logWall/n), math.Exp(summary.logCPU/n), summary.worstWall)
	return nil
}

// disk reports the size of the blocks, and then moves Strandline's to the cold tier.
func (b *histogramBench) disk(ctx context.Context, ours, theirs string) error {
	b.out.printf("\n### Disk usage\n")
	b.out.table("Bytes per sample", b.specs[0].Name, b.specs[1].Name, "Ratio")
	reference, err := fileBytes(theirs, "index", "0*")
	if err != nil {
		return err
	}
	for tier, age := range []time.Duration{shard.Hot: 0, shard.Warm: 20 * day, shard.Cold: 90 * day} {
		db, err := engine.Open(ours, &engine.Options{Clock: clock.NewManual(time.Now().Add(age)), PairLabel: replicaLabel, Retention: -1, MinFreeBytes: -1})
		if err != nil {
			return err
		}
		err = errors.Join(db.Maintain(ctx), db.Maintain(ctx))
		inTier, all := db.Stats().BlockBytes[tier], blockBytes(db)
		if err = errors.Join(err, db.Close()); err != nil || inTier != all {
			return fmt.Errorf("%d of %d bytes are in %v blocks: %w", inTier, all, shard.Tier(tier), err)
		}
		size, err := fileBytes(ours, "*.blk", "*.rollup.tbl")
		if err != nil {
			return err
		}
		b.row(fmt.Sprint("In ", shard.Tier(tier), " blocks"), float64(size)/float64(b.info.Samples), float64(reference)/float64(b.info.Samples))
	}
	return nil
}

// fileBytes returns the total size of the files below dir whose name matches a pattern, except in a WAL.
func fileBytes(dir string, patterns ...string) (total int64, _ error) {
	err := filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() && d.Name() == "wal" {
			return cmp.Or(err, fs.SkipDir)
		}
		for _, pattern := range patterns {
			if ok, _ := filepath.Match(pattern, d.Name()); ok && !d.IsDir() {
				info, err := d.Info()
				if err != nil {
					return err
				}
				total += info.Size()
			}
		}
		return nil
	})
	return total, err
}

// snapshotPrometheus makes Prometheus write its head to a block.
func snapshotPrometheus(ctx context.Context, p *peers.Process) error {
	_, err := fetch(ctx, http.MethodPost, p.Base+"/api/v1/admin/tsdb/snapshot")
	return err
}

// keepOnlySnapshot replaces the data directory of a stopped Prometheus with its snapshot.
func keepOnlySnapshot(dir string) error {
	snapshots, err := filepath.Glob(filepath.Join(dir, "snapshots", "*"))
	if err != nil || len(snapshots) != 1 {
		return fmt.Errorf("%s has %d snapshots instead of 1", dir, len(snapshots))
	}
	return errors.Join(os.Rename(snapshots[0], dir+".snapshot"), os.RemoveAll(dir), os.Rename(dir+".snapshot", dir))
}
