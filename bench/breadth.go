package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
)

// The maximum ratios of Strandline's CPU time to that of the cheaper peer.
const (
	parityTarget  = 1.0 // text protocols, lookups, exemplars, rules and the library
	generalTarget = 2.0
)

// breadthRounds is the number of turns that each server gets for a row. The median is reported.
const breadthRounds = 5

// feature describes a row of the breadth benchmark.
type feature struct {
	name   string
	target float64
	// constantWork means that the request and its result are the same at every size, so the cost should be too.
	constantWork bool
	// lackedBy is the name of a peer that does not have the feature.
	lackedBy string
}

// breadthRun is the state of the benchmark that compares the CPU time of every feature with that of the peers.
type breadthRun struct {
	specs    []peers.Spec
	promtool string
	rows     *regexp.Regexp
	results  []breadthResult

	// These fields belong to the size that is being measured.
	size int
	dir  string
}

func breadthBench(ctx context.Context, out *report, args []string) (err error) {
	var servers serverFlags
	fs := out.flags()
	servers.register(fs, "strandline,victoria-metrics,prometheus")
	rows := fs.String("rows", "", "regular expression that selects rows by name, ignoring case")
	small := fs.Bool("small", false, "measure only the usual size")
	baseline := fs.String("baseline", "", "path of an earlier Strandline binary to add")
	if err := fs.Parse(args); err != nil {
		return err
	}

	run := &breadthRun{promtool: filepath.Join(filepath.Dir(servers.prometheus), "promtool")}
	if run.rows, err = regexp.Compile("(?i)" + *rows); err != nil {
		return fmt.Errorf("--rows: %w", err)
	}
	specs, dir, err := servers.prepare()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if run.specs, err = servers.withBaseline(specs, *baseline); err != nil {
		return err
	}

	sizes := []int{1, 10}
	if *small {
		sizes = sizes[:1]
	}
	for _, size := range sizes {
		run.size = size
		run.dir = filepath.Join(dir, fmt.Sprint("size-", size))
		for _, part := range []func(context.Context) error{
			run.measureWrites, run.measureStore, run.measureRules, run.measureChecks, run.measureLibrary,
		} {
			if err := part(ctx); err != nil {
				return err
			}
		}
	}

	return run.report(out)
}

// selects reports whether --rows selects any of the features.
func (r *breadthRun) selects(features ...feature) bool {
	return slices.ContainsFunc(features, func(f feature) bool { return r.rows.MatchString(f.name) })
}

// product returns the name of a server without its version. The baseline is a Strandline too.
func product(spec peers.Spec) string {
	if spec.Name == baselineName {
		return strandlineName
	}
	name, _, _ := strings.Cut(spec.Name, " ")
	return name
}

// compare records the CPU time of a feature. measure runs one round on the server with the given position in r.specs,
// and returns the CPU time per operation. The servers take turns, so that a disturbance affects all of them.
func (r *breadthRun) compare(f feature, rounds int, measure func(server int) (time.Duration, error)) error {
	if !r.selects(f) {
		return nil
	}

	times := make([][]time.Duration, len(r.specs))
	for range rounds {
		for i, spec := range r.specs {
			if product(spec) == f.lackedBy {
				continue
			}
			cpu, err := measure(i)
			if err != nil {
				return fmt.Errorf("%s, size %d: %s: %w", f.name, r.size, spec.Name, err)
			}
			times[i] = append(times[i], cpu)
		}
	}

	result := breadthResult{feature: f, size: r.size, cpu: make([]time.Duration, len(r.specs))}
	for i, rounds := range times {
		if len(rounds) > 0 {
			result.cpu[i] = slices.Sorted(slices.Values(rounds))[len(rounds)/2]
		}
	}
	r.results = append(r.results, result)
	fmt.Fprintf(os.Stderr, "%s, size %d: %v\n", f.name, r.size, result.cpu)
	return nil
}

// serverTime returns the CPU time that a server uses while fn runs.
func serverTime(p *peers.Process, fn func() error) (time.Duration, error) {
	return processTime(p.PID(), fn)
}

// processTime returns the CPU time that a process uses while fn runs.
func processTime(pid int, fn func() error) (time.Duration, error) {
	before, err := peers.CPU(pid)
	if err != nil {
		return 0, err
	}
	if err := fn(); err != nil {
		return 0, err
	}
	after, err := peers.CPU(pid)
	return after - before, err
}

// repeatFor calls fn at least once and until a round has lasted long enough, and returns the server's CPU time per call.
func repeatFor(p *peers.Process, fn func() error) (time.Duration, error) {
	const length = 40 * time.Millisecond

	calls := 0
	cpu, err := serverTime(p, func() error {
		for end := time.Now().Add(length); calls == 0 || time.Now().Before(end); calls++ {
			if err := fn(); err != nil {
				return err
			}
		}
		return nil
	})
	return cpu / time.Duration(max(calls, 1)), err
}

// serve runs all servers in a directory with the given name while fn runs, and then stops them gracefully.
// The servers are in the order of r.specs. Each loads rules.yml from its own directory.
func (r *breadthRun) serve(ctx context.Context, name string, fn func([]*peers.Process) error) (err error) {
	var servers []*peers.Process
	defer func() {
		for _, p := range servers {
			_, stopErr := p.Stop()
			err = errors.Join(err, stopErr)
		}
	}()

	for i, spec := range r.specs {
		dir := r.serverDir(name, i)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		if err := writeRules(dir, ""); err != nil {
			return err
		}

		p, err := peers.Start(ctx, withAllFeatures(spec, dir), dir)
		if err != nil {
			return err
		}
		servers = append(servers, p)
	}
	return fn(servers)
}

func (r *breadthRun) serverDir(name string, server int) string {
	return filepath.Join(r.dir, fmt.Sprint(name, "-", server))
}

// withAllFeatures enables the features that a server does not offer by default.
func withAllFeatures(spec peers.Spec, dir string) peers.Spec {
	switch product(spec) {
	case strandlineName:
		// Without its own metrics, the server has the same series as its peers.
		return spec.WithArgs("--self-scrape-interval=0s", "--rule-files="+filepath.Join(dir, "rules.yml"),
			"--backup-dir="+filepath.Join(dir, "backups"), "--promql-features=promql-experimental-functions")
	case prometheusName:
		configured := peers.PrometheusWithConfig(spec.Binary, "rule_files: [rules.yml]\nstorage: {tsdb: {out_of_order_time_window: 1d}}\n")
		configured.Name = spec.Name
		configured.Addr = spec.Addr
		return configured.WithArgs("--web.enable-admin-api", "--web.enable-lifecycle", "--web.enable-otlp-receiver",
			"--enable-feature=exemplar-storage,promql-experimental-functions")
	}
	return spec
}
