package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/internal/diskdata"
	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/wal/testport"
)

const (
	recordedScrapes  = 1200
	recordingPause   = 50 * time.Millisecond // between the scrapes
	recordedInterval = 15 * time.Second      // between their timestamps
)

// loadRecording reads the file of --set, or records local exporters if set is empty. It returns a description.
func loadRecording(ctx context.Context, r *diskdata.Recording, servers serverFlags, set, dir string) (string, error) {
	if set != "" {
		bodies := filepath.Join(dir, "recording")
		if _, err := workload.Set(bodies, set, workload.SetOptions{Hosts: 1, Lanes: 1}); err != nil {
			return "", err
		}
		if err := r.AddFile(bodies); err != nil {
			return "", err
		}
		if len(r.Replay()) == 0 {
			return "", fmt.Errorf("%s contains no samples", set)
		}
		return filepath.Base(set), nil
	}
	servers.only = "prometheus"
	specs, err := servers.specs()
	if err != nil {
		return "", err
	}
	exporters := map[string]string{} // base URLs by job
	if binary, err := peers.Find("prometheus-node-exporter", "node_exporter"); err == nil {
		base, stop, err := startNodeExporter(ctx, binary)
		if err != nil {
			return "", err
		}
		defer stop()
		exporters["node_exporter"] = base
	}
	err = withServer(ctx, specs[0], filepath.Join(dir, "exporter"), func(p *peers.Process) error {
		exporters["Prometheus"] = p.Base
		return recordExporters(ctx, r, exporters, p)
	})
	return fmt.Sprintf("%d scrapes of %s, made %v apart while Prometheus serves writes and queries, with timestamps %v apart",
		recordedScrapes, strings.Join(slices.Sorted(maps.Keys(exporters)), " and "), recordingPause, recordedInterval), err
}

// startNodeExporter runs node_exporter with its common collectors until stop is called.
func startNodeExporter(ctx context.Context, binary string) (base string, stop func(), _ error) {
	addr, err := testport.Next()
	if err != nil {
		return "", nil, err
	}
	args := []string{"--web.listen-address=" + addr, "--collector.disable-defaults"}
	for name := range strings.FieldsSeq("cpu diskstats filefd filesystem loadavg meminfo netdev netstat pressure schedstat sockstat softnet stat time vmstat") {
		args = append(args, "--collector."+name)
	}
	running, cancel := context.WithCancel(ctx)
	cmd := exec.CommandContext(running, binary, args...)
	if err := cmd.Start(); err != nil {
		cancel()
		return "", nil, err
	}
	stop = func() {
		cancel()
		_ = cmd.Wait() // reports the signal
	}
	base = "http://" + addr
	starting, started := context.WithTimeout(ctx, time.Minute)
	defer started()
	if err := pollUntil(starting, func() (bool, error) {
		_, err := get(starting, base+"/metrics")
		return err == nil, nil
	}); err != nil {
		stop()
		return "", nil, fmt.Errorf("%s did not start: %w", binary, err)
	}
	return base, stop, nil
}

// recordExporters scrapes the exporters. Before each scrape, it sends a write and a query to Prometheus.
func recordExporters(ctx context.Context, r *diskdata.Recording, exporters map[string]string, prometheus *peers.Process) error {
	nextBody := workload.FleetSender(0, 500)
	header := http.Header{"Accept-Encoding": {"identity"}}
	ticker := time.NewTicker(recordingPause)
	defer ticker.Stop()
	for scrape := range int64(recordedScrapes) {
		<-ticker.C
		_, writeErr := load.Post(ctx, http.DefaultClient, prometheus.Base, nextBody(time.Now()))
		_, queryErr := get(ctx, prometheus.Base+"/api/v1/query?query=sum(rate(node_cpu_seconds_total[5s]))")
		if err := errors.Join(writeErr, queryErr); err != nil {
			return err
		}
		for job, base := range exporters {
			err := roundTrip(ctx, http.DefaultClient, http.MethodGet, base+"/metrics", header, func(res *http.Response) error {
				text, err := io.ReadAll(res.Body)
				if err != nil {
					return err
				}
				return r.AddScrape(job, scrape*recordedInterval.Milliseconds(), text)
			})
			if err != nil {
				return fmt.Errorf("%s: %w", job, err)
			}
		}
	}
	return nil
}
