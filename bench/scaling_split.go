package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/engine"
)

const (
	splitFlushedScrapes   = 100
	splitUnflushedScrapes = 40
	splitLoadInterval     = 200 * time.Millisecond // between two requests of 10,000 samples
	splitLoadConnections  = 4                      // so that retries cannot pile up on a slow machine
)

// splitBench measures the write pause while the shards of a standalone server or of five nodes are doubled.
type splitBench struct {
	scalingBench
	members []int // the nodes that run
	next    int   // index of the next request of the fleet
}

func runSplitBench(ctx context.Context, out *report, args []string) (err error) {
	fs := out.flags()
	binary := fs.String("strandline", "bin/strandline", "path of the Strandline binary")
	work := fs.String("work", os.TempDir(), "directory for request bodies and server data")
	only := fs.String("only", "standalone,cluster", "comma-separated deployments to measure")
	shards := fs.Int("shards", 8, "number of shards before the split")
	series := fs.Int("series", 200_000, "number of series")
	if err := fs.Parse(args); err != nil {
		return err
	}
	path, err := peers.Find(*binary)
	if err != nil {
		return err
	}
	out.begin("Write pause during a shard split")
	out.printf("- Workload: %d series in %d shards, each with %d samples in blocks and %d in memory\n", *series, *shards, splitFlushedScrapes, splitUnflushedScrapes)
	out.printf("\nThe shards are doubled while the series receive up to 50,000 samples per second. Write latency is measured with a request to\n"+
		"all shards every %v, including its retries. The cluster has five nodes. They and the load generator share one machine.\n", probeInterval)
	out.table("Measurement", "Result")
	for name := range strings.SplitSeq(*only, ",") {
		if name != "standalone" && name != "cluster" {
			return fmt.Errorf("invalid --only %q: use standalone or cluster", name)
		}
		if err := measureSplit(ctx, out, name, path, *work, *shards, *series); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func measureSplit(ctx context.Context, out *report, deployment, binary, work string, shards, series int) (err error) {
	dir, err := os.MkdirTemp(work, "strandline-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	b := &splitBench{members: []int{0, 1, 2, 3, 4}}
	if b.processCluster, err = newZonedCluster(binary, dir, shards, []string{"--cluster-heal-after=0"}); err != nil {
		return err
	}
	if deployment == "standalone" { // it replaces the node that receives the requests
		spec := peers.Strandline(binary, "--shards", strconv.Itoa(shards), "--self-scrape-interval=0")
		spec.Addr = b.specs[4].Addr
		b.specs[4], b.members = spec, []int{4}
	}
	if err := b.generate(series); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.kill(b.members...), b.fleet.Close(), b.probes.Close()) }()
	if err := b.fill(ctx); err != nil {
		return err
	}
	before, err := b.slowestWrite(ctx, func() error { time.Sleep(5 * time.Second); return nil })
	if err != nil {
		return err
	}
	var took time.Duration
	during, err := b.slowestWrite(ctx, func() (err error) {
		took, err = b.split(ctx, 2*shards)
		time.Sleep(time.Second) // the count rises when the last split starts
		return err
	})
	if err == nil {
		out.result("Slowest write during the split, "+deployment, "%.2f s (%.2f s before it; %d splits took %.1f s)", during.Seconds(), before.Seconds(), shards, took.Seconds())
	}
	return err
}

// fill stores the samples. The restart flushes the first part of them to blocks.
func (b *splitBench) fill(ctx context.Context) error {
	scrapes := 0
	for _, n := range []int{splitFlushedScrapes, splitUnflushedScrapes} {
		if err := b.stop(b.members...); err != nil {
			return err
		}
		if err := b.start(ctx, b.members...); err != nil {
			return err
		}
		if len(b.members) > 1 {
			if _, err := b.settled(ctx); err != nil {
				return err
			}
		}
		for range n {
			if err := b.scrape(ctx, scrapes); err != nil {
				return err
			}
			scrapes++
		}
	}
	b.next = scrapes * len(b.fleet.Lane(0)) / (scalingScrapes + scalingRefreshes)
	return nil
}

// slowestWrite returns the highest latency of the probes while fn runs and the fleet continues to write.
func (b *splitBench) slowestWrite(ctx context.Context, fn func() error) (time.Duration, error) {
	latencies, err := b.probeDuring(ctx, func() error {
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(1 + splitLoadConnections)
		done := make(chan struct{})
		g.Go(func() error { defer close(done); return fn() })
		for bodies, tick := b.fleet.Lane(0), time.Tick(splitLoadInterval); ; b.next++ {
			select {
			case <-done:
				return g.Wait()
			case <-tick:
				body := bodies[b.next%len(bodies)]
				g.Go(func() error { return writeUntilStored(ctx, b.base(), b.fleet, body) })
			}
		}
	})
	return latencies[len(latencies)-1], err
}

// split returns the time until there are target shards.
func (b *splitBench) split(ctx context.Context, target int) (time.Duration, error) {
	begin := time.Now()
	if err := b.administer(ctx, "split?target="+strconv.Itoa(target)); err != nil {
		return 0, err
	}
	var plan struct{ Status engine.SplitStatus }
	for ; time.Since(begin) < 5*time.Minute; time.Sleep(250 * time.Millisecond) {
		if err := getData(ctx, http.DefaultClient, b.base()+"/api/v1/admin/cluster/split-plan", &plan); err != nil || plan.Status.Shards == target {
			return time.Since(begin), err
		}
	}
	return 0, fmt.Errorf("timed out waiting for the split: %+v", plan.Status)
}
