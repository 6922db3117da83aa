package backfill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	firstBatchSteps = 64
	maxBatchSteps   = 4096
	// maxBatchSamples limits the samples that a rule writes in one batch, unless it has a single step.
	maxBatchSamples = 256 << 10
)

var errBatchTooLarge = fmt.Errorf("%w: too many samples for one batch", model.ErrLimit)

var errMerged = errors.New("a label drop merges several results into one series; undo the drop, or aggregate them in the rule")

// The states of a series at one step of a batch.
const (
	stepFree    byte = iota
	stepStored       // it had a result before the batch
	stepWritten      // a rule of the batch has returned a sample
)

// batch evaluates consecutive slots of one group with the code of live evaluation. It replaces the
// instant queries with a range query, and is the Appender that omits results which are already stored.
type batch struct {
	*Service
	group  *plannedGroup
	start  time.Time // the sample time of the first step
	steps  int
	warn   func(kind, text string)
	series map[string]*batchSeries // by model.AppendKey
	memory budget.Meter

	recompute   *recomputation // nil if stored results are kept
	repair      *repairState   // nil unless the recomputation is a repair
	failedSteps map[ruleStep]bool

	rule                  *plannedRule // that is being evaluated
	step                  int          // that is being evaluated
	pending, largest      int          // samples of the current rule, and the maximum of all rules
	written, kept, failed int64
}

// ruleStep identifies one evaluation of a batch.
type ruleStep struct {
	rule *plannedRule
	step int
}

// batchSeries is an output series with the samples that have not been written yet.
type batchSeries struct {
	states    []byte         // by step
	stored    []storedResult // sorted by step
	rule      *plannedRule   // that can have written them
	relabeled bool           // a drop has changed the labels of one of its results
	returned  []bool         // by step: a rule has returned a result
	warn      func()         // if not nil, is called when a rule first returns a result
	t         []int64
	v         []float64
	hist      []model.HistogramSample

	// Only a recomputation uses these.
	previous    []previousStep // by step; nil if nothing is stored
	downsampled bool
	replacing   int64 // the number of buffered samples that replace a result
}

func (b *batch) timeOf(step int) time.Time {
	return b.start.Add(time.Duration(step) * b.group.spec.Interval)
}

// run evaluates and stores the batch. After an error, it can be repeated with any number of steps.
func (b *batch) run(ctx context.Context) error {
	ctx, read := b.host.Budget.Hold(ctx, budget.Request{Client: b.client(), What: b.group.spec.Name})
	defer read.Close()
	read.AllowRestart(nil) // it then releases its memory to queries
	b.series = map[string]*batchSeries{}
	b.failedSteps = map[ruleStep]bool{}
	b.memory.Read = read
	err := b.findStored(ctx)
	evaluated := make([]Recorder, len(b.group.rules))
	for i := 0; i < len(evaluated) && err == nil; i++ {
		b.rule = b.group.rules[i]
		evaluated[i] = b.rule.recorder.Clone()
		err = b.evaluate(ctx, b.rule, evaluated[i])
	}
	if err != nil && read.NeedsRestart() {
		return fmt.Errorf("%w: other reads need the memory", model.ErrOverloaded)
	} else if err != nil {
		return err
	}
	for i, r := range b.group.rules {
		r.recorder = evaluated[i]
	}
	if b.recompute != nil {
		b.countKept()
	} else if b.failed == 0 {
		b.findObsolete()
	}
	return nil
}

// seriesOf returns the series in which results with a key are stored, and whether a drop changes that key.
func (b *batch) seriesOf(key []byte) (s *batchSeries, relabeled bool, err error) {
	if stored := b.StoredKey(key); stored != nil {
		relabeled = len(stored) != len(key)
		key = stored
	}
	s = b.series[string(key)]
	if s == nil {
		s = &batchSeries{states: make([]byte, b.steps), returned: make([]bool, b.steps)}
		b.series[string(key)] = s
		err = b.memory.Add(320 + 2*len(key) + 2*b.steps)
	}
	return s, relabeled, err
}

// evaluate runs a rule at each step and stores the results. state is updated as by live evaluation.
func (b *batch) evaluate(ctx context.Context, r *plannedRule, state Recorder) error {
	ctx = b.group.spec.Access.For(r.spec.Query).Context(ctx)
	var notes Estimates // about downsampled data, which always has an info, or about possible deltas
	run := func(ctx context.Context, expr string, t time.Time) (promql.Vector, error) {
		v, estimates, err := b.host.Query(ctx, expr, t)
		if err == nil && len(notes.Infos) == 0 && len(estimates.Warnings)+len(estimates.Infos) > 0 {
			notes = estimates
		}
		return v, err
	}
	if r.ranged && b.steps > 1 && !b.timeOf(b.steps).Before(r.from) {
		res, err := b.Engine.Range(ctx, state.Expression(ctx), b.start, b.timeOf(b.steps-1), b.group.spec.Interval,
			query.QueryOptions{Client: Client, Source: query.SourceRule, Rule: r.spec.Name, NoCache: true})
		if err == nil {
			defer res.Close()
			notes.Warnings, notes.Infos = res.EstimateNotes()
			run = stepsOf(res.Value.(promql.Matrix)) // the type of every range query
		} else if !failsLive(err) { // otherwise, instant queries find the steps that fail
			return err
		}
	}
	for b.step = 0; b.step < b.steps; b.step++ {
		if b.timeOf(b.step + 1).Before(r.from) {
			continue
		}
		if err := b.evaluateStep(ctx, r, state, run); err != nil {
			return err
		}
	}
	switch list := slices.Concat(notes.Warnings, notes.Infos); {
	case b.recompute != nil:
		if err := b.selectWrites(ctx, r, notes); err != nil {
			return err
		}
	case len(notes.Infos) > 0:
		r.exactFrom = b.timeOf(b.steps)
		b.warn("downsampled", fmt.Sprintf("%s read downsampled data, so some results are estimates, and stored results of that time were not checked: %s", r.spec.Name, list[0]))
	case len(list) > 0:
		b.warn("deltas", fmt.Sprintf("some results of %s may be wrong: %s", r.spec.Name, list[0]))
	}
	return b.flush(ctx)
}

func (b *batch) evaluateStep(ctx context.Context, r *plannedRule, state Recorder, run QueryFunc) error {
	ctx, read := budget.Part(ctx)
	defer read.Close()
	t := b.timeOf(b.step)
	v, err := state.Record(ctx, run, t)
	switch {
	case err == nil && t.Before(r.from):
		if b.repair != nil {
			b.repair.noteInitial(v)
		}
		state.AssumeStored(v)
	case err == nil:
		err = state.Store(ctx, b, v, t)
		if !errors.Is(err, errMerged) {
			return err
		}
		fallthrough
	case failsLive(err), b.repair != nil && b.steps == 1 && exceedsLimit(err): // One rule must not prevent the repair of the others.
		if !t.Before(r.from) {
			b.failed++
			b.failedSteps[ruleStep{r, b.step}] = true
			b.warn("evaluation", fmt.Sprintf("some evaluations failed and stored nothing, first of %s at %s: %v", r.spec.Name, model.Moment(t.UnixMilli()), err))
		}
		return nil
	}
	return err
}

// failsLive reports whether an error results from the rule and the data, and not from a lack of resources.
func failsLive(err error) bool {
	return query.KindOf(err) == query.Execution && !exceedsLimit(err)
}

// exceedsLimit reports whether a smaller batch may avoid an error.
func exceedsLimit(err error) bool {
	_, samples := errors.AsType[promql.ErrTooManySamples](err)
	return samples || errors.Is(err, model.ErrLimit) || query.KindOf(err) == query.Timeout
}

// stepsOf returns a QueryFunc that returns one step of m. It must be called in order of time.
func stepsOf(m promql.Matrix) QueryFunc {
	rest := slices.Clone(m)
	return func(_ context.Context, _ string, at time.Time) (v promql.Vector, _ error) {
		t := at.UnixMilli()
		for i := range rest {
			s := &rest[i]
			for ; len(s.Floats) > 0 && s.Floats[0].T <= t; s.Floats = s.Floats[1:] {
				if s.Floats[0].T == t {
					v = append(v, promql.Sample{Metric: s.Metric, F: s.Floats[0].F})
				}
			}
			for ; len(s.Histograms) > 0 && s.Histograms[0].T <= t; s.Histograms = s.Histograms[1:] {
				if s.Histograms[0].T == t {
					v = append(v, promql.Sample{Metric: s.Metric, H: s.Histograms[0].H.Copy()})
				}
			}
		}
		return v, nil
	}
}

func isMarker(step *model.Batch, x model.BatchSeries) bool {
	return x.To > x.From && value.IsStaleNaN(step.V[x.From])
}

// resolve returns the series for the output of one step. It fails with errMerged if only one of several results
// could be stored.
func (b *batch) resolve(step *model.Batch) ([]*batchSeries, error) {
	list := make([]*batchSeries, len(step.Series))
	for i, x := range step.Series {
		s, relabeled, err := b.seriesOf(x.Key)
		if err != nil {
			return nil, err
		}
		list[i] = s
		if relabeled {
			s.relabeled = true
		}
		if !isMarker(step, x) {
			if s.relabeled && s.returned[b.step] {
				return nil, errMerged
			}
			s.returned[b.step] = true
			if s.warn != nil {
				s.warn()
				s.warn = nil
			}
		}
	}
	return list, nil
}

// Append implements [Appender]. It buffers the output of one step, which has one sample per series.
func (b *batch) Append(_ context.Context, step *model.Batch) (model.AppendResult, error) {
	series, err := b.resolve(step)
	if err != nil {
		return model.AppendResult{}, err
	}
	var comparison stepComparison
	for i, x := range step.Series {
		s := series[i]
		marker := isMarker(step, x)
		size := 48 // bytes per buffered sample
		switch state := &s.states[b.step]; {
		case *state == stepStored:
			if x.HTo > x.HFrom {
				b.compare(s, step.Hist[x.HFrom].FH.Sum, &comparison)
			} else {
				b.compare(s, step.V[x.From], &comparison)
			}
			b.kept++
			continue
		case *state == stepWritten && marker: // another rule of the group has taken over the series
			continue
		case !marker:
			*state = stepWritten
		}
		if x.HTo > x.HFrom {
			s.hist = append(s.hist, step.Hist[x.HFrom])
			size += 2 * step.Hist[x.HFrom].FH.Size()
		} else {
			s.t = append(s.t, step.T[x.From])
			s.v = append(s.v, step.V[x.From])
		}
		b.pending++
		if b.pending > maxBatchSamples && b.steps > 1 {
			return model.AppendResult{}, errBatchTooLarge
		}
		if err := b.memory.Add(size); err != nil {
			return model.AppendResult{}, err
		}
	}
	b.endComparison(comparison)
	return model.AppendResult{}, nil
}

// flush writes the buffered samples, and waits until queries can read them.
func (b *batch) flush(ctx context.Context) error {
	out := &model.Batch{}
	var written []*batchSeries
	for key, s := range b.series {
		if len(s.t)+len(s.hist) == 0 {
			continue
		}
		out.Series = append(out.Series, model.BatchSeries{Key: []byte(key), From: len(out.T), To: len(out.T) + len(s.t), HFrom: len(out.Hist), HTo: len(out.Hist) + len(s.hist)})
		written = append(written, s)
		out.T = append(out.T, s.t...)
		out.V = append(out.V, s.v...)
		out.Hist = append(out.Hist, s.hist...)
		s.t = nil
		s.v = nil
		s.hist = nil
		if b.repair != nil && len(out.T)+len(out.Hist) >= maxRepairWrite {
			if err := b.write(ctx, out, written); err != nil {
				return err
			}
			out = &model.Batch{}
			written = nil
		}
	}
	b.largest = max(b.largest, b.pending)
	b.pending = 0
	return b.write(ctx, out, written)
}

// write stores the samples of some series, and waits until queries can read them.
func (b *batch) write(ctx context.Context, out *model.Batch, written []*batchSeries) error {
	if len(out.Series) == 0 || b.rule.blocked {
		return nil
	}
	b.rule.filled = true
	to := b.host.Appender
	if b.repair != nil {
		to = b.repair.Appender
	}
	res, err := quota.Append(ctx, to, out)
	if err != nil {
		return err
	}
	b.written += int64(res.Samples + res.Histograms)
	if b.recompute != nil {
		b.countReplaced(written, res.Rejected)
	}
	if len(res.Rejected) > 0 {
		b.warn("rejected", "some samples were rejected: "+res.Rejected[0].Err.Error())
	}
	return b.host.sync(ctx, res.Applied)
}
