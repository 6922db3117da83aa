package cache

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/deltas"
	"github.com/strandline-db/strandline/query/internal/downsampled"
	"github.com/strandline-db/strandline/query/internal/exec"
	"github.com/strandline-db/strandline/query/internal/execute"
	"github.com/strandline-db/strandline/query/internal/notes"
	"github.com/strandline-db/strandline/query/internal/partial"
	"github.com/strandline-db/strandline/query/internal/plan"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// maxAttempts is how often steps are evaluated while new samples change the others, before the query is evaluated in full.
	maxAttempts = 3
	// maxWaits is how often a query waits for others that evaluate its steps. It can use any evaluation that started after it,
	// so the second one suffices if the ranges are the same.
	maxWaits = 2
)

// Evaluator evaluates all steps of a plan.
type Evaluator func(context.Context, *plan.Plan) *execute.Result

// Evaluate returns the result of a plan, and calls evaluate only for the steps that are not cached. The result equals one
// evaluation of all steps, at one point in time after the call. The hit is nil unless the result is part of a cached entry.
// reader reports the changes and the metadata, and tracer may be nil.
func (c *Cache) Evaluate(ctx context.Context, p *plan.Plan, reader model.Reader, tracer *exec.Tracer, evaluate Evaluator) (*execute.Result, *Hit) {
	if p.Caching == nil {
		return evaluate(ctx, p), nil
	}
	r := &rangeQuery{cache: c, plan: p, reader: reader, tracer: tracer, evaluate: evaluate}
	for range maxAttempts {
		found := r.lookup(ctx)
		if found == nil {
			break
		}
		if len(found.missing) == 0 {
			c.whole.Add(1)
			c.hits.Add(r.key.grid.count(r.requested))
			res := r.resultOf(found.entry)
			res.Engine = execute.Cache
			return res, r.hit
		}
		if res := r.fill(ctx, found); res != nil {
			return res, r.hit
		}
	}
	return evaluate(ctx, p), nil
}

// rangeQuery is the state of Cache.Evaluate.
type rangeQuery struct {
	cache    *Cache
	plan     *plan.Plan
	reader   model.Reader
	tracer   *exec.Tracer
	evaluate Evaluator

	key       rangeKey
	requested steps
	cost      partial.Cost // of the runs so far
	fellBack  bool         // one of them has used the Prometheus engine
	hit       *Hit
}

// lookupResult is the state of the requested steps in the cache.
type lookupResult struct {
	entry    *entry         // nil if there is none
	revision model.Revision // from before any evaluation
	valid    []steps        // of entry
	missing  []steps        // of the requested steps
	release  func()         // see Cache.claim
}

// setKey sets the key and the requested steps.
func (r *rangeQuery) setKey() {
	stmt, settings := r.plan.Stmt, &r.plan.Settings
	first, step := stmt.Start.UnixMilli(), stmt.Interval.Milliseconds()
	r.key = rangeKey{text: stmt.Text, scope: settings.Scope, grid: grid{step, floorMod(first, step)}, lookback: stmt.LookbackDelta.Milliseconds(),
		subqueryStep: stmt.SubqueryStep, ignoreStarts: settings.IgnoreStarts, deltas: declaredDeltas(r.reader, r.plan.Caching.CounterMetrics)}
	r.requested = steps{first, r.key.grid.floor(stmt.End.UnixMilli())}
	r.key.slot = r.cache.slotFor(r.key, r.requested)
}

// declaredDeltas returns the temporalities in the metadata of some metrics, as part of a key.
func declaredDeltas(r model.Reader, metrics []string) (key string) {
	for _, metric := range metrics {
		if d := deltas.Declared(r, metric); d != deltas.Undeclared {
			key += fmt.Sprint(metric, "\xff", d, "\xff")
		}
	}
	return key
}

// lookup determines the missing steps, and waits if another query is evaluating them. It returns nil if the query must be
// evaluated in full.
func (r *rangeQuery) lookup(ctx context.Context) *lookupResult {
	stage, end := r.tracer.Stage("check the cache")
	defer end()
	if reason := r.plan.Caching.Reason; reason != "" {
		stage.Note = "not used: " + reason
		return nil
	}
	if r.key.grid.step == 0 { // the first attempt
		r.setKey()
	}
	var started model.Revision
	for waits := 0; ; waits++ {
		found := &lookupResult{entry: r.cache.get(r.key), release: func() {}}
		if waits > 0 && found.entry.isSnapshotOf(r.requested, started) {
			stage.Note = "computed by another query"
			return found
		}
		if !r.validate(ctx, found) {
			stage.Note = "not used: the storage cannot report which data has changed"
			return nil
		}
		if waits == 0 {
			started = found.revision
		}
		if r.tracer != nil {
			all := r.key.grid.count(r.requested)
			stage.Note = fmt.Sprintf("%d of %d steps are cached", all-r.key.grid.countAll(found.missing), all)
		}
		if len(found.missing) == 0 || waits == maxWaits {
			return found
		}
		release, inFlight := r.cache.claim(r.key)
		if inFlight == nil {
			found.release = release
			return found
		}
		select {
		case <-inFlight:
		case <-ctx.Done():
			return nil // the evaluation reports the error
		}
	}
}

// validate sets the current revision, and the valid and the missing steps. It returns false if the changes are unknown.
func (r *rangeQuery) validate(ctx context.Context, found *lookupResult) bool {
	cached := found.entry
	if cached == nil {
		cached = &entry{steps: r.requested}
	}
	var changed []steps
	found.revision, changed = r.changedSteps(ctx, cached.revision, cached.steps)
	if found.revision == nil {
		return false
	}
	if found.entry != nil {
		found.valid = r.key.grid.without(cached.steps, changed)
	}
	found.missing = r.key.grid.without(r.requested, found.valid)
	if len(found.missing) == 0 && !cached.notesApplyTo(r.requested) {
		found.missing = []steps{{r.requested.last, r.requested.last}} // one step shows whether they do
	}
	return true
}

// changedSteps returns the current revision, and the steps in a range whose samples have changed since an earlier one. The
// revision is nil if the storage cannot report that.
func (r *rangeQuery) changedSteps(ctx context.Context, since model.Revision, within steps) (model.Revision, []steps) {
	window := r.plan.Caching.Window
	changes := r.reader.Changes(ctx, &model.ChangesRequest{Since: since, Within: window.Around(within.first, within.last)})
	if changes == nil {
		return nil, nil
	}
	return changes.Revision, r.key.grid.affected(within, window, changes.Times)
}

// resultOf returns the requested steps of an entry, with the statistics of the runs.
func (r *rangeQuery) resultOf(e *entry) *execute.Result {
	r.hit = &Hit{r.cache, r.key, e, r.requested}
	res := execute.NewResult(false)
	res.Value = e.matrix(r.requested)
	res.Warnings = notes.Decode(e.notes)
	if d := e.downsampled; d != nil && r.requested.first-r.plan.Caching.Window.Back < d.Before {
		res.Warnings = d.Annotate(res.Warnings)
	}
	res.AddCost(r.cost)
	if r.fellBack {
		res.Engine = execute.Prometheus
	}
	return res
}

// fill evaluates the missing steps, and stores them with the others. It returns nil if the attempt must be repeated, for
// example because new samples have changed the other steps in the meantime.
func (r *rangeQuery) fill(ctx context.Context, found *lookupResult) *execute.Result {
	// Other queries with the same key may need only local data, so they must not wait for the object store.
	release, outer := sync.OnceFunc(found.release), model.ObjectReadsOf(ctx)
	defer release()
	reads := &model.ObjectReads{BeforeWait: func(ctx context.Context) error {
		release()
		return outer.Wait(ctx)
	}}
	defer func() { outer.Add(reads.Take()) }()
	ctx = model.WithObjectReads(ctx, reads)

	runs := groupRuns(r.plan.Caching.Window, found.missing)
	evaluated := r.key.grid.countAll(runs)
	r.cache.misses.Add(evaluated)
	r.cache.hits.Add(r.key.grid.count(r.requested) - evaluated)
	if runs[0] == r.requested {
		return r.fillAll(ctx, found)
	}
	return r.fillRuns(ctx, found, runs)
}

// fillAll is fill if all steps are evaluated.
func (r *rangeQuery) fillAll(ctx context.Context, found *lookupResult) *execute.Result {
	res := r.evaluate(ctx, r.plan)
	// The cache needs a copy, which must not make the query wait or fail.
	if run := r.entryOf(ctx, res, r.requested); run != nil && run.copyBytes() <= r.cache.opts.Bytes && budget.Of(ctx).TryReserve(run.copyBytes()) {
		r.store(ctx, found, []*entry{run})
	} else {
		r.discard(ctx)
	}
	return res
}

// fillRuns is fill if some cached steps are reused.
func (r *rangeQuery) fillRuns(ctx context.Context, found *lookupResult, runs []steps) *execute.Result {
	var evaluated []*entry
	copyBytes, order := found.entry.copyBytes(), found.entry.order
	for _, at := range runs {
		res := r.evaluate(ctx, r.plan.Between(time.UnixMilli(at.first), time.UnixMilli(at.last)))
		defer res.Close()
		if errors.Is(res.Err, model.ErrObjectStore) || budget.Exhausted(res.Err) { // a full evaluation would fail too
			return execute.Failed(res.Err)
		}
		run := r.entryOf(ctx, res, at)
		if run == nil {
			r.discard(ctx)
			return r.evaluate(ctx, r.plan)
		}
		order = order.with(run.order)
		if !order.valid() || !run.canMerge(found.entry) {
			r.discard(ctx)
			return nil // the next attempt evaluates all steps, and stores them
		}
		r.addRun(res)
		evaluated = append(evaluated, run)
		copyBytes += run.copyBytes()
	}
	if !budget.Of(ctx).TryReserve(copyBytes) { // a full evaluation needs no copy
		return r.evaluate(ctx, r.plan)
	}
	merged, torn := r.store(ctx, found, evaluated)
	switch {
	case merged == nil:
		return r.evaluate(ctx, r.plan)
	case slices.ContainsFunc(torn, func(s steps) bool { return s.last >= r.requested.first && s.first <= r.requested.last }):
		return nil
	}
	return r.resultOf(merged)
}

// addRun adds the statistics of a run.
func (r *rangeQuery) addRun(res *execute.Result) {
	r.cost.Add(res.Cost())
	r.fellBack = r.fellBack || res.Engine == execute.Prometheus
}

// discard removes an entry that cannot be extended, unless the cause is that the query was canceled.
func (r *rangeQuery) discard(ctx context.Context) {
	if ctx.Err() == nil {
		r.cache.remove(r.key)
	}
}

// entryOf returns an entry that shares the memory of the result for some steps, or nil if that cannot be cached.
func (r *rangeQuery) entryOf(ctx context.Context, res *execute.Result, at steps) *entry {
	matrix, ok := res.Value.(promql.Matrix)
	if !ok || res.Err != nil || len(model.Omitted(ctx)) > 0 {
		return nil
	}
	window := r.plan.Caching.Window
	if window.Ordered && res.Engine == execute.Prometheus { // the order is unknown
		return nil
	}
	encoded, ok := cacheableNotes(res.Warnings, r.key.text)
	if !ok {
		return nil
	}
	cost := res.Cost()
	return &entry{steps: at, series: matrix, notes: encoded, downsampled: res.Downsampled,
		order: stepOrder{hash: res.Order, matters: window.Ordered && (window.Folded || res.Tied)}, // topk depends on it only for ties
		load:  load{steps: r.key.grid.count(at), peak: cost.Peak, series: cost.Series}}
}

// cacheableNotes returns the annotations of a result in an immutable form, sorted, without those about
// downsampling. It returns false if one of them may depend on the number of steps.
func cacheableNotes(all annotations.Annotations, query string) ([]partial.Note, bool) {
	all = maps.Clone(all)
	maps.DeleteFunc(all, func(_ string, note error) bool { return errors.Is(note, downsampled.ErrNote) })
	for _, note := range all {
		if !errors.Is(note, annotations.PossibleNonCounterInfo) {
			return nil, false
		}
	}
	encoded, err := notes.Encode(all, query)
	slices.SortFunc(encoded, func(a, b partial.Note) int { return strings.Compare(a.Raw, b.Raw) })
	return encoded, err == nil
}

// store merges the runs with the valid steps around them, and caches the result unless it is near a limit. It also returns the
// steps that may have changed before the last run was evaluated. The entry is nil if those are unknown.
func (r *rangeQuery) store(ctx context.Context, found *lookupResult, runs []*entry) (merged *entry, torn []steps) {
	grid := r.key.grid
	merged = &entry{steps: r.requested, revision: found.revision, newest: runs[len(runs)-1].steps, notes: runs[0].notes,
		order: runs[0].order, span: r.requested.last - r.requested.first}
	var evaluated []steps
	var segments []segment
	for _, run := range runs {
		merged.addSummaries(run)
		evaluated = append(evaluated, run.steps)
		segments = append(segments, segment{run.steps, run.series})
	}
	if found.entry != nil && merged.canMerge(found.entry) {
		merged.addSummaries(found.entry)
		merged.extend(grid, found.entry, found.valid)
	}
	revision, changed := r.changedSteps(ctx, found.revision, merged.steps)
	if revision == nil {
		return nil, nil
	}
	for _, s := range changed {
		torn = append(torn, grid.without(s, []steps{merged.newest})...)
	}
	for _, s := range grid.without(merged.steps, evaluated) {
		segments = append(segments, segment{s, found.entry.series})
	}
	merged.series = mergeSegments(segments)
	merged.torn = len(torn) > 0
	if merged.load.farFromLimits(&r.cache.opts, grid.count(merged.steps)) {
		merged.setBytes()
		r.cache.put(r.key, merged)
	} else {
		r.cache.remove(r.key)
	}
	return merged, torn
}
