package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/wal/clock"
)

// clusterUsage is the total of three nodes.
type clusterUsage struct{ cpuSeconds, fsyncs float64 }

// compareTargetSizes lets two clusters scrape the same number of series at the same time, from small and from large targets.
func (r *scrapeRun) compareTargetSizes(ctx context.Context, out *report, scenario scrapeScenario) (err error) {
	fleets := []scrapeScenario{{name: "500", kinds: podFleet(500, 50)}, {name: "10", kinds: podFleet(10, 2745)}}
	var clusters []*trio
	for _, fleet := range fleets {
		config, stop := serveTargets(fleet, r.interval)
		defer stop()
		c, startErr := r.startCluster(ctx, filepath.Join(r.dir, scenario.name+fleet.name), config)
		if startErr != nil {
			return startErr
		}
		defer func() { err = errors.Join(err, c.kill()) }()
		clusters = append(clusters, c)
	}
	window := time.Duration(r.scrapes) * r.interval
	before, err := usageAfter(ctx, clusters, scrapeWarmUp*r.interval)
	if err != nil {
		return err
	}
	after, err := usageAfter(ctx, clusters, window)
	if err != nil {
		return err
	}
	end := time.Now()
	time.Sleep(time.Second) // for the scrapes in flight

	out.printf("\n## %s\n\nTwo clusters with 8 shards run at the same time. Each stores 27,500 series, including `up` and the `scrape_` series.\n"+
		"The figures are the totals of three nodes, and include their idle work.\n", scenario.description)
	out.table("Targets", "Samples", "CPU milliseconds per second", "Fsyncs per second")
	cpu := make([]float64, len(clusters))
	for i, c := range clusters {
		samples, err := r.storedSamples(ctx, c.nodes[0], fleets[i], end)
		if err != nil {
			return fmt.Errorf("%s targets: %w", fleets[i].name, err)
		}
		cpu[i] = (after[i].cpuSeconds - before[i].cpuSeconds) / window.Seconds()
		out.printf("| %s | %.0f | %.1f | %.1f |\n", fleets[i].name, samples, 1000*cpu[i], (after[i].fsyncs-before[i].fsyncs)/window.Seconds())
	}
	r.summarize("CPU time of three nodes with 500 small targets, relative to 10 large ones | %.2f | 2", cpu[0]/cpu[1])
	return nil
}

// startCluster starts three nodes with a scrape configuration.
func (r *scrapeRun) startCluster(ctx context.Context, dir, config string) (*trio, error) {
	c, err := prepareTrio(&clusterOptions{serveArgs: r.serveArgs}, r.strandline.Binary, dir, 8)
	if err != nil {
		return nil, err
	}
	file := filepath.Join(dir, "scrape.yml")
	if err := os.WriteFile(file, []byte(config), 0o644); err != nil {
		return nil, err
	}
	c.adjust = func(_ int, s peers.Spec) peers.Spec {
		s.ProfileDir = r.strandline.ProfileDir
		return s.WithArgs("--scrape-config", file)
	}
	return c, c.start(ctx)
}

// usageAfter waits, and returns the usage of each cluster since its start.
func usageAfter(ctx context.Context, clusters []*trio, wait time.Duration) ([]clusterUsage, error) {
	if !clock.Sleep(ctx, clock.Real{}, wait) {
		return nil, ctx.Err()
	}
	usage := make([]clusterUsage, len(clusters))
	for i, c := range clusters {
		cpu, err := c.cpu()
		if err != nil {
			return nil, err
		}
		usage[i].cpuSeconds = cpu.Seconds()
		for _, node := range c.nodes {
			fsyncs, err := counter(ctx, node.Base, "strandline_log_fsyncs_total")
			if err != nil {
				return nil, err
			}
			usage[i].fsyncs += fsyncs
		}
	}
	return usage, nil
}
