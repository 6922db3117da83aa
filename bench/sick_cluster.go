package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/cluster"
)

const (
	sickClusterPort = 9701
	// workUnits is the number of scrape targets, and of rule groups.
	workUnits = 12
)

// workingTrio is a trio on a peers.Network, in which node i is host i+1. It scrapes and sends alerts.
type workingTrio struct {
	*trio
	network          *peers.Network
	servers          []*http.Server
	alertmanagerPort int
}

// start starts the cluster, and waits until every node has leaderships and work. Call close even if it fails.
func (c *workingTrio) start(ctx context.Context) error {
	exporter, err := c.serve("steady 1\n")
	if err != nil {
		return err
	}
	alertmanager, err := c.serve("")
	if err != nil {
		return err
	}
	c.alertmanagerPort = alertmanager.Port

	rules, jobs := "groups:\n", "global: {scrape_interval: 5s}\nscrape_configs:\n"
	for i := range workUnits {
		rules += fmt.Sprintf("- {name: g%d, interval: 5s, rules: [{alert: A%[1]d, expr: vector(1)}]}\n", i)
		jobs += fmt.Sprintf("- {job_name: j%d, static_configs: [{targets: [%q]}]}\n", i, exporter)
	}
	rulesFile, jobsFile := filepath.Join(c.dir, "rules.yml"), filepath.Join(c.dir, "scrape.yml")
	if err := errors.Join(os.WriteFile(rulesFile, []byte(rules), 0o644), os.WriteFile(jobsFile, []byte(jobs), 0o644)); err != nil {
		return err
	}
	var members []string
	for i := range c.nodes {
		members = append(members, fmt.Sprintf("%s=%s:%d", nodeName(i), c.network.Addr(i+1), sickClusterPort))
	}
	c.peers = strings.Join(members, ",")
	c.adjust = func(i int, spec peers.Spec) peers.Spec {
		spec.Addr = c.network.Addr(i+1) + ":9595"
		spec.Wrapper = c.network.Command(i + 1)
		spec.Dial = peers.Dial
		return spec.WithArgs("--insecure", "--cluster-insecure", "--self-alerts=false",
			"--rule-files", rulesFile, "--scrape-config", jobsFile, "--alertmanagers", "http://"+alertmanager.String())
	}
	if err := c.trio.start(ctx); err != nil {
		return err
	}
	for i := range c.nodes {
		if _, err := c.awaitWork(ctx, []int{i}, work{groups: 1, targets: 1}); err != nil {
			return err
		}
	}
	return nil
}

// serve starts an HTTP server that the nodes can reach, and that responds to every request with text.
func (c *workingTrio) serve(text string) (*net.TCPAddr, error) {
	listener, err := c.network.Listen()
	if err != nil {
		return nil, err
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, text) // the node may have been killed
	})}
	c.servers = append(c.servers, server)
	go func() { _ = server.Serve(listener) }() // returns when the server is closed
	return listener.Addr().(*net.TCPAddr), nil
}

func (c *workingTrio) close() error {
	err := c.kill()
	for _, server := range c.servers {
		err = errors.Join(err, server.Close())
	}
	return errors.Join(err, c.network.Close())
}

func otherNodes(i int) []int { return []int{(i + 1) % 3, (i + 2) % 3} }

func (c *workingTrio) groups(ctx context.Context, node int) ([]cluster.GroupStatus, error) {
	var status cluster.Status
	err := getData(ctx, http.DefaultClient, c.nodes[node].Base+"/api/v1/cluster/status", &status)
	return status.Groups, err
}

func (c *workingTrio) metadataLeader(ctx context.Context) (int, error) {
	for i := range c.nodes {
		groups, err := c.groups(ctx, i)
		if err != nil || slices.ContainsFunc(groups, func(g cluster.GroupStatus) bool { return g.Group == "metadata" && g.Leads }) {
			return i, err
		}
	}
	return 0, errors.New("the metadata group has no leader")
}

// work counts rule groups and scrape targets.
type work struct{ groups, targets int }

func (c *workingTrio) workOf(ctx context.Context, nodes []int) (sum work, _ error) {
	for _, i := range nodes {
		metrics, err := fetch(ctx, http.MethodGet, c.nodes[i].Base+"/metrics")
		if err != nil {
			return sum, err
		}
		for line := range strings.SplitSeq(string(metrics), "\n") {
			series, value, _ := strings.Cut(line, "} ")
			switch name, _, _ := strings.Cut(series, "{"); name {
			case "strandline_rule_group_last_duration_seconds":
				sum.groups++
			case "prometheus_target_scrape_pool_targets":
				targets, err := strconv.Atoi(value)
				if err != nil {
					return sum, err
				}
				sum.targets += targets
			}
		}
	}
	return sum, nil
}

// awaitWork returns how long it took until the nodes together had at least the given work.
func (c *workingTrio) awaitWork(ctx context.Context, nodes []int, want work) (time.Duration, error) {
	const timeout = 3 * time.Minute
	for begin := time.Now(); ; time.Sleep(250 * time.Millisecond) {
		got, err := c.workOf(ctx, nodes)
		if err != nil || got.groups >= want.groups && got.targets >= want.targets {
			return time.Since(begin), err
		}
		if time.Since(begin) > timeout {
			return 0, fmt.Errorf("after %v, the nodes have %+v instead of %+v", timeout, got, want)
		}
	}
}
