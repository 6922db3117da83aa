package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/internal/diskdata"
	"github.com/strandline-db/strandline/bench/peers"
)

// diskRun is one run of the disk benchmark.
type diskRun struct {
	dir       string
	inspector string       // the Strandline binary that measures blocks, including those of the baseline
	own       []peers.Spec // Strandline and the baseline
	others    []peers.Spec
	sets      []diskSet
	stop      bool // measure the clean stop
	week      bool // measure the first week
}

// diskResult holds the measurements of one data set.
type diskResult struct {
	diskSet
	diskdata.Summary
	bodies    string
	hot, cold []blockSizes // by diskRun.own
	others    []int64      // bytes, by diskRun.others
}

// diskBench measures the disk space per sample, and the CPU time of a clean stop.
func diskBench(ctx context.Context, out *report, args []string) (err error) {
	var servers serverFlags
	fs := out.flags()
	servers.register(fs, "")
	fs.Lookup("only").Usage = "comma-separated list of servers, data sets, week and stop; Strandline always runs (default all servers and all sets)"
	set := fs.String("set", "", "file of recorded remote write requests (default a new recording of local exporters)")
	baseline := fs.String("baseline", "", "path of an earlier Strandline binary to compare with")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if servers.port != 0 {
		return errors.New("--port is not supported, because this benchmark runs many servers concurrently")
	}
	run, err := newDiskRun(servers, *baseline)
	if err != nil {
		return err
	}
	if run.dir, err = os.MkdirTemp("", "strandline-bench-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(run.dir)) }()
	omitDirectories(out, *set, *baseline)
	out.begin("Disk space")

	var recording diskdata.Recording
	if run.week || slices.ContainsFunc(run.sets, func(s diskSet) bool { return s.recorded }) {
		source, err := loadRecording(ctx, &recording, servers, *set, run.dir)
		if err != nil {
			return fmt.Errorf("recording: %w", err)
		}
		out.printf("- Recording: %s\n", source)
	}
	if len(run.sets) > 0 {
		results, err := run.measure(ctx, &recording)
		if err != nil {
			return err
		}
		run.report(out, results)
	}
	if run.week {
		if err := run.measureWeek(ctx, out, &recording); err != nil {
			return err
		}
	}
	if run.stop {
		return run.measureStops(ctx, out)
	}
	return nil
}

// omitDirectories shortens paths in the command of a report to their file names, because they are specific to a machine.
func omitDirectories(out *report, paths ...string) {
	out.args = slices.Clone(out.args)
	for i, arg := range out.args {
		for _, path := range paths {
			if prefix, ok := strings.CutSuffix(arg, path); ok && path != "" {
				out.args[i] = prefix + filepath.Base(path)
			}
		}
	}
}

// newDiskRun selects the servers and the data sets that --only names.
func newDiskRun(servers serverFlags, baseline string) (*diskRun, error) {
	run := &diskRun{}
	allServers := []string{"strandline", "victoria-metrics", "prometheus"}
	var names []string // of the selected servers
	for _, name := range strings.FieldsFunc(servers.only, func(r rune) bool { return r == ',' }) {
		set := slices.IndexFunc(diskSets(), func(s diskSet) bool { return s.name == name })
		switch {
		case set >= 0:
			run.sets = append(run.sets, diskSets()[set])
		case name == "stop":
			run.stop = true
		case name == "week":
			run.week = true
		case slices.Contains(allServers, name):
			names = append(names, name)
		default:
			return nil, fmt.Errorf("--only: unknown name %q: use %s, %s, week or stop", name, strings.Join(allServers, ", "), diskSetNames())
		}
	}
	if len(run.sets) == 0 && !run.stop && !run.week {
		run.sets = diskSets()
		run.stop = true
		run.week = true
	}
	if len(names) == 0 {
		names = allServers
	}
	if len(run.sets) == 0 { // The week involves only VictoriaMetrics, and the stop no peer.
		names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !run.week || name == "prometheus" })
	}
	servers.only = "strandline"
	for _, peer := range allServers[1:] {
		if slices.Contains(names, peer) {
			servers.only += "," + peer
		}
	}
	specs, err := servers.specs()
	if err != nil {
		return nil, err
	}
	run.inspector = specs[0].Binary
	run.others = specs[1:]
	run.own, err = servers.withBaseline([]peers.Spec{specs[0]}, baseline)
	return run, err
}

// measure stores each data set in each server. Strandline starts to compact only after a minute, so it receives all
// sets first, and the peers run in the meantime.
func (run *diskRun) measure(ctx context.Context, recording *diskdata.Recording) ([]*diskResult, error) {
	var results []*diskResult
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		for _, set := range run.sets {
			r, err := run.generate(set, recording)
			if err == nil {
				err = run.startOwn(ctx, g, r)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", set.name, err)
			}
			results = append(results, r)
		}
		for i, spec := range run.others {
			g.Go(func() (err error) {
				for _, r := range results {
					if r.others[i], err = measurePeer(ctx, spec, filepath.Join(run.dir, r.name, spec.Name), r); err != nil {
						return fmt.Errorf("%s: %s: %w", r.name, spec.Name, err)
					}
				}
				return nil
			})
		}
		return nil
	})
	err := g.Wait()
	return results, err
}

// generate writes the requests of a data set.
func (run *diskRun) generate(set diskSet, recording *diskdata.Recording) (_ *diskResult, err error) {
	r := &diskResult{
		diskSet: set,
		bodies:  filepath.Join(run.dir, set.name+".bodies"),
		hot:     make([]blockSizes, len(run.own)),
		cold:    make([]blockSizes, len(run.own)),
		others:  make([]int64, len(run.others)),
	}
	if err := set.write(r.bodies, recording); err != nil {
		return nil, err
	}
	r.Summary, err = diskdata.Summarize(r.bodies)
	return r, err
}

// startOwn sends a data set to Strandline and the baseline. It then measures a copy of each data directory in the hot
// tier and another in the cold tier, in goroutines of g.
func (run *diskRun) startOwn(ctx context.Context, g *errgroup.Group, r *diskResult) error {
	for i, spec := range run.own {
		spec = spec.WithArgs("--retention=0", "--self-scrape-interval=0")
		// The data is old, so with default ages, a load of more than a minute would move it to the cold tier.
		keepsHot := spec.WithArgs("--warm-after=100y", "--cold-after=100y")
		dir := filepath.Join(run.dir, r.name, spec.Name)
		if err := withServer(ctx, keepsHot, dir, func(p *peers.Process) error { return r.send(ctx, p) }); err != nil {
			return fmt.Errorf("%s: %w", spec.Name, err)
		}
		inTier := func(tier string, spec peers.Spec, sizes *blockSizes) {
			g.Go(func() (err error) {
				if *sizes, err = run.measureTier(ctx, spec, dir, tier, r); err != nil {
					return fmt.Errorf("%s: %s: %s blocks: %w", r.name, spec.Name, tier, err)
				}
				return nil
			})
		}
		inTier("hot", keepsHot, &r.hot[i])
		inTier("cold", spec, &r.cold[i])
	}
	return nil
}

func (r *diskResult) send(ctx context.Context, p *peers.Process) error {
	_, err := sendFile(ctx, p, r.bodies)
	return err
}

// withCopy is like withServer, for a copy of the server directory src.
func withCopy(ctx context.Context, spec peers.Spec, src, dir string, fn func(*peers.Process) error) error {
	if err := os.CopyFS(dir, os.DirFS(src)); err != nil {
		return err
	}
	return withServer(ctx, spec, dir, fn)
}

// withServer runs a server while fn runs, and then stops it cleanly.
func withServer(ctx context.Context, spec peers.Spec, dir string, fn func(*peers.Process) error) error {
	p, err := peers.Start(ctx, spec, dir)
	if err != nil {
		return err
	}
	if err := fn(p); err != nil {
		return errors.Join(err, p.Kill())
	}
	_, err = p.Stop()
	return err
}
