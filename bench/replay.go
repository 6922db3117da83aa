package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

// replay fills a strandline that does not flush, kills it, and measures the start that replays its
// log.
func replay(ctx context.Context, out *report, args []string) (err error) {
	fs := out.flags()
	scrapes := fs.Int("scrapes", 200, "samples per series")
	count := fs.Int("series", 100_000, "number of series")
	binary := fs.String("strandline", "bin/strandline", "path of the Strandline binary")
	serveArgs := fs.String("serve-args", "", "additional space-separated arguments for strandline serve, for example to delay flushing")
	work := fs.String("work", os.TempDir(), "directory for request bodies and server data")
	if err := fs.Parse(args); err != nil {
		return err
	}
	path, err := peers.Find(*binary)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(*work, "strandline-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	bodies := filepath.Join(dir, "bodies")
	info, err := workload.Fleet(bodies, workload.FleetOptions{Series: *count, Scrapes: *scrapes, Lanes: lanes,
		End: time.Now().Add(-time.Minute).Truncate(10 * time.Second)})
	if err != nil {
		return err
	}
	spec := peers.Strandline(path, strings.Fields(*serveArgs)...)
	running, err := fillAndKill(ctx, spec, dir, bodies)
	if err != nil {
		return err
	}
	p, err := peers.Start(ctx, spec, dir)
	if err != nil {
		return err
	}
	// The memory sampler ticks at 10 Hz; let it see the end of the replay.
	time.Sleep(300 * time.Millisecond)
	peak := p.PeakAnon()
	seen, err := visible(ctx, p, info)
	if err = errors.Join(err, p.Kill()); err != nil {
		return err
	}
	out.begin("WAL replay after SIGKILL")
	out.printf("- Workload: %d series, %d samples\n", info.Series, info.Samples)
	out.table("Measurement", "Result")
	out.result("Time to ready", "%.3f s", p.Startup.Seconds())
	out.result("Peak anonymous memory during ingestion", "%.1f MiB", mib(running))
	out.result("Peak anonymous memory during replay", "%.1f MiB", mib(peak))
	out.result("Samples visible after the restart", "%d of %d", seen, info.Samples)
	return nil
}

// fillAndKill returns the peak of anonymous memory while the server took the workload.
func fillAndKill(ctx context.Context, spec peers.Spec, dir, bodies string) (int64, error) {
	p, err := peers.Start(ctx, spec, dir)
	if err != nil {
		return 0, err
	}
	_, err = sendFile(ctx, p, bodies)
	peak := p.PeakAnon()
	return peak, errors.Join(err, p.Kill())
}
