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
	"time"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	podsPerTarget = 500 // 8,000 series, like the cAdvisor endpoint of a node
	// The cluster starts with one target per firstBytesPerTarget of its limit, and adds one per stepBytesPerTarget.
	firstBytesPerTarget, stepBytesPerTarget = 16 << 20, 192 << 20
	clusterScrapeInterval                   = time.Minute
	targetsTimeout                          = 5 * clusterScrapeInterval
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

// measureScrapingCluster adds targets to three nodes until a series or a target is rejected, and then kills a node.
func measureScrapingCluster(ctx context.Context, out *report, binary, serveArgs string, limit int64, dir string) (err error) {
	targets := &podTargets{pods: workload.NewPods(int(limit/minBytesPerPod), time.Now(), clusterScrapeInterval), file: filepath.Join(dir, "targets.json")}
	defer func() { err = errors.Join(err, targets.close()) }()
	if err := targets.add(int(limit / firstBytesPerTarget)); err != nil {
		return err
	}
	config := filepath.Join(dir, "scrape.yml")
	jobs := fmt.Sprintf("scrape_configs:\n- {job_name: kubelet, scrape_interval: %v, scrape_timeout: %[1]v, file_sd_configs: [{files: [%q]}]}\n", clusterScrapeInterval, targets.file)
	if err := os.WriteFile(config, []byte(jobs), 0o644); err != nil {
		return err
	}
	c, err := prepareTrio(&clusterOptions{serveArgs: serveArgs}, binary, dir, 8)
	if err != nil {
		return err
	}
	c.adjust = func(_ int, s peers.Spec) peers.Spec {
		return withinLimit(s, limit, dir).WithArgs("--scrape-config", config)
	}
	defer func() { err = errors.Join(err, c.kill()) }()
	if err := c.start(ctx); err != nil {
		return err
	}
	series, up, err := fillByScraping(ctx, c.nodes[0], targets, int(max(1, limit/stepBytesPerTarget)))
	if err != nil {
		return err
	}
	served, rules := requestPanels(ctx, c.nodes[0]), awaitRules(ctx, c.nodes[0])
	if err := c.nodes[2].Kill(); err != nil {
		return err
	}
	c.nodes[2] = nil
	upAfterLoss, err := awaitScrapes(ctx, c.nodes[0], len(targets.groups))
	if err != nil {
		return err
	}
	rss0, err0 := c.nodes[0].PeakRSS()
	rss1, err1 := c.nodes[1].PeakRSS()
	out.printf(`
## A cluster that scrapes

Three nodes store all series and share targets of %d pods, whose values are constant. Targets are added until a series or a target is
rejected, and one node is then killed. The nodes discover the targets in a file, so the memory excludes Kubernetes objects.
`, podsPerTarget)
	out.table("Limit", "Series", "Targets", "Up", "Up with two nodes", "Peak anonymous memory", "Peak RSS", "Panels served", "Rules")
	out.printf("| %.0f | %d | %d | %d | %d | %.0f | %.0f | %s | %s |\n", mib(limit), series, len(targets.groups), up, upAfterLoss,
		mib(max(c.nodes[0].PeakAnon(), c.nodes[1].PeakAnon())), mib(max(rss0, rss1)), served, rules)
	return errors.Join(err0, err1)
}

// fillByScraping adds step targets at a time until the node lacks some of their series. It returns the number of
// its series, and of the targets that are up.
func fillByScraping(ctx context.Context, p *peers.Process, targets *podTargets, step int) (series, up int, err error) {
	for {
		if up, err = awaitScrapes(ctx, p, len(targets.groups)); err != nil {
			return 0, 0, err
		}
		var status struct{ HeadStats struct{ NumSeries int } }
		if err := getData(ctx, http.DefaultClient, p.Base+"/api/v1/status/tsdb?limit=1", &status); err != nil {
			return 0, 0, err
		}
		if series = status.HeadStats.NumSeries; series < 16*targets.pods.Len() {
			return series, up, nil
		}
		if err := targets.add(step); err != nil {
			return 0, 0, err
		}
	}
}

// awaitScrapes waits until all targets have been scraped successfully since the call, or for targetsTimeout. It
// returns the number of such targets.
func awaitScrapes(ctx context.Context, p *peers.Process, want int) (up int, _ error) {
	for began := time.Now(); up < want && time.Since(began) < targetsTimeout; {
		if !clock.Sleep(ctx, clock.Real{}, 5*time.Second) {
			return 0, ctx.Err()
		}
		var status struct {
			ActiveTargets []struct {
				ScrapeURL, Health string
				LastScrape        time.Time
			}
		}
		if getData(ctx, http.DefaultClient, p.Base+"/api/v1/targets?state=active", &status) != nil {
			continue // during an election
		}
		scraped := map[string]bool{}
		for _, t := range status.ActiveTargets {
			if t.Health == "up" && t.LastScrape.After(began) {
				scraped[t.ScrapeURL] = true
			}
		}
		up = len(scraped)
	}
	return up, nil
}
