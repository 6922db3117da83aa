package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/wal/testport"
)

// clusterOptions are the flags of the cluster measurements.
type clusterOptions struct {
	out                     *report
	binary, work, serveArgs string
	only, sickFaults        string
	kills, shards           int
	series, scrapes         int
	senders                 int
	offered                 float64
	idle                    time.Duration
	catchUpBytes            int64
}

// trio is a cluster of three processes.
type trio struct {
	o     *clusterOptions
	dir   string
	path  string
	peers string
	shard int
	nodes [3]*peers.Process
	// adjust, if set, changes how a node is run.
	adjust func(i int, spec peers.Spec) peers.Spec
}

func (c *trio) spec(i int) peers.Spec {
	args := []string{"--shards", strconv.Itoa(c.shard), "--self-scrape-interval", "0", "--cluster-node", nodeName(i), "--cluster-peers", c.peers}
	spec := peers.Strandline(c.path, append(args, strings.Fields(c.o.serveArgs)...)...)
	if c.adjust != nil {
		return c.adjust(i, spec)
	}
	return spec
}

func nodeName(i int) string { return fmt.Sprintf("n%d", i+1) }

// newTrio starts three nodes and waits until all are ready and share the leadership.
func newTrio(ctx context.Context, o *clusterOptions, path, dir string, shards int) (*trio, error) {
	c, err := prepareTrio(o, path, dir, shards)
	if err != nil {
		return nil, err
	}
	return c, c.start(ctx)
}

// prepareTrio chooses addresses and makes folders.
func prepareTrio(o *clusterOptions, path, dir string, shards int) (*trio, error) {
	c := &trio{o: o, dir: dir, path: path, shard: shards}
	var list []string
	for i := range c.nodes {
		addr, err := testport.Next()
		if err != nil {
			return nil, err
		}
		list = append(list, nodeName(i)+"="+addr)
		if err := os.MkdirAll(filepath.Join(dir, nodeName(i)), 0o755); err != nil {
			return nil, err
		}
	}
	c.peers = strings.Join(list, ",")
	return c, nil
}

func (c *trio) start(ctx context.Context) error {
	g, gctx := errgroup.WithContext(ctx)
	for i := range c.nodes {
		g.Go(func() (err error) {
			c.nodes[i], err = peers.Start(gctx, c.spec(i), filepath.Join(c.dir, nodeName(i)))
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return errors.Join(err, c.kill())
	}
	return awaitBalancedLeaders(ctx, c.nodes[:], c.shard)
}

func (c *trio) kill() error {
	var err error
	for _, p := range c.nodes {
		if p != nil {
			err = errors.Join(err, p.Kill())
		}
	}
	return err
}

// awaitBalancedLeaders waits until each node leads its share of the groups.
func awaitBalancedLeaders(ctx context.Context, nodes []*peers.Process, shards int) error {
	want := (shards + 1) / len(nodes)
	for {
		ok := true
		for _, p := range nodes {
			n, err := leads(ctx, p.Base)
			ok = ok && err == nil && n >= want
		}
		if ok {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// leads returns how many groups the node leads.
func leads(ctx context.Context, base string) (int, error) {
	var status struct{ Groups []struct{ Leads bool } }
	if err := getData(ctx, http.DefaultClient, base+"/api/v1/cluster/status", &status); err != nil {
		return 0, err
	}
	n := 0
	for _, g := range status.Groups {
		if g.Leads {
			n++
		}
	}
	return n, nil
}

func (c *trio) cpu() (total time.Duration, err error) {
	for _, p := range c.nodes {
		d, err := p.CPU()
		if err != nil {
			return 0, err
		}
		total += d
	}
	return total, nil
}

// counter sums one counter of /metrics over the nodes.
func (c *trio) counter(ctx context.Context, name string) (total float64, err error) {
	for _, p := range c.nodes {
		v, err := counter(ctx, p.Base, name)
		if err != nil {
			return 0, err
		}
		total += v
	}
	return total, nil
}

func counter(ctx context.Context, base, name string) (float64, error) {
	text, err := fetch(ctx, http.MethodGet, base+"/metrics")
	if err != nil {
		return 0, err
	}
	for line := range strings.SplitSeq(string(text), "\n") {
		if v, ok := strings.CutPrefix(line, name+" "); ok {
			return strconv.ParseFloat(v, 64)
		}
	}
	return 0, fmt.Errorf("%s has no %s", base, name)
}

func clusterBench(ctx context.Context, out *report, args []string) (err error) {
	o := clusterOptions{out: out}
	fs := out.flags()
	fs.StringVar(&o.binary, "strandline", "bin/strandline", "path of the Strandline binary")
	fs.StringVar(&o.work, "work", os.TempDir(), "directory for request bodies and server data")
	fs.StringVar(&o.serveArgs, "serve-args", "", "additional space-separated arguments for strandline serve")
	fs.StringVar(&o.only, "only", "", "run only one measurement: load, idle, latency, failover, loaded-failover, downtime, slow-disk, catchup or sick")
	fs.StringVar(&o.sickFaults, "sick-faults", "inbound,outbound,mute,deaf,alertmanager,delay,pauses", "comma-separated faults of the sick node")
	fs.IntVar(&o.kills, "kills", 50, "number of times to kill a node")
	fs.IntVar(&o.shards, "shards", 15, "number of shards; there is one more Raft group, for metadata")
	fs.IntVar(&o.series, "series", 32_000, "number of series; use at least 2,000 per sender, so that every sender has some")
	fs.IntVar(&o.scrapes, "scrapes", 80, "samples per series")
	fs.IntVar(&o.senders, "senders", 16, "number of sending connections, which correspond to the remote write shards of Prometheus")
	fs.Float64Var(&o.offered, "offered", 500_000, "samples per second at which fsyncs are compared")
	fs.DurationVar(&o.idle, "idle", 20*time.Second, "how long to measure the idle cluster")
	fs.Int64Var(&o.catchUpBytes, "catch-up-bytes", 1_000_000_000, "size of the blocks that a node must re-replicate")
	if err := fs.Parse(args); err != nil {
		return err
	}
	path, err := peers.Find(o.binary)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(o.work, "strandline-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	out.begin("Three-node cluster")
	out.printf("\nAll three nodes and the load generator share one machine. There is one Raft group per shard, and one for metadata.\n")
	out.table("Measurement", "Result")
	if o.only == "catchup" {
		return catchUp(ctx, &o, path, dir)
	}
	if o.only == "sick" {
		return measureSickNode(ctx, &o, path, dir)
	}
	if o.only != "" && o.only != "load" {
		return onlyOne(ctx, &o, o.only, path, dir)
	}
	bodies := filepath.Join(dir, "bodies")
	if _, err := workload.Fleet(bodies, workload.FleetOptions{Series: o.series, Scrapes: o.scrapes, Lanes: o.senders,
		End: time.Now().Add(-time.Minute).Truncate(10 * time.Second)}); err != nil {
		return err
	}
	single, err := singleCPU(ctx, &o, path, filepath.Join(dir, "single"), bodies)
	if err != nil {
		return err
	}
	if err := compareGroups(ctx, &o, path, dir, bodies, single); err != nil || o.only != "" {
		return err
	}
	for _, name := range []string{"loaded-failover", "downtime", "slow-disk"} {
		if err := onlyOne(ctx, &o, name, path, filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	if err := catchUp(ctx, &o, path, filepath.Join(dir, "catchup")); err != nil {
		return err
	}
	return measureSickNode(ctx, &o, path, dir)
}

// singleCPU is the CPU of one node without a cluster, in seconds a million samples.
func singleCPU(ctx context.Context, o *clusterOptions, path, dir, bodies string) (_ float64, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return 0, err
	}
	p, err := peers.Start(ctx, peers.Strandline(path, "--shards", strconv.Itoa(o.shards), "--self-scrape-interval", "0"), dir)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, p.Kill()) }() // again, if all goes well
	before, err := p.CPU()
	if err != nil {
		return 0, err
	}
	sent, err := o.send(ctx, p.Base, bodies, 0)
	if err != nil {
		return 0, err
	}
	after, err := p.CPU()
	v := (after - before).Seconds() / (float64(sent.Samples) / 1e6)
	o.out.result(fmt.Sprintf("Standalone server, %d senders", o.senders), "%.3f CPU seconds per million samples, %.0f samples per second", v, float64(sent.Samples)/sent.Wall.Seconds())
	if err != nil {
		return 0, err
	}
	return v, floor(ctx, o.out, p, dir, v, float64(sent.Samples)/1e6)
}

// floor says what three nodes must take at least: two of them do what a single node does
// when it starts after a SIGKILL, which is to read the log and apply it, and the third what
// it did before that. The network, and writing the log of two, come on top.
func floor(ctx context.Context, out *report, p *peers.Process, dir string, single, millions float64) error {
	if err := p.Kill(); err != nil {
		return err
	}
	again, err := peers.Start(ctx, p.Spec, dir)
	if err != nil {
		return err
	}
	replay, err := again.CPU()
	if err = errors.Join(err, again.Kill()); err != nil {
		return err
	}
	v := replay.Seconds() / millions
	out.result("Lower bound for the CPU time of three nodes, relative to a standalone server", "%.2f (WAL replay uses %.3f CPU seconds per million samples)", (single+2*v)/single, v)
	return nil
}

func (o *clusterOptions) send(ctx context.Context, base, bodies string, rate float64) (load.Result, error) {
	f, err := workload.Open(bodies, o.senders)
	if err != nil {
		return load.Result{}, err
	}
	r, err := load.Offer(ctx, base, f, o.senders, rate)
	return r, errors.Join(err, f.Close())
}

// compareGroups loads a cluster of one shard and one of many, at full and at an
// offered rate, and measures the rest on the latter.
func compareGroups(ctx context.Context, o *clusterOptions, path, dir, bodies string, single float64) (err error) {
	var fsyncs [2]float64
	for k, shards := range []int{1, o.shards} {
		c, err := newTrio(ctx, o, path, filepath.Join(dir, fmt.Sprint("cluster", shards)), shards)
		if err != nil {
			return err
		}
		_, err = c.loaded(ctx, bodies, single, 0)
		if err == nil {
			fsyncs[k], err = c.loaded(ctx, bodies, single, o.offered)
		}
		if err == nil && k == 1 {
			o.out.result(fmt.Sprintf("Fsyncs per sample at %.0f samples per second, %d groups relative to 2", o.offered, o.shards+1), "%.2f", fsyncs[1]/fsyncs[0])
			if o.only == "" {
				err = c.restMeasured(ctx)
			}
		}
		if err = errors.Join(err, c.kill()); err != nil {
			return err
		}
	}
	return nil
}

// onlyOne measures one thing on a new cluster.
func onlyOne(ctx context.Context, o *clusterOptions, name, path, dir string) (err error) {
	measure, ok := map[string]func(*trio, context.Context) error{
		"idle": (*trio).idleCPU, "latency": (*trio).latency, "failover": (*trio).failover,
		"loaded-failover": underLoad((*trio).loadedFailover), "downtime": underLoad((*trio).downtime), "slow-disk": underLoad((*trio).slowDisk),
	}[name]
	if !ok {
		return fmt.Errorf("invalid --only %s: use load, idle, latency, failover, loaded-failover, downtime, slow-disk, catchup or sick", name)
	}
	c, err := newTrio(ctx, o, path, dir, o.shards)
	if err != nil {
		return err
	}
	return errors.Join(measure(c, ctx), c.kill())
}

func (c *trio) restMeasured(ctx context.Context) error {
	if err := c.idleCPU(ctx); err != nil {
		return err
	}
	if err := c.latency(ctx); err != nil {
		return err
	}
	return c.failover(ctx)
}

// loaded sends the bodies, at a rate or (0) as fast as it goes, and returns the fsyncs
// of all nodes a million samples. A second round finds its samples stored already, which
// costs the log and the network the same.
func (c *trio) loaded(ctx context.Context, bodies string, single, rate float64) (float64, error) {
	cpu, err1 := c.cpu()
	syncs, err2 := c.counter(ctx, "strandline_log_fsyncs_total")
	sent, err3 := c.o.send(ctx, c.nodes[0].Base, bodies, rate)
	if err := errors.Join(err1, err2, err3); err != nil {
		return 0, err
	}
	time.Sleep(time.Second) // the followers' share
	cpu2, err1 := c.cpu()
	syncs2, err2 := c.counter(ctx, "strandline_log_fsyncs_total")
	millions := float64(sent.Samples) / 1e6
	v := (cpu2 - cpu).Seconds() / millions
	if rate > 0 {
		c.o.out.result(fmt.Sprintf("Fsyncs per million samples at %.0f samples per second, %d groups", rate, c.shard+1), "%.0f", (syncs2-syncs)/millions)
	} else {
		c.o.out.result(fmt.Sprintf("CPU time of three nodes relative to a standalone server, %d groups", c.shard+1),
			"%.2f (%.3f CPU seconds per million samples, %.0f samples per second, %d retries)", v/single, v, float64(sent.Samples)/sent.Wall.Seconds(), sent.Retries)
	}
	return (syncs2 - syncs) / millions, errors.Join(err1, err2)
}

func (c *trio) idleCPU(ctx context.Context) error {
	var before [3]time.Duration
	for i, p := range c.nodes {
		var err error
		if before[i], err = p.CPU(); err != nil {
			return err
		}
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(c.o.idle):
	}
	var usage []string
	for i, p := range c.nodes {
		after, err := p.CPU()
		if err != nil {
			return err
		}
		usage = append(usage, fmt.Sprintf("%.1f%%", 100*(after-before[i]).Seconds()/c.o.idle.Seconds()))
	}
	c.o.out.result(fmt.Sprintf("Idle CPU usage per node, %d groups", c.shard+1), "%s of a core", strings.Join(usage, ", "))
	return nil
}

// failover reports the write pause after a node is killed.
func (c *trio) failover(ctx context.Context) error {
	gaps, err := writePauses(ctx, c.nodes[:], c.shard, c.o.kills)
	if err != nil {
		return err
	}
	if n := len(gaps); n > 0 {
		c.o.out.result(fmt.Sprintf("Write pause after SIGKILL of a node that leads a third of %d groups, %d runs", c.shard+1, n),
			"p50 %v, p99 %v, worst %v", ms(gaps[n/2]), ms(gaps[n*99/100]), ms(gaps[n-1]))
	}
	return nil
}

// writePauses kills and restarts each of three nodes in turn, and replaces it in nodes. It returns the
// sorted times until another node has stored a write to all shards.
func writePauses(ctx context.Context, nodes []*peers.Process, shards, kills int) ([]time.Duration, error) {
	var pauses []time.Duration
	body, err := small(7, lightSeries)
	if err != nil {
		return nil, err
	}
	for k := range kills {
		if err := awaitBalancedLeaders(ctx, nodes, shards); err != nil {
			return nil, err
		}
		victim := k % 3
		contact := nodes[(victim+1)%3].Base
		if err := nodes[victim].Kill(); err != nil {
			return nil, err
		}
		pause, err := awaitWrite(ctx, contact, body)
		if err != nil {
			return nil, fmt.Errorf("kill %d: %w", k, err)
		}
		pauses = append(pauses, pause)
		nodes[victim], err = peers.Start(ctx, nodes[victim].Spec, nodes[victim].Dir)
		if err != nil {
			return nil, err
		}
	}
	slices.Sort(pauses)
	return pauses, nil
}

// awaitWrite sends a write until it succeeds, and returns how long that took.
func awaitWrite(ctx context.Context, base string, body []byte) (time.Duration, error) {
	begin := time.Now()
	for {
		rctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		status, err := load.Post(rctx, http.DefaultClient, base, body)
		cancel()
		if err == nil && status/100 == 2 {
			return time.Since(begin), nil
		}
		if ctx.Err() != nil || time.Since(begin) > time.Minute {
			return 0, fmt.Errorf("no write succeeded within a minute: status %d: %w", status, err)
		}
	}
}
