package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/cluster"
)

const (
	scalingScrapes   = 160 // the dashboard's range and its longest window
	scalingViewers   = 50
	scalingRefreshes = 3

	probeSeries   = 500 // enough to reach every shard
	probeInterval = 50 * time.Millisecond
)

// scalingBench measures five nodes in three zones.
type scalingBench struct {
	*processCluster
	out    *report
	fleet  *workload.File // the history, followed by one scrape per dashboard refresh
	info   workload.Info
	probes *workload.File
	sent   int // number of probes
}

func runScalingBench(ctx context.Context, out *report, args []string) (err error) {
	fs := out.flags()
	binary := fs.String("strandline", "bin/strandline", "path of the Strandline binary")
	work := fs.String("work", os.TempDir(), "directory for request bodies and server data")
	serveArgs := fs.String("serve-args", "", "additional space-separated arguments for strandline serve")
	only := fs.String("only", "idle,cache,zone,healing", "comma-separated measurements to run; healing includes a joining node")
	shards := fs.Int("shards", 64, "number of shards")
	series := fs.Int("series", 40_000, "number of series")
	if err := fs.Parse(args); err != nil {
		return err
	}
	path, err := peers.Find(*binary)
	if err != nil {
		return err
	}
	b := &scalingBench{out: out}
	measurements := map[string]func(context.Context) error{"idle": b.idle, "cache": b.cache, "zone": b.zoneLoss, "healing": b.healing}
	for name := range strings.SplitSeq(*only, ",") {
		if measurements[name] == nil {
			return fmt.Errorf("invalid --only %q: use idle, cache, zone or healing", name)
		}
	}
	dir, err := os.MkdirTemp(*work, "strandline-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if b.processCluster, err = newZonedCluster(path, dir, *shards, strings.Fields(*serveArgs)); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.kill(0, 1, 2, 3, 4, 5)) }()
	if err := b.start(ctx, 0, 1, 2, 3, 4); err != nil {
		return err
	}
	if err := b.generate(*series); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.fleet.Close(), b.probes.Close()) }()
	if err := b.fill(ctx); err != nil {
		return err
	}
	out.begin("Five nodes in three zones")
	out.printf("- Workload: %d series, %d samples, %d shards\n", b.info.Series, b.info.Series*scalingScrapes, *shards)
	out.printf("\nAll nodes and the load generator share one machine. Zones a and b have two nodes each, and zone c has one, which\n"+
		"stores every shard. Write latency is measured with a request to all shards every %v, including its retries.\n"+
		"Normal latency is that of the 30 seconds before healing, and varies widely between runs. Healing includes the leader\n"+
		"transfers that follow it.\n", probeInterval)
	out.table("Measurement", "Result")
	for name := range strings.SplitSeq(*only, ",") {
		if err := measurements[name](ctx); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// generate creates the request bodies.
func (b *scalingBench) generate(series int) (err error) {
	fleet, probes := filepath.Join(b.dir, "fleet"), filepath.Join(b.dir, "probes")
	end := time.Now().Add(-10 * time.Minute).Truncate(dashboards.step)
	b.info, err = workload.Fleet(fleet, workload.FleetOptions{Series: series, PerRequest: 10_000, Scrapes: scalingScrapes + scalingRefreshes,
		Interval: dashboards.step, Lanes: 1, End: end})
	if err != nil {
		return err
	}
	if _, err := workload.Steady(probes, workload.SteadyOptions{Series: probeSeries, Ticks: 4000, Interval: probeInterval, Start: end, Lanes: 1}); err != nil {
		return err
	}
	if b.fleet, err = workload.Open(fleet, 1); err != nil {
		return err
	}
	if b.probes, err = workload.Open(probes, 1); err != nil {
		return errors.Join(err, b.fleet.Close())
	}
	return nil
}

// fill stores the history, and restarts the cluster to flush it to blocks.
func (b *scalingBench) fill(ctx context.Context) error {
	if _, err := b.settled(ctx); err != nil {
		return err
	}
	for i := range scalingScrapes {
		if err := b.scrape(ctx, i); err != nil {
			return err
		}
	}
	if err := b.stop(0, 1, 2, 3, 4); err != nil {
		return err
	}
	if err := b.start(ctx, 0, 1, 2, 3, 4); err != nil {
		return err
	}
	_, err := b.settled(ctx)
	return err
}

// scrape sends one sample of each series of the fleet.
func (b *scalingBench) scrape(ctx context.Context, i int) error {
	all := b.fleet.Lane(0)
	n := len(all) / (scalingScrapes + scalingRefreshes)
	g, ctx := errgroup.WithContext(ctx)
	for _, body := range all[i*n : (i+1)*n] {
		g.Go(func() error { return writeUntilStored(ctx, b.base(), b.fleet, body) })
	}
	return g.Wait()
}

func writeUntilStored(ctx context.Context, base string, f *workload.File, at workload.Body) error {
	body, err := f.Read(at, nil)
	for err == nil {
		var status int
		if status, err = load.Post(ctx, http.DefaultClient, base, body); status/100 == 2 {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	return err
}

func (b *scalingBench) idle(ctx context.Context) error {
	const period = 15 * time.Second
	s, err := b.settled(ctx)
	if err != nil {
		return err
	}
	used, err := b.cpuDuring(func() error { time.Sleep(period); return ctx.Err() })
	if err != nil {
		return err
	}
	var usage []string
	for i, n := range s.Nodes {
		usage = append(usage, fmt.Sprintf("%.1f%% (%d replicas)", 100*used[i].Seconds()/period.Seconds(), n.Replicas))
	}
	b.out.result("Idle CPU usage per node, in percent of a core", "%s", strings.Join(usage, ", "))
	return nil
}

// cache measures refreshes of an open dashboard, each after a new scrape. The cost without the cache does not
// depend on earlier refreshes, so it is measured once.
func (b *scalingBench) cache(ctx context.Context) error {
	end := func(refresh int) time.Time {
		return time.UnixMilli(b.info.End).Add(-time.Duration(scalingRefreshes-refresh) * dashboards.step)
	}
	first, err := b.refresh(ctx, end(0), "")
	if err != nil {
		return err
	}
	var cached time.Duration
	for i := range scalingRefreshes {
		if err := b.scrape(ctx, scalingScrapes+i); err != nil {
			return err
		}
		used, err := b.refresh(ctx, end(i+1), "")
		if err != nil {
			return err
		}
		cached += used / scalingRefreshes
	}
	uncached, err := b.refresh(ctx, end(scalingRefreshes), "&nocache=1")
	if err != nil {
		return err
	}
	b.out.result(fmt.Sprintf("CPU time for %d viewers to refresh %d panels over %.0f minutes, with the cache relative to without", scalingViewers, len(dashboards.exprs), dashboards.span.Minutes()),
		"%.2f (%.2f s and %.2f s; %.2f s with empty caches)", ratio(cached, uncached), cached.Seconds(), uncached.Seconds(), first.Seconds())
	return nil
}

// refresh loads the dashboard once for each viewer, and returns the CPU time of all nodes. The viewers are
// spread evenly across the nodes.
func (b *scalingBench) refresh(ctx context.Context, end time.Time, params string) (total time.Duration, _ error) {
	used, err := b.cpuDuring(func() error {
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(10)
		for viewer := range scalingViewers {
			g.Go(func() error {
				for _, expr := range dashboards.exprs {
					r := request{expr: expr, end: end, span: dashboards.span, step: dashboards.step}
					if _, err := get(ctx, b.nodes[viewer%5].Base+r.path()+params); err != nil {
						return fmt.Errorf("%s: %w", expr, err)
					}
				}
				return nil
			})
		}
		return g.Wait()
	})
	for _, d := range used {
		total += d
	}
	return total, err
}

// probeDuring writes at a constant rate while fn runs, and returns the sorted latencies.
func (b *scalingBench) probeDuring(ctx context.Context, fn func() error) ([]time.Duration, error) {
	g, ctx := errgroup.WithContext(ctx)
	done := make(chan struct{})
	g.Go(func() error { defer close(done); return fn() })
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	var pending []chan time.Duration
	for running := true; running; {
		bodies, latency := b.probes.Lane(0), make(chan time.Duration, 1)
		body := bodies[b.sent%len(bodies)]
		b.sent, pending = b.sent+1, append(pending, latency)
		g.Go(func() error {
			defer func(begin time.Time) { latency <- time.Since(begin) }(time.Now())
			return writeUntilStored(ctx, b.base(), b.probes, body)
		})
		select {
		case <-tick.C:
		case <-done:
			running = false
		}
	}
	var latencies []time.Duration
	for _, latency := range pending {
		latencies = append(latencies, <-latency)
	}
	slices.Sort(latencies)
	return latencies, g.Wait()
}

func (b *scalingBench) zoneLoss(ctx context.Context) error {
	latencies, err := b.probeDuring(ctx, func() error {
		time.Sleep(time.Second)
		err := b.kill(0, 1)
		time.Sleep(3 * time.Second)
		return err
	})
	if err != nil {
		return err
	}
	b.out.result("Slowest write when both nodes of a zone are killed", "%.2f s", latencies[len(latencies)-1].Seconds())
	return b.start(ctx, 0, 1)
}

// healing kills n1, whose replicas are then rebuilt on n2, and finally replaces it.
func (b *scalingBench) healing(ctx context.Context) error {
	if _, err := b.settled(ctx); err != nil {
		return err
	}
	normal, err := b.probeDuring(ctx, func() error { time.Sleep(30 * time.Second); return nil })
	if err = errors.Join(err, b.kill(0)); err != nil {
		return err
	}
	s, err := b.await(ctx, "healing to start", func(s *cluster.Status) bool { return s.Plan.Open() })
	if err != nil {
		return err
	}
	var took time.Duration
	during, err := b.probeDuring(ctx, func() (err error) {
		s, err = b.await(ctx, "healing to finish", func(s *cluster.Status) bool { return !s.Plan.Open() })
		if err == nil {
			took = time.Since(s.Plan.Made)
			_, err = b.settled(ctx) // the leaders are balanced afterwards
		}
		return err
	})
	if err != nil {
		return err
	}
	p99 := func(sorted []time.Duration) time.Duration { return sorted[len(sorted)*99/100] }
	b.out.result("99th percentile of write latency during healing, relative to normal", "%.2f (%v of %d writes, and %v of %d)",
		ratio(p99(during), p99(normal)), ms(p99(during)), len(during), ms(p99(normal)), len(normal))
	b.out.result("Time to rebuild the replicas of a node", "%.0f s for %d replicas with %.0f MiB", took.Seconds(), len(s.Moves), mib(movedBytes(s)))
	if err := b.administer(ctx, "remove?node="+nodeName(0)); err != nil {
		return err
	}
	return b.join(ctx, s.Plan.ID)
}

// join adds a second node to zone a. Each zone stores all data, so the minimum to move is half of it.
func (b *scalingBench) join(ctx context.Context, lastPlan string) error {
	if err := b.start(ctx, 5); err != nil {
		return err
	}
	s, err := b.await(ctx, "the rebalance", func(s *cluster.Status) bool { return s.Plan.ID != lastPlan && !s.Plan.Open() })
	if err != nil {
		return err
	}
	shards, total := s.Groups[:len(s.Groups)-1], int64(0)
	for _, g := range shards {
		total += g.Bytes
	}
	b.out.result("Data moved when a node joins, relative to the minimum", "%.2f (%d replicas; the minimum is %d)",
		float64(movedBytes(s))/(float64(total)/2), len(s.Moves), len(shards)/2)
	return nil
}

// movedBytes returns the size of the replicas that the last plan has moved.
func movedBytes(s *cluster.Status) (total int64) {
	for _, m := range s.Moves {
		total += s.Groups[m.Shard].Bytes
	}
	return total
}
