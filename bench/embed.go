package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"time"
)

// embedRun is the state of the benchmark that compares the engine with prometheus/tsdb as a library.
type embedRun struct {
	out      *report
	dir      string
	rounds   int
	profiles string // directory; "" disables profiling
	peer     string // name and version
	fleet    *embedFleet
}

func embedBench(ctx context.Context, out *report, args []string) (err error) {
	r := &embedRun{out: out}
	fs := out.flags()
	fs.IntVar(&r.rounds, "rounds", 3, "repetitions of each CPU measurement, of which the median is reported")
	fs.StringVar(&r.profiles, "cpu-profiles", "", "write a CPU profile of each of Strandline's measurements to `DIR`")
	only := fs.String("only", "", "run only one part: writes, reads or idle")
	if err := fs.Parse(args); err != nil {
		return err
	}
	parts := []string{"writes", "reads", "idle"}
	if r.rounds < 1 || *only != "" && !slices.Contains(parts, *only) {
		return errors.New("--rounds must be positive, and --only must be writes, reads or idle")
	}
	if *only != "" {
		parts = []string{*only}
	}
	if r.peer, err = tsdbVersion(); err != nil {
		return err
	}
	if r.dir, err = os.MkdirTemp("", "strandline-embed-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(r.dir)) }()
	if r.fleet, err = newEmbedFleet(embedSeries, embedScrapes); err != nil {
		return err
	}

	out.begin("The embedded engine, compared with prometheus/tsdb")
	out.printf("- Workload: hosts with a node exporter and a service, %d scrapes %v apart\n", embedScrapes, embedInterval)
	out.printf("\nBoth libraries run with their default options. CPU time is that of the whole process, including the kernel and the\n" +
		"garbage collector. Strandline syncs every batch to disk, and prometheus/tsdb does not.\n")
	if slices.Contains(parts, "idle") {
		finish := r.startIdle(ctx)
		defer func() { err = finish(err) }()
	}
	if slices.Contains(parts, "writes") {
		if err := r.measureWrites(ctx); err != nil {
			return err
		}
	}
	if slices.Contains(parts, "reads") {
		return r.measureReads(ctx)
	}
	return nil
}

// tsdbVersion names the linked version of prometheus/tsdb.
func tsdbVersion() (string, error) {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, m := range info.Deps {
			if m.Path == "github.com/prometheus/prometheus" {
				return "prometheus/tsdb " + prometheusModuleVersion.ReplaceAllString(m.Version, "$1.$2."), nil
			}
		}
	}
	return "", errors.New("the build information has no version of prometheus/tsdb")
}

// measureWrites reports the CPU time per sample of series that the store already has.
func (r *embedRun) measureWrites(ctx context.Context) error {
	r.out.printf("\n## Writes\n\nEach batch has one sample of every series. Series are identified by their labels, or by the references that each library offers.\n")
	r.out.table("CPU time per sample", "Strandline", r.peer, "Ratio")
	for _, series := range []int{embedSeries, embedSeries / 10, embedSeries / 100} {
		for _, by := range []string{"labels", "references"} {
			name := fmt.Sprintf("Batches of %d series, by %s", series, by)
			err := r.compare(name, func(library string) (time.Duration, error) {
				cpu, err := r.write(ctx, library, name, series, by == "references")
				return cpu / time.Duration(series*(embedScrapes-1)), err
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// write fills a new store, and returns the CPU time of all scrapes except the first.
func (r *embedRun) write(ctx context.Context, library, name string, series int, byRef bool) (_ time.Duration, err error) {
	dir := filepath.Join(r.dir, "writes")
	store, err := openEmbedded(library, dir, r.fleet.labels[:series])
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, store.Close(), os.RemoveAll(dir)) }()
	if err := r.fleet.write(ctx, store, 0, 1, byRef); err != nil {
		return 0, err
	}
	return r.cpuTime(library, name, func() error { return r.fleet.write(ctx, store, 1, embedScrapes, byRef) })
}

// measureReads reports the CPU time to select one series and to decode its labels and samples.
func (r *embedRun) measureReads(ctx context.Context) (err error) {
	stores := map[string]embeddedStore{}
	for _, library := range embeddedLibraries() {
		store, openErr := openEmbedded(library, filepath.Join(r.dir, "reads-"+library), r.fleet.labels)
		if openErr != nil {
			return openErr
		}
		defer func() { err = errors.Join(err, store.Close()) }()
		if err := r.fleet.write(ctx, store, 0, embedScrapes, true); err != nil {
			return err
		}
		stores[library] = store
	}
	r.out.printf("\n## Reads\n\nEach read selects another one of %d series by its name, its instance and its own labels.\n", embedSeries)
	r.out.table("CPU time to read one series", "Strandline", r.peer, "Ratio")
	if err := r.compareReads(ctx, stores, "memory"); err != nil {
		return err
	}
	for _, store := range stores {
		if err := store.flush(ctx); err != nil {
			return err
		}
	}
	return r.compareReads(ctx, stores, "blocks")
}

func (r *embedRun) compareReads(ctx context.Context, stores map[string]embeddedStore, from string) error {
	for _, scrapes := range []int{20, embedScrapes} {
		name := fmt.Sprintf("%d samples from %s", scrapes, from)
		err := r.compare(name, func(library string) (time.Duration, error) {
			cpu, err := r.cpuTime(library, name, func() error { return r.fleet.read(ctx, stores[library], scrapes, embedSeries) })
			return cpu / embedSeries, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// compare measures the libraries in turns, and reports their medians.
func (r *embedRun) compare(name string, measure func(library string) (time.Duration, error)) error {
	results := map[string][]time.Duration{}
	for range r.rounds {
		for _, library := range embeddedLibraries() {
			cpu, err := measure(library)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", name, library, err)
			}
			results[library] = append(results[library], cpu)
		}
	}
	medianOf := func(library string) time.Duration { return slices.Sorted(slices.Values(results[library]))[r.rounds/2] }
	ours, theirs := medianOf(engineLibrary), medianOf(tsdbLibrary)
	r.out.result(name, "%v | %v | %.2f", ours, theirs, float64(ours)/float64(theirs))
	return nil
}

// cpuTime returns the CPU time of this process while fn runs. Earlier garbage is not included.
func (r *embedRun) cpuTime(library, name string, fn func() error) (_ time.Duration, err error) {
	runtime.GC()
	if r.profiles != "" && library == engineLibrary {
		f, createErr := os.Create(filepath.Join(r.profiles, name+".pprof"))
		if createErr != nil {
			return 0, createErr
		}
		defer func() { err = errors.Join(err, f.Close()) }()
		if err := pprof.StartCPUProfile(f); err != nil {
			return 0, err
		}
		defer pprof.StopCPUProfile()
	}
	return processTime(os.Getpid(), fn)
}
