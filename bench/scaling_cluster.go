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

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/cluster"
)

// zonedCluster is a cluster of processes in three zones. The first five bootstrap it, and the sixth can join.
type zonedCluster struct {
	dir   string
	specs []peers.Spec
	nodes []*peers.Process // nil if it is not running
}

// nodeZones has the zone of each node.
const nodeZones = "aabbca"

func newZonedCluster(binary, dir string, shards int, args []string) (*zonedCluster, error) {
	c := &zonedCluster{dir: dir, nodes: make([]*peers.Process, len(nodeZones))}
	var founders, addrs []string
	for len(addrs) < 2*len(nodeZones) {
		addr, err := peers.FreeAddr()
		if err != nil {
			return nil, err
		}
		if !slices.Contains(addrs, addr) {
			addrs = append(addrs, addr)
		}
	}
	for i := range 5 {
		founders = append(founders, nodeName(i)+"="+addrs[2*i])
	}
	for i, zone := range nodeZones {
		membership := []string{"--cluster-peers", strings.Join(founders, ",")}
		if i >= len(founders) {
			membership = []string{"--cluster-listen", addrs[2*i], "--cluster-join", addrs[2*(len(founders)-1)]}
		}
		spec := peers.Strandline(binary, slices.Concat(membership, []string{"--shards", strconv.Itoa(shards), "--self-scrape-interval=0",
			"--cluster-node", nodeName(i), "--cluster-zone", string(zone), "--cluster-heal-after=5s", "--cluster-auto-add=true"}, args)...)
		spec.Addr = addrs[2*i+1]
		c.specs = append(c.specs, spec)
	}
	return c, nil
}

// start starts nodes concurrently, and waits until they are ready.
func (c *zonedCluster) start(ctx context.Context, nodes ...int) error {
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
func (c *zonedCluster) end(how func(*peers.Process) error, nodes ...int) error {
	var g errgroup.Group
	for _, i := range nodes {
		if p := c.nodes[i]; p != nil {
			c.nodes[i] = nil
			g.Go(func() error { return how(p) })
		}
	}
	return g.Wait()
}

func (c *zonedCluster) kill(nodes ...int) error { return c.end((*peers.Process).Kill, nodes...) }

func (c *zonedCluster) stop(nodes ...int) error {
	return c.end(func(p *peers.Process) error { _, err := p.Stop(); return err }, nodes...)
}

// cpu returns the CPU time that each running node has used.
func (c *zonedCluster) cpu() (times []time.Duration, _ error) {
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
func (c *zonedCluster) cpuDuring(fn func() error) ([]time.Duration, error) {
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

// base returns the URL of the last node of the bootstrap, which is the only one in its zone.
func (c *zonedCluster) base() string { return "http://" + c.specs[4].Addr }

// await polls the status until done returns true. Polling is infrequent, because a status involves all nodes.
func (c *zonedCluster) await(ctx context.Context, what string, done func(*cluster.Status) bool) (*cluster.Status, error) {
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
func (c *zonedCluster) settled(ctx context.Context) (*cluster.Status, error) {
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
func (c *zonedCluster) administer(ctx context.Context, action string) error {
	_, err := fetch(ctx, http.MethodPost, c.base()+"/api/v1/admin/cluster/"+action)
	return err
}
