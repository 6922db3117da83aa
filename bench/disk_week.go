package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/internal/diskdata"
	"github.com/strandline-db/strandline/bench/peers"
)

const (
	weekInterval = 15 * time.Second
	// A running server has merged all of its blocks except those of the last few flushes.
	weekFlushInterval = 2 * time.Hour
	unmergedFlushes   = 4
)

// week is a week of one node_exporter, in consecutive parts.
type week struct {
	parts []string // workload files; each one holds one flush interval
	diskdata.Summary
}

// directorySizes divides a data directory, in bytes.
type directorySizes struct{ total, wal, ballast int64 }

// measureWeek reports the whole data directory of each server after the first week of a small installation.
func (run *diskRun) measureWeek(ctx context.Context, out *report, recording *diskdata.Recording) error {
	w, err := writeWeek(run.dir, recording)
	if err != nil {
		return fmt.Errorf("week: %w", err)
	}

	specs := slices.Clone(run.own)
	for _, spec := range run.others {
		if strings.HasPrefix(spec.Name, victoriaName) {
			specs = append(specs, spec)
		}
	}

	sizes := make([]directorySizes, len(specs))
	dir := func(i int) string { return filepath.Join(run.dir, "week", specs[i].Name) }
	g, running := errgroup.WithContext(ctx)
	for i, spec := range specs {
		g.Go(func() (err error) {
			store := w.storeInVictoria
			if i < len(run.own) {
				store = w.storeInStrandline
			}
			if sizes[i], err = store(running, spec, dir(i)); err != nil {
				return fmt.Errorf("week: %s: %w", spec.Name, err)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}

	out.printf(`
## The first week

The %d series of the recording's node_exporter are continued for seven days with their recorded changes in random order, which
makes %d samples. Scrapes are %v apart, and one in ten is up to 50 ms late. The week is sent as fast as possible, without self-scraping.
Strandline has flushed every two hours of it, and compacted all but the last %d flushes. VictoriaMetrics has had no forced merge.
The figures are the file sizes in the data directory after a clean stop, in MB.
`, w.Series, w.Samples, weekInterval, unmergedFlushes)
	out.table("Server", "Samples, indexes and other files", "WAL", "Total without BALLAST", "BALLAST")
	for i, s := range sizes {
		out.printf("| %s | %.1f | %.1f | %.1f | %.1f |\n", specs[i].Name,
			megabytes(s.total-s.ballast-s.wal), megabytes(s.wal), megabytes(s.total-s.ballast), megabytes(s.ballast))
	}

	out.printf("\nStrandline's blocks consist of these parts, in MB.\n")
	out.table("Blocks of", "Timestamps", "Values", "Headers", "Rollups", "Index", "Total")
	for i, spec := range run.own {
		blocks, err := run.inspect(ctx, dir(i), "hot", w.Samples)
		if err != nil {
			return fmt.Errorf("week: %s: %w", spec.Name, err)
		}

		b := blocks.Bytes
		out.printf("| %s |", spec.Name)
		for _, bytes := range []int64{b.Timestamps, b.Values, b.Headers, b.Rollups, b.Index, b.Total} {
			out.printf(" %.2f |", megabytes(bytes))
		}
		out.printf("\n")
	}
	return nil
}

func megabytes(bytes int64) float64 { return float64(bytes) / 1e6 }

// writeWeek writes the requests for the seven days before the last midnight in UTC.
func writeWeek(dir string, recording *diskdata.Recording) (*week, error) {
	const span = 7 * day
	jitter := diskdata.Jitter{Share: 0.1, MaxDelay: 50 * time.Millisecond}
	targets := recording.ExtendTargetWith("node_cpu_seconds_total", diskdata.Schedule{Span: span, Interval: weekInterval, Jitter: jitter})
	if len(targets) == 0 {
		return nil, errors.New("the recording has no node_exporter; install it, or use --set")
	}

	start := time.Now().Truncate(day).Add(-span)
	w := &week{}
	for to := weekFlushInterval; to <= span; to += weekFlushInterval {
		part := filepath.Join(dir, fmt.Sprintf("week-%d.bodies", len(w.parts)))
		if err := diskdata.WriteScrapes(part, targets, start, int((to-weekFlushInterval)/weekInterval), int(to/weekInterval)); err != nil {
			return nil, err
		}
		w.parts = append(w.parts, part)
	}

	var err error
	w.Summary, err = diskdata.Summarize(w.parts...)
	return w, err
}

// storeInStrandline restarts the server after each part, because a clean stop is the only way to request a flush.
func (w *week) storeInStrandline(ctx context.Context, spec peers.Spec, dir string) (directorySizes, error) {
	spec = spec.WithArgs("--self-scrape-interval=0", "--min-free-bytes=256MiB") // the default, without which there is no BALLAST
	send := func(part string) func(*peers.Process) error {
		return func(p *peers.Process) error {
			_, err := sendFile(ctx, p, part)
			return err
		}
	}

	var runs []func(*peers.Process) error
	for _, part := range w.parts {
		runs = append(runs, send(part))
	}
	runs = slices.Insert(runs, len(runs)-unmergedFlushes, func(p *peers.Process) error { return awaitFirstMaintenance(ctx, p) })
	for _, fn := range runs {
		if err := withServer(ctx, spec, dir, fn); err != nil {
			return directorySizes{}, err
		}
	}

	sizes, err := measureDirectory(filepath.Join(dir, "data"))
	if err != nil {
		return sizes, err
	}

	// The verification uses a copy, so that no compaction changes the blocks that are reported.
	return sizes, withCopy(ctx, spec, dir, dir+"-copy", func(p *peers.Process) error { return verifyRemoteRead(ctx, p, w.Summary) })
}

func (w *week) storeInVictoria(ctx context.Context, spec peers.Spec, dir string) (directorySizes, error) {
	err := withServer(ctx, spec, dir, func(p *peers.Process) error {
		for _, part := range w.parts {
			if _, err := sendFile(ctx, p, part); err != nil {
				return err
			}
		}
		return p.Settle(ctx, time.Minute)
	})
	if err != nil {
		return directorySizes{}, err
	}

	sizes, err := measureDirectory(filepath.Join(dir, "data"))
	if err != nil {
		return sizes, err
	}
	return sizes, withServer(ctx, spec, dir, func(p *peers.Process) error { return verifyCount(ctx, p, w.Summary) })
}

func measureDirectory(dir string) (directorySizes, error) {
	withoutWAL, err1 := fileBytes(dir, "*")
	ballast, err2 := fileBytes(dir, "BALLAST")
	segments, err3 := filepath.Glob(filepath.Join(dir, "wal", "*"))
	errs := []error{err1, err2, err3}

	sizes := directorySizes{ballast: ballast}
	for _, segment := range segments {
		bytes, err := fileBytes(segment, "*")
		sizes.wal += bytes
		errs = append(errs, err)
	}
	sizes.total = withoutWAL + sizes.wal
	return sizes, errors.Join(errs...)
}
