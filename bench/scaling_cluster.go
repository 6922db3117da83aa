package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/wal/testport"
)

// processCluster is a cluster of processes on this machine.
type processCluster struct {
	dir      string
	founders int // the first nodes bootstrap the cluster, and the others can join
	specs    []peers.Spec
	nodes    []*peers.Process // nil if it is not running
}

// newProcessCluster prepares the nodes of a cluster, but does not start them. A single node is a standalone server.
func newProcessCluster(binary, dir string, founders, joiners int, args []string) (*processCluster, error) {
	size := founders + joiners
	c := &processCluster{dir: dir, founders: founders, nodes: make([]*peers.Process, size)}
	var addrs, peerList []string
	for i := range size {
		addr, err := testport.Next()
		if err != nil {
			return nil, err
		}
		addrs = append(addrs, addr)
		if i < founders {
			peerList = append(peerList, nodeName(i)+"="+addr)
		}
	}
	for i := range size {
		spec := peers.Strandline(binary, args...)
		switch {
		case i >= founders:
			spec = spec.WithArgs("--cluster-node", nodeName(i), "--cluster-listen", addrs[i], "--cluster-join", addrs[founders-1])
		case size > 1:
			spec = spec.WithArgs("--cluster-node", nodeName(i), "--cluster-peers", strings.Join(peerList, ","))
		}
		var err error
		if spec.Addr, err = testport.Next(); err != nil {
			return nil, err
		}
		c.specs = append(c.specs, spec)
	}
	return c, nil
}

// newZonedCluster prepares six nodes in three zones. The first five bootstrap the cluster, and the sixth can join.
func newZonedCluster(binary, dir string, shards int, args []string) (*processCluster, error) {
	common := []string{"--shards", strconv.Itoa(shards), "--self-scrape-interval=0", "--cluster-heal-after=5s", "--cluster-auto-add=true"}
	c, err := newProcessCluster(binary, dir, 5, 1, append(common, args...))
	if err != nil {
		return nil, err
	}
	for i, zone := range "aabbca" {
		c.specs[i] = c.specs[i].WithArgs("--cluster-zone", string(zone))
	}
	return c, nil
}

// start starts nodes concurrently, and waits until they are ready.
func (c *processCluster) start(ctx context.Context, nodes ...int) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, i := range nodes {
		g.Go(func() (err error) {
			c.nodes[i], err = peers.Start(ctx, c.specs[i], filepath.Join(c.dir, nodeName(i)))
			return err
		})
	}
	return g.Wait()
}

// end ends nodes concurrently. It skips those that are not running.
func (c *processCluster) end(how func(*peers.Process) error, nodes ...int) error {
	var g errgroup.Group
	for _, i := range nodes {
		if p := c.nodes[i]; p != nil {
			c.nodes[i] = nil
			g.Go(func() error { return how(p) })
		}
	}
	return g.Wait()
}

func (c *processCluster) kill(nodes ...int) error { return c.end((*peers.Process).Kill, nodes...) }

func (c *processCluster) stop(nodes ...int) error {
	return c.end(func(p *peers.Process) error { _, err := p.Stop(); return err }, nodes...)
}

// cpu returns the CPU time that each running node has used.
func (c *processCluster) cpu() (times []time.Duration, _ error) {
	for _, p := range c.nodes {
		if p == nil {
			continue
		}
		used, err := p.CPU()
		if err != nil {
			return nil, err
		}
		times = append(times, used)
	}
	return times, nil
}

// cpuDuring returns the CPU time that each running node uses while fn runs.
func (c *processCluster) cpuDuring(fn func() error) ([]time.Duration, error) {
	before, err := c.cpu()
	if err = errors.Join(err, fn()); err != nil {
		return nil, err
	}
	after, err := c.cpu()
	for i := range after {
		after[i] -= before[i]
	}
	return after, err
}

// base returns the URL of the last node of the bootstrap. In a zoned cluster, it is the only one in its zone.
func (c *processCluster) base() string { return "http://" + c.specs[c.founders-1].Addr }

// await polls the status until done returns true. Polling is infrequent, because a status involves all nodes.
func (c *processCluster) await(ctx context.Context, what string, done func(*cluster.Status) bool) (*cluster.Status, error) {
	for deadline := time.Now().Add(5 * time.Minute); time.Now().Before(deadline); {
		var s cluster.Status
		if err := getData(ctx, http.DefaultClient, c.base()+"/api/v1/cluster/status", &s); err != nil || done(&s) {
			return &s, err
		}
		time.Sleep(500 * time.Millisecond)
	}
	return nil, fmt.Errorf("timed out waiting for %s", what)
}

// settled waits until no replica is missing or moving, and no leadership has moved for two seconds.
func (c *processCluster) settled(ctx context.Context) (*cluster.Status, error) {
	last, since := "", time.Now()
	return c.await(ctx, "the cluster to settle", func(s *cluster.Status) bool {
		var leaders []string
		for _, g := range s.Groups {
			leaders = append(leaders, g.Leader)
		}
		if now := fmt.Sprint(leaders); now != last || slices.Contains(leaders, "") || s.Plan.Open() || len(s.UnderReplicated)+len(s.ZoneWarnings) > 0 {
			last, since = now, time.Now()
		}
		return time.Since(since) > 2*time.Second
	})
}

// administer posts an action, with its parameters, to the cluster administration API.
func (c *processCluster) administer(ctx context.Context, action string) error {
	_, err := fetch(ctx, http.MethodPost, c.base()+"/api/v1/admin/cluster/"+action)
	return err
}

// balance waits until replicas and leaders are spread evenly.
func (c *processCluster) balance(ctx context.Context) error {
	if len(c.nodes) == 1 {
		return nil
	}
	if _, err := c.settled(ctx); err != nil {
		return err
	}
	if err := c.administer(ctx, "rebalance"); err != nil {
		return err
	}
	_, err := c.settled(ctx)
	return err
}

// sentBytes returns the bytes that all nodes have sent to each other.
func (c *processCluster) sentBytes(ctx context.Context) (total float64, _ error) {
	for _, p := range c.nodes {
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

// replicationCounters are totals since the start of a cluster.
type replicationCounters struct {
	entries float64 // committed by all Raft groups
	bytes   float64 // sent between nodes
}

// replication returns the current counters, which are zero for a standalone server.
func (c *processCluster) replication(ctx context.Context) (total replicationCounters, err error) {
	if len(c.nodes) == 1 {
		return total, nil
	}
	total.bytes, err = c.sentBytes(ctx)
	if err != nil {
		return total, err
	}
	s, err := c.await(ctx, "the commit index of every group", func(s *cluster.Status) bool {
		return !slices.ContainsFunc(s.Groups, func(g cluster.GroupStatus) bool { return g.Commit == 0 })
	})
	if err != nil {
		return total, err
	}
	for _, g := range s.Groups {
		total.entries += float64(g.Commit)
	}
	return total, nil
}
