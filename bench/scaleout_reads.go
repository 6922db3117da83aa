package main

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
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
	scaleOutIdlePeriods  = 5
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

func (c *clusterCost) meanCPU() float64 { return c.totalCPU() / float64(len(c.cpu)) }

// readCosts has the mean costs on one cluster.
type readCosts struct {
	idle           clusterCost // per second
	rules          clusterCost // per round, like the following
	reads          clusterCost // rules and dashboards
	filter, absent clusterCost
}

// reads measures the same queries on each cluster.
func (b *scaleOut) reads(ctx context.Context) error {
	b.out.printf("\n## Reads\n\nEach cluster holds an hour of Kubernetes data with %d series. In each of %d rounds, it receives one scrape, each of the %d rules\n"+
		"of the day benchmark runs as an instant query on the next node, and each of %d viewers refreshes its dashboard.\n"+
		"The settings are the defaults. The figures are net of the idle cost, which varies, so a small figure can be negative.\n",
		16*b.pods, b.rounds, len(dayRules()), scaleOutViewers)
	var results []*readCosts
	for _, size := range b.sizes {
		err := b.withCluster(ctx, b.binary, size, nil, func(c *processCluster) error {
			run := readRun{cluster: c, pods: b.pods, rounds: b.rounds}
			result, err := run.measure(ctx)
			results = append(results, result)
			return err
		})
		if err != nil {
			return fmt.Errorf("%d nodes: %w", size.nodes, err)
		}
	}
	b.sizeTable()
	row := func(name string, value func(*readCosts) float64) { printRow(b.out, name, 1, results, value) }
	row("A round of rules: CPU ms of all nodes", func(r *readCosts) float64 { return r.rules.totalCPU() * 1e3 })
	row("The same, of the busiest node", func(r *readCosts) float64 { return slices.Max(r.rules.cpu) * 1e3 })
	row("The same, kB between nodes", func(r *readCosts) float64 { return r.rules.bytes / 1e3 })
	row("kB for `x > 4e9` with no result", func(r *readCosts) float64 { return r.filter.bytes / 1e3 })
	row("kB for `absent(x)`", func(r *readCosts) float64 { return r.absent.bytes / 1e3 })
	row("Read CPU time: busiest node, percent of the mean", func(r *readCosts) float64 { return 100 * slices.Max(r.reads.cpu) / r.reads.meanCPU() })
	row("Idle, per node: percent of a core", func(r *readCosts) float64 { return 100 * r.idle.meanCPU() })
	row("Idle, per node: kB sent per second", func(r *readCosts) float64 { return r.idle.bytes / 1e3 / float64(len(r.idle.cpu)) })
	return nil
}

// readRun measures the queries on one cluster.
type readRun struct {
	cluster      *processCluster
	pods, rounds int

	data *workload.KubernetesCluster
	idle clusterCost
}

func (r *readRun) measure(ctx context.Context) (*readCosts, error) {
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
	result.idle = r.idle
	return result, nil
}

// writeHistory writes an hour of samples. It ends early enough for all rounds to be in the past.
func (r *readRun) writeHistory(ctx context.Context) error {
	const scrapesPerBody = 10
	end := time.Now().Truncate(dayInterval).Add(-time.Duration(scaleOutWarmUpRounds+r.rounds) * dayInterval)
	r.data = workload.NewKubernetesCluster(workload.KubernetesOptions{
		Pods: r.pods, Lifetime: 3 * time.Hour, Span: time.Hour, Interval: dayInterval, Lanes: scaleOutSenders, End: end,
	})
	for r.data.Time().Before(end) {
		if err := r.write(ctx, scrapesPerBody); err != nil {
			return err
		}
	}
	return nil
}

// write stores the next scrapes, and spreads the requests evenly over the nodes.
func (r *readRun) write(ctx context.Context, scrapes int) error {
	var bySender [scaleOutSenders][][]byte
	err := r.data.Scrape(scrapes, func(sender, _ int, body []byte) error {
		bySender[sender] = append(bySender[sender], slices.Clone(body))
		return nil
	})
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	for sender, bodies := range bySender {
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
func (r *readRun) base(i int) string { return r.cluster.nodes[i%len(r.cluster.nodes)].Base }

// measureIdle records the median cost of several periods, because background jobs can run during some of them.
func (r *readRun) measureIdle(ctx context.Context) error {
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
func (r *readRun) runRounds(ctx context.Context, n int) (*readCosts, error) {
	var result readCosts
	share := 1 / float64(n)
	for round := range n {
		if err := r.write(ctx, 1); err != nil {
			return nil, err
		}
		time.Sleep(followerDelay)
		for _, step := range []struct {
			work func() error
			mean *clusterCost
		}{
			{func() error { return r.evaluateRules(ctx, round) }, &result.rules},
			{func() error { return r.refreshDashboards(ctx) }, &result.reads},
			{func() error { return r.query(ctx, 0, "container_memory_working_set_bytes > 4e9") }, &result.filter},
			{func() error { return r.query(ctx, 0, "absent(kube_pod_info)") }, &result.absent},
		} {
			cost, err := r.costOf(ctx, step.work)
			if err != nil {
				return nil, err
			}
			step.mean.add(cost, share)
		}
	}
	result.reads.add(result.rules, 1)
	return &result, nil
}

func (r *readRun) query(ctx context.Context, client int, expr string) error {
	if _, err := get(ctx, r.base(client)+request{expr: expr, end: r.data.Time()}.path()); err != nil {
		return fmt.Errorf("%s: %w", expr, err)
	}
	return nil
}

// evaluateRules rotates the rules over the nodes, so that the most expensive rule does not determine the busiest node.
func (r *readRun) evaluateRules(ctx context.Context, round int) error {
	for i, rule := range dayRules() {
		if err := r.query(ctx, round+i, rule.expr); err != nil {
			return err
		}
	}
	return nil
}

func (r *readRun) refreshDashboards(ctx context.Context) error {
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
func (r *readRun) costOf(ctx context.Context, work func() error) (cost clusterCost, _ error) {
	bytesBegan := time.Now()
	sentBefore, err := r.cluster.sentBytes(ctx)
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
	sentAfter, err := r.cluster.sentBytes(ctx)
	cost.bytes = sentAfter - sentBefore - idleBytes
	return cost, err
}
