package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	scaleOutSenders      = 6
	scaleOutViewers      = 12 // a multiple of each default number of nodes
	scaleOutWarmUpRounds = 3
	scaleOutIdlePeriods  = 7
	scaleOutIdlePeriod   = 5 * time.Second
	followerDelay        = 200 * time.Millisecond // Followers apply a write after it is acknowledged.
)

// clusterCost is what some work costs the nodes of a cluster.
type clusterCost struct {
	cpu   []float64 // seconds, by node
	bytes float64   // sent between nodes
}

// add adds a multiple of another cost.
func (c *clusterCost) add(other clusterCost, factor float64) {
	if c.cpu == nil {
		c.cpu = make([]float64, len(other.cpu))
	}
	for i, seconds := range other.cpu {
		c.cpu[i] += factor * seconds
	}
	c.bytes += factor * other.bytes
}

func (c *clusterCost) totalCPU() (seconds float64) {
	for _, s := range c.cpu {
		seconds += s
	}
	return seconds
}

// scaleOutResult has the mean costs on one cluster.
type scaleOutResult struct {
	clusterSize
	idle           clusterCost // per second
	sample         clusterCost
	senderBytes    float64     // per sample
	rules          clusterCost // per round, like the following
	reads          clusterCost // rules and dashboards
	filter, absent clusterCost
}

// scaleOutRun measures one workload on one cluster at a time.
type scaleOutRun struct {
	binary       string
	args         []string
	pods, rounds int

	cluster *processCluster
	data    *workload.KubernetesCluster
	idle    clusterCost
}

func (r *scaleOutRun) measure(ctx context.Context, size clusterSize) (_ *scaleOutResult, err error) {
	dir, err := os.MkdirTemp("", "strandline-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	r.cluster, err = newProcessCluster(r.binary, dir, size.nodes, 0, append([]string{"--shards", strconv.Itoa(size.shards)}, r.args...))
	if err != nil {
		return nil, err
	}
	var all []int
	for i := range size.nodes {
		all = append(all, i)
	}
	defer func() { err = errors.Join(err, r.cluster.kill(all...)) }()
	if err := r.cluster.start(ctx, all...); err != nil {
		return nil, err
	}
	if err := r.balance(ctx); err != nil {
		return nil, err
	}
	if err := r.writeHistory(ctx); err != nil {
		return nil, err
	}
	if _, err := r.runRounds(ctx, scaleOutWarmUpRounds); err != nil {
		return nil, err
	}
	if err := r.measureIdle(ctx); err != nil {
		return nil, err
	}
	result, err := r.runRounds(ctx, r.rounds)
	if err != nil {
		return nil, err
	}
	result.clusterSize = size
	result.idle = r.idle
	return result, nil
}

// balance waits until replicas and leaders are spread evenly.
func (r *scaleOutRun) balance(ctx context.Context) error {
	if len(r.cluster.nodes) == 1 {
		return nil
	}
	if _, err := r.cluster.settled(ctx); err != nil {
		return err
	}
	if err := r.cluster.administer(ctx, "rebalance"); err != nil {
		return err
	}
	_, err := r.cluster.settled(ctx)
	return err
}

// writeHistory writes an hour of samples. It ends early enough for all rounds to be in the past.
func (r *scaleOutRun) writeHistory(ctx context.Context) error {
	const scrapesPerBody = 10
	end := time.Now().Truncate(dayInterval).Add(-time.Duration(scaleOutWarmUpRounds+r.rounds) * dayInterval)
	r.data = workload.NewKubernetesCluster(workload.KubernetesOptions{
		Pods: r.pods, Lifetime: 3 * time.Hour, Span: time.Hour, Interval: dayInterval, Lanes: scaleOutSenders, End: end,
	})
	for r.data.Time().Before(end) {
		scrape, err := r.generate(scrapesPerBody)
		if err != nil {
			return err
		}
		if err := r.write(ctx, scrape); err != nil {
			return err
		}
	}
	return nil
}

// senderBodies are the requests of all senders.
type senderBodies struct {
	bySender       [scaleOutSenders][][]byte
	samples, bytes int
}

func (r *scaleOutRun) generate(scrapes int) (*senderBodies, error) {
	var s senderBodies
	err := r.data.Scrape(scrapes, func(sender, samples int, body []byte) error {
		s.bySender[sender] = append(s.bySender[sender], slices.Clone(body))
		s.samples += samples
		s.bytes += len(body)
		return nil
	})
	return &s, err
}

// write spreads the requests evenly over the nodes. With three or six nodes, each sender always uses the same one.
func (r *scaleOutRun) write(ctx context.Context, s *senderBodies) error {
	g, ctx := errgroup.WithContext(ctx)
	for sender, bodies := range s.bySender {
		g.Go(func() error {
			for i, body := range bodies {
				if err := postWithRetries(ctx, r.base(sender+i*scaleOutSenders), body); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return g.Wait()
}

// postWithRetries repeats a write after the status 503, like a real sender. Twelve nodes can overload one machine.
func postWithRetries(ctx context.Context, base string, body []byte) error {
	const maxAttempts = 30
	for attempt := 1; ; attempt++ {
		status, err := load.Post(ctx, http.DefaultClient, base, body)
		if err != nil || status/100 == 2 {
			return err
		}
		if status != http.StatusServiceUnavailable || attempt == maxAttempts {
			return fmt.Errorf("a write returned status %d", status)
		}
		clock.Sleep(ctx, clock.Real{}, time.Second)
	}
}

// base returns the URL of the node for the ith client.
func (r *scaleOutRun) base(i int) string { return r.cluster.nodes[i%len(r.cluster.nodes)].Base }

// measureIdle records the median cost of several periods, because background jobs can run during some of them.
func (r *scaleOutRun) measureIdle(ctx context.Context) error {
	r.idle = clusterCost{}
	var periods []clusterCost
	for range scaleOutIdlePeriods {
		cost, err := r.costOf(ctx, func() error {
			clock.Sleep(ctx, clock.Real{}, scaleOutIdlePeriod)
			return ctx.Err()
		})
		if err != nil {
			return err
		}
		periods = append(periods, cost)
	}
	slices.SortFunc(periods, func(a, b clusterCost) int { return cmp.Compare(a.totalCPU(), b.totalCPU()) })
	r.idle.add(periods[len(periods)/2], 1/(scaleOutIdlePeriod+followerDelay).Seconds())
	return nil
}

// runRounds returns the mean costs of n rounds.
func (r *scaleOutRun) runRounds(ctx context.Context, n int) (*scaleOutResult, error) {
	var result scaleOutResult
	share := 1 / float64(n)
	for range n {
		scrape, err := r.generate(1)
		if err != nil {
			return nil, err
		}
		result.senderBytes += share * float64(scrape.bytes) / float64(scrape.samples)
		for _, step := range []struct {
			work   func() error
			mean   *clusterCost
			factor float64
		}{
			{func() error { return r.write(ctx, scrape) }, &result.sample, share / float64(scrape.samples)},
			{func() error { return r.evaluateRules(ctx) }, &result.rules, share},
			{func() error { return r.refreshDashboards(ctx) }, &result.reads, share},
			{func() error { return r.query(ctx, 0, "container_memory_working_set_bytes > 4e9") }, &result.filter, share},
			{func() error { return r.query(ctx, 0, "absent(kube_pod_info)") }, &result.absent, share},
		} {
			cost, err := r.costOf(ctx, step.work)
			if err != nil {
				return nil, err
			}
			step.mean.add(cost, step.factor)
		}
	}
	result.reads.add(result.rules, 1)
	return &result, nil
}

func (r *scaleOutRun) query(ctx context.Context, client int, expr string) error {
	if _, err := get(ctx, r.base(client)+request{expr: expr, end: r.data.Time()}.path()); err != nil {
		return fmt.Errorf("%s: %w", expr, err)
	}
	return nil
}

func (r *scaleOutRun) evaluateRules(ctx context.Context) error {
	for i, rule := range dayRules() {
		if err := r.query(ctx, i, rule.expr); err != nil {
			return err
		}
	}
	return nil
}

func (r *scaleOutRun) refreshDashboards(ctx context.Context) error {
	for viewer := range scaleOutViewers {
		for _, path := range slices.Concat(dayVariables(r.data.Time()), dayPanels(r.data.Time())) {
			if _, err := get(ctx, r.base(viewer)+path); err != nil {
				return fmt.Errorf("%s: %w", path, err)
			}
		}
	}
	return nil
}

// costOf returns the cost of work, net of the idle cost.
func (r *scaleOutRun) costOf(ctx context.Context, work func() error) (cost clusterCost, _ error) {
	bytesBegan := time.Now()
	sentBefore, err := r.sentBytes(ctx)
	if err != nil {
		return cost, err
	}
	cpuBegan := time.Now()
	used, err := r.cluster.cpuDuring(func() error {
		defer time.Sleep(followerDelay)
		return work()
	})
	if err != nil {
		return cost, err
	}
	for _, d := range used {
		cost.cpu = append(cost.cpu, d.Seconds())
	}
	cost.add(clusterCost{cpu: r.idle.cpu}, -time.Since(cpuBegan).Seconds())
	idleBytes := r.idle.bytes * time.Since(bytesBegan).Seconds()
	sentAfter, err := r.sentBytes(ctx)
	cost.bytes = sentAfter - sentBefore - idleBytes
	return cost, err
}

// sentBytes returns the bytes that all nodes have sent to each other.
func (r *scaleOutRun) sentBytes(ctx context.Context) (total float64, _ error) {
	for _, p := range r.cluster.nodes {
		metrics, err := load.Metrics(ctx, p.Base)
		if err != nil {
			return 0, err
		}
		for name, value := range metrics {
			if strings.HasPrefix(name, "strandline_cluster_sent_bytes_total{") {
				total += value
			}
		}
	}
	return total, nil
}
