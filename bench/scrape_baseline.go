package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
)

// baselineServices is the number of targets in the comparison with a baseline.
const baselineServices = 10

// compareWithBaseline lets two Strandline binaries scrape the same services at the same time. Each negotiates its own format.
func (r *scrapeRun) compareWithBaseline(ctx context.Context, out *report, specs []peers.Spec) (err error) {
	config, stop := serveServices(baselineServices, r.interval)
	defer stop()
	file := filepath.Join(r.dir, "services.yml")
	if err := os.WriteFile(file, []byte(config), 0o644); err != nil {
		return err
	}

	var servers []*peers.Process
	for _, spec := range specs {
		p, startErr := peers.Start(ctx, spec.WithArgs("--self-scrape-interval=0s", "--scrape-config", file), filepath.Join(r.dir, spec.Name))
		if startErr != nil {
			return startErr
		}
		defer func() { err = errors.Join(err, p.Kill()) }()
		servers = append(servers, p)
	}

	window := time.Duration(r.scrapes) * r.interval
	before, err := cpuAfter(ctx, servers, max(scrapeWarmUp*r.interval, 10*time.Second)) // Discovery can take 5 seconds.
	if err != nil {
		return err
	}
	after, err := cpuAfter(ctx, servers, window)
	if err != nil {
		return err
	}
	end := time.Now()

	out.begin("Scraping services")
	out.printf("- Workload: %d targets that use client_golang, scraped every %v for %v\n", baselineServices, r.interval, window)
	out.printf("\nThe targets declare start timestamps only in protobuf. The blocks are those of a clean stop, before any compaction.\n")
	out.table("Server", "Samples", "CPU seconds per million samples", "Peak anonymous MiB", "Block bytes per sample")
	cpu, disk := make([]float64, len(servers)), make([]float64, len(servers))
	for i, p := range servers {
		query := fmt.Sprintf("sum(sum_over_time(scrape_samples_scraped[%dms]))", window.Milliseconds())
		samples, err := queryNumber(ctx, p.Base, p.Query, query, end.UnixMilli())
		if err != nil {
			return err
		}
		anonymous := p.PeakAnon()

		cpu[i] = (after[i] - before[i]).Seconds() / samples
		disk[i], err = r.blockBytesPerSample(ctx, p)
		if err != nil {
			return err
		}
		out.printf("| %s | %.0f | %.2f | %.0f | %.3f |\n", p.Name, samples, cpu[i]*1e6, mib(anonymous), disk[i])
	}

	r.summarize("CPU time per sample, relative to the baseline | %.2f | 1.15", cpu[0]/cpu[1])
	r.summarize("Block bytes per sample, relative to the baseline | %.2f | 1.05", disk[0]/disk[1])
	r.printSummary(out)
	return nil
}

// blockBytesPerSample stops a server, which writes its samples to blocks, and measures those.
func (r *scrapeRun) blockBytesPerSample(ctx context.Context, p *peers.Process) (float64, error) {
	if _, err := p.Stop(); err != nil {
		return 0, err
	}

	tiers, err := inspectSizes(ctx, r.strandline.Binary, filepath.Join(r.dir, p.Name))
	if err != nil {
		return 0, err
	}
	hot := tiers["hot"]
	if hot.Samples == 0 {
		return 0, fmt.Errorf("%s has written no blocks; raise --scrapes", p.Name)
	}
	return float64(hot.Bytes.Total) / float64(hot.Samples), nil
}
