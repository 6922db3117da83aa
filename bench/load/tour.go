package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

// ErrMemoryLimit reports that a process exceeded Tour.MemoryBytes and was killed.
var ErrMemoryLimit = errors.New("the memory limit was exceeded")

const (
	firstNode = "n1"
	// stepTimeout ends a step whose jobs never finish. It is not a measure of speed.
	stepTimeout = 30 * time.Minute
)

// Tour takes an aged store through every kind of background and admin job, while new series keep arriving.
// Each step starts new processes, so that their peak memory belongs to its jobs. A Tour is not safe for concurrent use.
type Tour struct {
	// Binary should be built with the invariants tag, which lets the tour shorten intervals.
	Binary string
	// Aged must have one shard and the default span. The caller stores it in DataDir.
	Aged *workload.Aged
	// Dir receives the files of all servers.
	Dir string
	// MemoryBytes is the memory limit of the imitated containers.
	MemoryBytes int64

	clusterAddrs map[string]string // by node
	newPods      int               // acknowledged by firstNode
	corruptBlock string            // the last one, as SHARD/FILE
	finished     []string          // names of steps
}

// StepResult describes one step of a Tour.
type StepResult struct {
	PeakBytes int64 // anonymous memory of the largest process
	// SeriesLimitDrop is the largest fraction by which a server lowered its memory limit for series.
	SeriesLimitDrop float64
	// Completed has the kinds of jobs that the step is meant to run, and that a server has reported as completed.
	Completed []string
	Duration  time.Duration
}

// DataDir returns the data directory from which the tour starts.
func (t *Tour) DataDir() string { return t.dataDir(firstNode) }

func (t *Tour) dataDir(node string) string { return filepath.Join(t.Dir, node, "data") }

// stepRun is a step in progress.
type stepRun struct {
	*Tour
	step    tourStep
	servers []*peers.Process // the first one receives the requests
	result  StepResult
}

// Run runs one of TourSteps until its work is done. It fails if a process exceeds the memory limit, a job fails,
// a series is rejected or a query returns wrong samples.
func (t *Tour) Run(ctx context.Context, name string) (StepResult, error) {
	i := slices.Index(TourSteps(), name)
	if i < 0 {
		return StepResult{}, fmt.Errorf("unknown step %q: use %s", name, strings.Join(TourSteps(), ", "))
	}
	r := &stepRun{Tour: t, step: tourSteps()[i]}
	if r.step.prepare != nil {
		if err := r.step.prepare(t); err != nil {
			return StepResult{}, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	began := time.Now()
	var err error
	if r.step.command != nil {
		err = r.runCommand(ctx)
	} else {
		err = r.runServers(ctx)
	}
	r.result.Duration = time.Since(began)
	if err != nil {
		return r.result, fmt.Errorf("step %s (peak %d MiB): %w", name, r.result.PeakBytes>>20, err)
	}
	return r.result, nil
}

func (r *stepRun) runServers(ctx context.Context) (err error) {
	defer func() { err = r.stopServers(err) }()
	if err := r.startServers(ctx); err != nil {
		return err
	}
	g, groupCtx := errgroup.WithContext(ctx)
	working, finish := context.WithCancel(groupCtx)
	defer finish()
	g.Go(func() error { return repeat(working, 20*time.Millisecond, r.checkServerMemory) })
	g.Go(func() error { return r.watchSeriesLimit(working) })
	g.Go(func() error { return r.keepWriting(groupCtx, working) })
	g.Go(func() error {
		defer finish()
		return r.work(groupCtx)
	})
	if err := cmp.Or(g.Wait(), r.checkServerMemory()); err != nil {
		return err
	}
	r.finished = append(r.finished, r.step.name)
	if !r.step.verify {
		return nil
	}
	return r.verify(ctx)
}

// repeat calls fn until it fails or ctx is canceled.
func repeat(ctx context.Context, pause time.Duration, fn func() error) error {
	for {
		if err := fn(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
	}
}

// work sends the requests of the step, and waits for its jobs.
func (r *stepRun) work(ctx context.Context) error {
	if r.step.request != nil {
		if err := r.step.request(r, ctx); err != nil {
			return err
		}
	}
	for {
		pending := r.checkJobs(ctx)
		if pending == nil && r.step.done != nil {
			pending = r.step.done(r, ctx)
		}
		if pending == nil || errors.Is(pending, errJobFailed) {
			return pending
		}
		select {
		case <-ctx.Done():
			return errors.Join(ctx.Err(), pending)
		case <-time.After(250 * time.Millisecond):
		}
	}
}

// writeRules returns the path of a configuration file with the retention rules of the step.
func (r *stepRun) writeRules() (string, error) {
	path := filepath.Join(r.Dir, "strandline.yml")
	text := "retention: 0\n"
	if r.step.rules != nil {
		text += "retention-rules: [" + strings.Join(r.step.rules, ", ") + "]\n"
	}
	return path, os.WriteFile(path, []byte(text), 0o644)
}
