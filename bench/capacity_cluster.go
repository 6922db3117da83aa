package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	podsPerTarget   = 500
	seriesPerTarget = 16 * podsPerTarget // like the cAdvisor endpoint of a node
	// The number of targets that await their first scrape is limited, so that the cluster grows only as fast as the machine
	// allows. It is one per earlyBytesPerTarget of the limit until the cluster has one target per nearlyFullBytesPerTarget,
	// and then one per lateBytesPerTarget.
	earlyBytesPerTarget, nearlyFullBytesPerTarget, lateBytesPerTarget = 48 << 20, 9 << 20, 256 << 20
	clusterScrapeInterval                                             = time.Minute
	targetsTimeout                                                    = 5 * clusterScrapeInterval
	targetsPollInterval                                               = 5 * time.Second
	// The nodes share the processors of one machine. With the default timeouts, they would take each other's pauses for failures.
	sharedHeartbeat, sharedCommitTimeout = 5 * time.Second, 30 * time.Second
)

// podTargets are the exporters of a growing Kubernetes cluster, which the nodes discover in a file.
type podTargets struct {
	pods    *workload.Pods
	file    string
	servers []*http.Server
	groups  []targetGroup
}

type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels"`
}

// add starts n more exporters.
func (t *podTargets) add(n int) error {
	for range n {
		labels := map[string]string{"cluster": "prod-eu-west-1", "prometheus": "monitoring/k8s", "endpoint": "https-metrics", "job": "kubelet",
			"service": "kubelet", "metrics_path": "/metrics/cadvisor", "instance": fmt.Sprintf("10.0.100.%d:10250", len(t.groups)),
			"node": fmt.Sprintf("ip-10-0-100-%d.eu-west-1.compute.internal", len(t.groups))}
		first := t.pods.Len()
		t.pods.Add(podsPerTarget)
		text, err := t.pods.Exposition(first, t.pods.Len(), slices.Collect(maps.Keys(labels)))
		if err != nil {
			return err
		}
		addr, err := t.serve(text)
		if err != nil {
			return err
		}
		t.groups = append(t.groups, targetGroup{[]string{addr}, labels})
	}
	list, err := json.Marshal(t.groups)
	if err != nil {
		return err
	}
	if err := os.WriteFile(t.file+".tmp", list, 0o644); err != nil {
		return err
	}
	return os.Rename(t.file+".tmp", t.file)
}

func (t *podTargets) serve(text []byte) (addr string, _ error) {
	var body bytes.Buffer
	w, _ := gzip.NewWriterLevel(&body, gzip.BestSpeed) // the level is valid
	_, _ = w.Write(text)                               // writes to memory
	_ = w.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4")
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write(body.Bytes()) // a failed scrape shows in up
	})}
	t.servers = append(t.servers, server)
	go func() { _ = server.Serve(listener) }() // returns when the server is closed
	return listener.Addr().String(), nil
}

func (t *podTargets) close() (err error) {
	for _, server := range t.servers {
		err = errors.Join(err, server.Close())
	}
	return err
}

// measureScrapingCluster adds targets to three nodes until a series or a target is rejected, and then kills a node. It
// returns the number of series. dir must contain the rule file.
func measureScrapingCluster(ctx context.Context, out *report, binary, serveArgs string, limit int64, dir string) (series int, err error) {
	targets := &podTargets{pods: workload.NewPods(int(limit/minBytesPerPod), time.Now(), clusterScrapeInterval), file: filepath.Join(dir, "targets.json")}
	defer func() { err = errors.Join(err, targets.close()) }()
	if err := targets.add(1); err != nil {
		return 0, err
	}
	config := filepath.Join(dir, "scrape.yml")
	jobs := fmt.Sprintf("scrape_configs:\n- {job_name: kubelet, scrape_interval: %v, scrape_timeout: %[1]v, file_sd_configs: [{files: [%q]}]}\n", clusterScrapeInterval, targets.file)
	if err := os.WriteFile(config, []byte(jobs), 0o644); err != nil {
		return 0, err
	}
	c, err := prepareTrio(&clusterOptions{serveArgs: serveArgs}, binary, dir, 8)
	if err != nil {
		return 0, err
	}
	c.adjust = func(_ int, s peers.Spec) peers.Spec {
		return withinLimit(s, limit, dir).WithArgs("--scrape-config", config,
			"--cluster-heartbeat", sharedHeartbeat.String(), "--cluster-commit-timeout", sharedCommitTimeout.String())
	}
	defer func() { err = errors.Join(err, c.kill()) }()
	if err := c.start(ctx); err != nil {
		return 0, err
	}
	if err := fillByScraping(ctx, c.nodes[0], targets, limit); err != nil {
		return 0, err
	}
	up, err := awaitScrapes(ctx, c.nodes[0], len(targets.groups))
	if err != nil {
		return 0, err
	}
	series, err = awaitHeadSeries(ctx, c.nodes[0])
	if err != nil {
		return 0, err
	}
	served, rules := requestPanels(ctx, c.nodes[0]), awaitRules(ctx, c.nodes[0])
	if err := c.nodes[2].Kill(); err != nil {
		return 0, err
	}
	c.nodes[2] = nil
	upAfterLoss, err := awaitScrapes(ctx, c.nodes[0], len(targets.groups))
	if err != nil {
		return 0, err
	}
	rss0, err0 := c.nodes[0].PeakRSS()
	rss1, err1 := c.nodes[1].PeakRSS()
	out.printf(`
## A cluster that scrapes

Three nodes store all series and share targets of %d pods, whose values are constant. Targets are added until a series or a target is
rejected, and one node is then killed. The nodes discover the targets in a file, so the memory excludes Kubernetes objects.
Because they share one machine, they have a cluster-heartbeat of %v and a cluster-commit-timeout of %v.
The scrape interval is %v.
`, podsPerTarget, sharedHeartbeat, sharedCommitTimeout, clusterScrapeInterval)
	out.table("Limit", "Series", "Targets", "Up", "Up with two nodes", "Peak anonymous memory", "Peak RSS", "Panels served", "Rules")
	out.printf("| %.0f | %d | %d | %d | %d | %.0f | %.0f | %s | %s |\n", mib(limit), series, len(targets.groups), up, upAfterLoss,
		mib(max(c.nodes[0].PeakAnon(), c.nodes[1].PeakAnon())), mib(max(rss0, rss1)), served, rules)
	return series, errors.Join(err0, err1)
}

// fillByScraping adds targets until a series or a target is rejected for lack of memory. It fails if
// the series stop growing for any other reason, because their number is then not the capacity.
func fillByScraping(ctx context.Context, p *peers.Process, targets *podTargets, limit int64) error {
	stored := -1
	for grown := time.Now(); time.Since(grown) < targetsTimeout; {
		if !clock.Sleep(ctx, clock.Real{}, targetsPollInterval) {
			return ctx.Err()
		}
		if slices.ContainsFunc(activeTargets(ctx, p), activeTarget.lacksMemory) {
			return nil
		}
		series, err := headSeries(ctx, p)
		if err != nil || series <= stored {
			continue // A busy node can reject the request.
		}
		stored = series
		grown = time.Now()
		fmt.Fprintf(os.Stderr, "%d series, %d targets\n", stored, len(targets.groups))
		scraped := int64(stored / seriesPerTarget)
		early := min(scraped+limit/earlyBytesPerTarget, limit/nearlyFullBytesPerTarget)
		want := max(early, scraped+max(1, limit/lateBytesPerTarget))
		if err := targets.add(int(want) - len(targets.groups)); err != nil {
			return err
		}
	}
	return fmt.Errorf("the cluster stopped at %d of %d series without reaching a memory limit; it may need more CPU time", stored, seriesPerTarget*len(targets.groups))
}

// headSeries reads the metrics of a node, because /api/v1/status/tsdb would read all of its series.
func headSeries(ctx context.Context, p *peers.Process) (int, error) {
	series, err := counter(ctx, p.Base, "strandline_head_series")
	return int(series), err
}

// awaitHeadSeries retries headSeries for up to targetsTimeout, because a full node can reject the request.
func awaitHeadSeries(ctx context.Context, p *peers.Process) (int, error) {
	began := time.Now()
	for {
		series, err := headSeries(ctx, p)
		if err == nil || time.Since(began) > targetsTimeout || !clock.Sleep(ctx, clock.Real{}, targetsPollInterval) {
			return series, err
		}
	}
}

type activeTarget struct {
	ScrapeURL, Health, LastError string
	LastScrape                   time.Time
}

func (t activeTarget) lacksMemory() bool {
	return strings.Contains(t.LastError, "not enough memory for new series") || strings.Contains(t.LastError, "scrape memory limit exceeded")
}

// activeTargets returns the targets of all nodes, or none during an election.
func activeTargets(ctx context.Context, p *peers.Process) []activeTarget {
	var status struct{ ActiveTargets []activeTarget }
	if getData(ctx, http.DefaultClient, p.Base+"/api/v1/targets?state=active", &status) != nil {
		return nil
	}
	return status.ActiveTargets
}

// awaitScrapes waits until all targets have been scraped successfully since the call, or for targetsTimeout. It
// returns the number of such targets.
func awaitScrapes(ctx context.Context, p *peers.Process, want int) (up int, _ error) {
	for began := time.Now(); up < want && time.Since(began) < targetsTimeout; {
		if !clock.Sleep(ctx, clock.Real{}, targetsPollInterval) {
			return 0, ctx.Err()
		}
		scraped := map[string]bool{}
		for _, t := range activeTargets(ctx, p) {
			if t.Health == "up" && t.LastScrape.After(began) {
				scraped[t.ScrapeURL] = true
			}
		}
		up = len(scraped)
	}
	return up, nil
}
