package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/wal/clock"
)

// senderBackoff is the default min_backoff of Prometheus.
const senderBackoff = 30 * time.Millisecond

// writeLoad describes senders that are spread evenly over the nodes. Like a remote write shard of Prometheus,
// each has its own series and one request in flight, which it retries until it is stored.
type writeLoad struct {
	senders     int
	samples     int     // per request, and the number of series per sender
	maxInFlight int     // requests of all senders; 0 means unlimited
	maxRate     float64 // samples per second of all senders, including retries; 0 means unlimited
}

// writeResult has the rates per second during a writeLoad.
type writeResult struct {
	clusterCost
	stored, rejected float64 // samples
	entries          float64 // of all Raft groups
}

// cpuPerSample returns the CPU time of all nodes in microseconds.
func (r writeResult) cpuPerSample() float64 { return 1e6 * r.totalCPU() / r.stored }

// writes measures the cost of a sample while the load grows with the cluster.
func (b *scaleOut) writes(ctx context.Context) error {
	for _, samples := range b.requestSizes {
		perNode := b.seriesPerNode / samples
		b.out.printf("\n## Writes of %d samples\n\nEach node receives %d series from %d senders, which write as fast as they can.\n"+
			"`cluster-heartbeat` is 250 ms times the number of nodes. Each column is the median of %d runs by CPU time per sample.\n",
			samples, perNode*samples, perNode, b.runs)

		// The sizes alternate, so that a change in the speed of the machine affects all of them.
		runs := make([][]writeResult, len(b.sizes))
		for range b.runs {
			for i, size := range b.sizes {
				result, err := b.measureWrites(ctx, size, writeLoad{senders: perNode * size.nodes, samples: samples})
				if err != nil {
					return fmt.Errorf("%d nodes: %w", size.nodes, err)
				}
				runs[i] = append(runs[i], result)
			}
		}
		b.reportWrites(runs)
	}
	return nil
}

// measureWrites runs a load on a new cluster.
func (b *scaleOut) measureWrites(ctx context.Context, size clusterSize, l writeLoad) (result writeResult, err error) {
	name := fmt.Sprintf("writes-%dx%d-%d", size.nodes, size.shards, l.samples)
	err = b.withCluster(ctx, b.binary, size, size.sharedMachineArgs(), func(c *processCluster) (err error) {
		result, err = b.measureLoad(ctx, c, name, l)
		return err
	})
	return result, err
}

// reportWrites prints the median run of each cluster size, and the spread of its runs.
func (b *scaleOut) reportWrites(runs [][]writeResult) {
	all := writeResult.cpuPerSample
	var results []writeResult
	for _, r := range runs {
		slices.SortFunc(r, func(x, y writeResult) int { return cmp.Compare(all(x), all(y)) })
		results = append(results, r[len(r)/2])
	}

	busiest := func(r writeResult) float64 { return 1e6 * slices.Max(r.cpu) / r.stored }
	b.sizeTable()
	printRow(b.out, "CPU µs per sample, all nodes", 2, results, all)
	printRow(b.out, "The same, slowest run relative to the fastest", 2, runs, func(r []writeResult) float64 { return all(r[len(r)-1]) / all(r[0]) })
	printRow(b.out, "CPU µs per sample, busiest node", 2, results, busiest)
	printRow(b.out, "All nodes, relative to "+b.sizes[0].String(), 2, results, func(r writeResult) float64 { return all(r) / all(results[0]) })
	printRow(b.out, "Busiest node, relative to "+b.sizes[0].String(), 2, results, func(r writeResult) float64 { return busiest(r) / busiest(results[0]) })
	printRow(b.out, "Raft entries per 2,000 samples", 1, results, func(r writeResult) float64 { return 2000 * r.entries / r.stored })
	printRow(b.out, "Bytes between nodes per sample", 0, results, func(r writeResult) float64 { return r.bytes / r.stored })
	printRow(b.out, "Samples stored per second", 0, results, func(r writeResult) float64 { return r.stored })
	printRow(b.out, "Percent of requests rejected", 1, results, func(r writeResult) float64 { return 100 * r.rejected / (r.stored + r.rejected) })
}

// senderPool is the state that the senders of a writeLoad share.
type senderPool struct {
	samples          int64 // per request
	inFlight         *semaphore.Weighted
	requests         *rate.Limiter
	client           *http.Client
	stored, rejected atomic.Int64 // samples
}

func newSenderPool(l writeLoad) *senderPool {
	limit := rate.Inf
	if l.maxRate > 0 {
		limit = rate.Limit(l.maxRate / float64(l.samples))
	}
	return &senderPool{
		samples:  int64(l.samples),
		client:   &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: l.senders, WriteBufferSize: 128 << 10}},
		inFlight: semaphore.NewWeighted(int64(cmp.Or(l.maxInFlight, l.senders))),
		requests: rate.NewLimiter(limit, l.senders),
	}
}

// fleetSender writes its own series to one node.
type fleetSender struct {
	base     string
	nextBody func(time.Time) []byte
}

// createSeries stores the first request of each sender. It sends few at a time, because new series are expensive.
func (p *senderPool) createSeries(ctx context.Context, senders []fleetSender) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(24)
	for _, s := range senders {
		g.Go(func() error { return p.store(ctx, s) })
	}
	return g.Wait()
}

// send runs one sender until ctx is canceled or a request fails permanently.
func (p *senderPool) send(ctx context.Context, s fleetSender) error {
	for ctx.Err() == nil {
		if err := p.store(ctx, s); err != nil && ctx.Err() == nil {
			return err
		}
	}
	return nil
}

// store sends a sender's next request until it succeeds.
func (p *senderPool) store(ctx context.Context, s fleetSender) error {
	body := s.nextBody(time.Now())
	if err := p.inFlight.Acquire(ctx, 1); err != nil {
		return err
	}
	defer p.inFlight.Release(1)
	for {
		if err := p.requests.Wait(ctx); err != nil {
			return err
		}
		// Other errors are retried, because an overloaded node can close a connection without reading the body.
		status, err := load.Post(ctx, p.client, s.base, body)
		if errors.Is(err, load.ErrRefused) || errors.Is(err, syscall.ECONNREFUSED) {
			return err
		}
		if status/100 == 2 {
			p.stored.Add(p.samples)
			return nil
		}
		p.rejected.Add(p.samples)
		clock.Sleep(ctx, clock.Real{}, senderBackoff)
	}
}

// measureLoad applies a load, and measures it after the warm-up. name identifies the CPU profile.
func (b *scaleOut) measureLoad(ctx context.Context, c *processCluster, name string, l writeLoad) (result writeResult, _ error) {
	pool := newSenderPool(l)
	defer pool.client.CloseIdleConnections()
	senders := make([]fleetSender, l.senders)
	for i := range senders {
		senders[i] = fleetSender{base: c.nodes[i%len(c.nodes)].Base, nextBody: workload.FleetSender(i, l.samples)}
	}
	if err := pool.createSeries(ctx, senders); err != nil {
		return result, fmt.Errorf("failed to create the series: %w", err)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	g, ctx := errgroup.WithContext(ctx)
	for _, s := range senders {
		g.Go(func() error { return pool.send(ctx, s) })
	}
	g.Go(func() (err error) {
		defer stop()
		clock.Sleep(ctx, clock.Real{}, b.warmUp)
		result, err = b.measureRates(ctx, c, name, pool)
		return err
	})
	err := g.Wait()
	return result, err
}

// measureRates measures the running senders. It reads the counters of the nodes outside the period
// in which it measures the CPU time, because those requests are expensive compared with idling.
func (b *scaleOut) measureRates(ctx context.Context, c *processCluster, name string, pool *senderPool) (result writeResult, _ error) {
	before, err := c.replication(ctx)
	if err != nil {
		return result, err
	}
	begin := time.Now()
	stored := pool.stored.Load()
	rejected := pool.rejected.Load()
	used, err := c.cpuDuring(func() error { return b.waitOrProfile(ctx, c, name) })
	if err != nil {
		return result, err
	}
	seconds := time.Since(begin).Seconds()
	result.stored = float64(pool.stored.Load()-stored) / seconds
	result.rejected = float64(pool.rejected.Load()-rejected) / seconds
	for _, d := range used {
		result.cpu = append(result.cpu, d.Seconds()/seconds)
	}
	after, err := c.replication(ctx)
	seconds = time.Since(begin).Seconds()
	result.entries = (after.entries - before.entries) / seconds
	result.bytes = (after.bytes - before.bytes) / seconds
	return result, err
}

// waitOrProfile returns after the duration of a measurement. If requested, it profiles the first node
// meanwhile, unless that runs the baseline.
func (b *scaleOut) waitOrProfile(ctx context.Context, c *processCluster, name string) error {
	node := c.nodes[0]
	if b.profileDir == "" || node.Binary != b.binary {
		clock.Sleep(ctx, clock.Real{}, b.duration)
		return ctx.Err()
	}
	profile, err := fetch(ctx, http.MethodGet, fmt.Sprintf("%s/debug/pprof/profile?seconds=%.0f", node.Base, b.duration.Seconds()))
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(b.profileDir, name+".pprof"), profile, 0o644)
}
