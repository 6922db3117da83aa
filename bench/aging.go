package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

// agingMemoryBytes is the memory limit of the imitated containers.
const agingMemoryBytes = 512 << 20

// aging is a run of the aging benchmark.
type aging struct {
	out                *report
	binary, jobsBinary string
	data               string // has the generated stores, on which no server runs
	scratch            string // has their copies
	end                time.Time
	active             int
	paddingBytes       int64
	steps              string
	small, large       *agedStore
}

// agedStore is a generated data directory.
type agedStore struct {
	*workload.Aged
	series int
	dir    string
}

func agingBench(ctx context.Context, out *report, args []string) (err error) {
	b := &aging{out: out, end: time.Now()}
	sections := map[string]func(context.Context) error{"idle": b.measureIdle, "storage": b.measureStorage, "jobs": b.measureJobs}
	// The rewrite after a split is a purge of every block, which would take longer than all other steps.
	steps := slices.DeleteFunc(load.TourSteps(), func(s string) bool { return s == "split-rewrite" || s == "verify" })
	flags := out.flags()
	only := flags.String("only", "idle,storage,jobs", "comma-separated list of sections")
	small := flags.Int("small", 500_000, "total number of series in the small store")
	large := flags.Int("large", 5_000_000, "total number of series in the large store")
	flags.IntVar(&b.active, "active", 9600, "number of active series in each store")
	flags.Int64Var(&b.paddingBytes, "padding-bytes", 1.3e12, "size of the store with sparse blocks")
	flags.StringVar(&b.steps, "steps", strings.Join(steps, ","), "comma-separated list of steps in the section jobs")
	flags.StringVar(&b.data, "data", "", "directory in which to keep the generated stores for later runs")
	flags.StringVar(&b.binary, "strandline", "bin/strandline", "path of the Strandline binary")
	flags.StringVar(&b.jobsBinary, "strandline-invariants", ".cache/strandline-invariants", "path of a binary with the invariants tag, for the section jobs")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if b.active < 2*workload.AgedSeriesPerPod || *small <= b.active || *large <= *small {
		return errors.New("--active must be at least 32, --small must exceed --active, and --large must exceed --small")
	}
	for name := range strings.SplitSeq(*only, ",") {
		if sections[name] == nil {
			return fmt.Errorf("unknown section %q: use idle, storage or jobs", name)
		}
	}
	if b.binary, err = peers.Find(b.binary); err != nil {
		return err
	}
	if err := b.makeDirs(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.scratch)) }()
	if b.small, err = b.store(ctx, *small, 1, 0); err != nil {
		return err
	}
	if b.large, err = b.store(ctx, *large, 1, 0); err != nil {
		return err
	}
	out.begin("Aging")
	out.printf("\nTwo years of pod churn in one shard, with %d active series and a memory limit of %d MiB. The small store has %d series in total, "+
		"and the large one %d. Memory is anonymous resident memory.\n", b.active, agingMemoryBytes>>20, *small, *large)
	for name := range strings.SplitSeq(*only, ",") {
		if err := sections[name](ctx); err != nil {
			return err
		}
	}
	return nil
}

// makeDirs places the copies on the file system of the stores, because they use hard links.
func (b *aging) makeDirs() (err error) {
	if b.data != "" {
		if b.data, err = filepath.Abs(b.data); err != nil {
			return err
		}
		if err := os.MkdirAll(b.data, 0o755); err != nil {
			return err
		}
	}
	b.scratch, err = os.MkdirTemp(b.data, "strandline-bench-")
	if b.data == "" {
		b.data = b.scratch
	}
	return err
}

// store generates a store, or reuses that of an earlier run.
func (b *aging) store(ctx context.Context, series, shards int, paddingBytes int64) (*agedStore, error) {
	o := workload.AgedOptions{End: b.end, Shards: shards, ActiveSeries: b.active, EndedSeries: series - b.active, PaddingBytes: paddingBytes}
	dir := filepath.Join(b.data, fmt.Sprintf("aged-%d-%d-%d-%d", series, b.active, shards, paddingBytes))
	description := dir + ".json" // written last
	text, err := os.ReadFile(description)
	if errors.Is(err, fs.ErrNotExist) {
		if err := workload.NewAged(o).Write(ctx, dir); err != nil {
			return nil, err
		}
		if text, err = json.Marshal(o); err == nil {
			err = os.WriteFile(description, text, 0o644)
		}
	}
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, &o); err != nil {
		return nil, err
	}
	if time.Since(o.End) > 5*day {
		return nil, fmt.Errorf("the stores in %s are more than five days old, so other jobs are due; remove them", b.data)
	}
	return &agedStore{Aged: workload.NewAged(o), series: series, dir: dir}, nil
}

// serve starts a server on a copy of a store, without the store's due work.
func (b *aging) serve(ctx context.Context, s *agedStore, flags ...string) (*peers.Process, error) {
	dir, err := os.MkdirTemp(b.scratch, "server-")
	if err != nil {
		return nil, err
	}
	if err := workload.CloneStore(s.dir, filepath.Join(dir, "data")); err != nil {
		return nil, err
	}
	spec := peers.Strandline(b.binary, slices.Concat(workload.AgedIdleFlags(), []string{"--retention=0"}, flags)...)
	spec.Wrapper = []string{"env", fmt.Sprint("GOMEMLIMIT=", agingMemoryBytes/10*9)}
	return peers.Start(ctx, spec, dir)
}

// measureJobs takes both stores through the steps of a load.Tour.
func (b *aging) measureJobs(ctx context.Context) error {
	binary, err := peers.Find(b.jobsBinary)
	if err != nil {
		return err
	}
	var tours [2]*load.Tour
	for i, s := range []*agedStore{b.small, b.large} {
		tours[i] = &load.Tour{Binary: binary, Aged: s.Aged, Dir: filepath.Join(b.scratch, fmt.Sprint("tour-", i)), MemoryBytes: agingMemoryBytes}
		if err := workload.CloneStore(s.dir, tours[i].DataDir()); err != nil {
			return err
		}
	}
	b.out.printf("\n## Peak memory of jobs\n\nEach step starts new processes, which also receive writes. The peak is that of the largest whole process. " +
		"The binary has the invariants tag, which allows shorter intervals between periodic jobs. The target for the ratio is 1.5.\n")
	b.out.table("Step", "Jobs", "Small (MiB)", "Large (MiB)", "Ratio", "Duration, large (s)")
	for step := range strings.SplitSeq(b.steps, ",") {
		var results [2]load.StepResult
		g, ctx := errgroup.WithContext(ctx)
		for i, tour := range tours {
			g.Go(func() (err error) {
				results[i], err = tour.Run(ctx, step)
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return err
		}
		small := mib(results[0].PeakBytes)
		large := mib(results[1].PeakBytes)
		b.out.printf("| %s | %s | %.0f | %.0f | %.2f | %.0f |\n", step, strings.Join(results[1].Completed, ", "), small, large, large/small, results[1].Duration.Seconds())
	}
	return nil
}
