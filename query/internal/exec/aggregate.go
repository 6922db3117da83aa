package exec

import (
	"cmp"
	"context"
	"math"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/accum"
	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/query/internal/simd"
)

func (ev *evaluation) buildAggregate(e *parser.AggregateExpr, g grid, use usage) (node, error) {
	sums := e.Op == parser.SUM || e.Op == parser.AVG
	from, err := ev.buildFor(e.Expr, g, usage{countOnly: use.countOnly && e.Op == parser.SUM, hints: sums, summed: sums})
	if err != nil {
		return nil, err
	}
	if !sums && e.Op != parser.COUNT && e.Op != parser.GROUP {
		from = floatsOnly(from, e.Expr)
	}
	by := newGrouping(e)
	f, ok := folds[e.Op]
	if !ok {
		return ev.buildHeld(e, from, by, g)
	}
	return ev.list(traits{alike: by.keepsNames()}, func(ctx context.Context) ([]series, error) {
		a := &aggregation{ev: ev, e: e, fold: f, steps: g.n, groups: ev.newGroups(by), summing: sums}
		if err := eachBatch(ctx, from, func(batch []series) error { return a.add(ctx, batch) }); err != nil {
			return nil, err
		}
		for k := range a.groups.list {
			if f.finish != nil {
				f.finish(a.groups.list[k].vals, &a.accs[k])
			}
		}
		ev.order += a.groups.order
		err := a.finishHistograms(ctx)
		ev.pools.accumulators.put(a.accs)
		return a.groups.finish(), err
	}), nil
}

// aggregation folds series into their groups as they arrive. The span of a group grows to include
// those of its series.
type aggregation struct {
	ev      *evaluation
	e       *parser.AggregateExpr
	fold    fold
	steps   int
	groups  *groups
	accs    []accumulator // by group
	of      []int         // the group of each series of the current batch
	summing bool          // the operator is sum or avg, which add up native histograms
	mode    nativehist.Mode
	values  slab[float64]
}

// accumulator is the state of a group besides its values. Its slices are nil or parallel to them.
type accumulator struct {
	aux    []float64 // the compensations of sums, or the means of variances
	counts []float64
	hists  []nativehist.Sum
}

// foldedAtOnce is the minimum number of points per worker if the steps are divided among workers.
const foldedAtOnce = 1 << 14

// add adds a batch. Each worker has some of the steps, so that each group is summed in the order of
// the selection.
func (a *aggregation) add(ctx context.Context, batch []series) error {
	a.of = a.of[:0]
	points, histograms := 0, 0
	for i := range batch {
		s := &batch[i]
		k, isNew := a.groups.of(s)
		if a.of = append(a.of, k); isNew {
			if err := a.ev.charge(a.groups.newBytes()); err != nil {
				return err
			}
			a.accs = a.ev.pools.accumulators.append(a.accs, accumulator{})
		}
		summed := a.summing && s.hists != nil
		if !isNew && summed != (a.accs[k].hists != nil) {
			return histogramFallback(a.e.Expr, mixedOperands)
		}
		if !isNew && a.fold.compensates && a.accs[k].aux == nil {
			if err := a.addCompensations(k); err != nil {
				return err
			}
		}
		if err := a.cover(k, s, summed); err != nil {
			return err
		}
		if points += len(s.vals); summed {
			if histograms += len(s.vals); s.hists.padded {
				a.mode = nativehist.Padded
			}
		}
	}
	if histograms > 0 {
		if err := a.addHistograms(ctx, batch, histograms); err != nil {
			return err
		}
	}
	return a.divide(ctx, batch, points, func(from, to int) error {
		for i := range batch {
			s, group := &batch[i], &a.groups.list[a.of[i]]
			if lo, hi := max(from, s.from), min(to, s.to()); lo < hi {
				at := lo - group.from
				if err := a.fold.add(group.vals[at:], &a.accs[a.of[i]], at, s.vals[lo-s.from:hi-s.from]); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// divide calls fn in parallel for ranges of steps that together include the spans of a batch. work is
// the number of points to process.
func (a *aggregation) divide(ctx context.Context, batch []series, work int, fn func(from, to int) error) error {
	from, to := spanOf(batch)
	parts := max(1, min(a.ev.workers, to-from, work/foldedAtOnce))
	return a.ev.parallel(ctx, parts, func(part int) error {
		return fn(from+(to-from)*part/parts, from+(to-from)*(part+1)/parts)
	})
}

// addCompensations allocates the compensations of group k.
func (a *aggregation) addCompensations(k int) error {
	n := len(a.groups.list[k].vals)
	if err := a.ev.charge(valueBytes * n); err != nil {
		return err
	}
	a.accs[k].aux = a.values.make(n)
	return nil
}

// cover extends group k to the span of s.
func (a *aggregation) cover(k int, s *series, histograms bool) error {
	group, acc := &a.groups.list[k], &a.accs[k]
	before := group.from
	grown := group.coverFrom(&a.values, s.from, s.to(), a.steps)
	if grown == 0 {
		return nil
	}
	offset, n := before-group.from, len(group.vals)
	size, bytes := 1, a.fold.bytes()
	compensated := a.fold.compensates && acc.aux != nil
	if compensated {
		bytes += valueBytes
	}
	if histograms {
		size = new(nativehist.Sum).Samples()
		bytes += size * footprint.Point
	}
	if err := cmp.Or(a.ev.charge(bytes*grown), a.ev.holdSparse(size*min(grown, s.points()), size*grown)); err != nil {
		return err
	}
	if a.fold.aux || compensated {
		acc.aux = resized(acc.aux, offset, n)
	}
	if a.fold.counts {
		acc.counts = resized(acc.counts, offset, n)
	}
	if histograms {
		acc.hists = resized(acc.hists, offset, n)
	}
	return nil
}

// fold is an aggregation operator whose state per group and step has a fixed size.
type fold struct {
	aux, counts bool // the slices of the accumulator that it uses
	compensates bool // it uses aux only in groups with several series
	// add adds vals to into, the values of a group from index at on, which are initially absent. It may
	// be called concurrently for different steps.
	add func(into []float64, acc *accumulator, at int, vals []float64) error
	// finish, if set, converts the values of a group to its result.
	finish func(vals []float64, acc *accumulator)
}

// bytes returns the minimum size of the state of one group and step.
func (f fold) bytes() int { return valueBytes * int(1+truth(f.aux)+truth(f.counts)) }

var folds = map[parser.ItemType]fold{
	parser.SUM:    {compensates: true, add: addToSum, finish: finishSum},
	parser.AVG:    {aux: true, counts: true, add: addToMean, finish: finishMean},
	parser.COUNT:  {add: addToCount},
	parser.GROUP:  {add: addToCount, finish: func(vals []float64, _ *accumulator) { apply(vals, func(float64) float64 { return 1 }) }},
	parser.MIN:    {add: addToMin},
	parser.MAX:    {add: addToMax},
	parser.STDVAR: {aux: true, counts: true, add: addToVariance, finish: finishVariance},
	parser.STDDEV: {aux: true, counts: true, add: addToVariance, finish: func(vals []float64, acc *accumulator) {
		finishVariance(vals, acc)
		apply(vals, math.Sqrt)
	}},
}

func addToCount(into []float64, _ *accumulator, _ int, vals []float64) error {
	for i := simd.CountColumn(into, vals); i < len(vals); i++ {
		switch {
		case isAbsent(vals[i]):
		case isAbsent(into[i]):
			into[i] = 1
		default:
			into[i]++
		}
	}
	return nil
}

// addToMin and addToMax need no case for the first value, because absent is a NaN.
func addToMin(into []float64, _ *accumulator, _ int, vals []float64) error {
	for i := simd.MinColumn(into, vals); i < len(vals); i++ {
		if v := vals[i]; !isAbsent(v) {
			into[i] = accum.Min(into[i], v)
		}
	}
	return nil
}

func addToMax(into []float64, _ *accumulator, _ int, vals []float64) error {
	for i := simd.MaxColumn(into, vals); i < len(vals); i++ {
		if v := vals[i]; !isAbsent(v) {
			into[i] = accum.Max(into[i], v)
		}
	}
	return nil
}

func addToSum(into []float64, acc *accumulator, at int, vals []float64) error {
	if acc.aux == nil {
		copy(into, vals)
	} else {
		accum.AddColumn(into, acc.aux[at:], vals)
	}
	return nil
}

func finishSum(vals []float64, acc *accumulator) {
	if acc.aux == nil {
		apply(vals, func(v float64) float64 { return accum.Sum{Total: v}.Value() }) // changes -0 to 0
	}
	for i, c := range acc.aux {
		if !isAbsent(vals[i]) {
			vals[i] = accum.Sum{Total: vals[i], Compensation: c}.Value()
		}
	}
}

func addToMean(into []float64, acc *accumulator, at int, vals []float64) error {
	counts := acc.counts[at:]
	for i := simd.CountColumn(counts, vals); i < len(vals); i++ {
		if !isAbsent(vals[i]) {
			counts[i]++
		}
	}
	if accum.AddColumn(into, acc.aux[at:], vals) {
		return unsupported(overflowingMean)
	}
	return nil
}

func finishMean(vals []float64, acc *accumulator) {
	for i, n := range acc.counts {
		if n > 0 {
			vals[i] = accum.Sum{Total: vals[i], Compensation: acc.aux[i]}.Mean(n)
		}
	}
}

func addToVariance(into []float64, acc *accumulator, at int, vals []float64) error {
	means, counts := acc.aux[at:], acc.counts[at:]
	for i, v := range vals {
		if isAbsent(v) {
			continue
		}
		if counts[i]++; counts[i] == 1 {
			if means[i], into[i] = v, 0; !accum.IsFinite(v) {
				into[i] = math.NaN()
			}
			continue
		}
		delta := v - means[i]
		means[i] += delta / counts[i]
		into[i] += delta * (v - means[i])
	}
	return nil
}

func finishVariance(vals []float64, acc *accumulator) {
	for i, n := range acc.counts {
		if n > 0 {
			vals[i] /= n
		}
	}
}
