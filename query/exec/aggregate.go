package exec

import (
	"context"
	"math"
	"math/bits"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/schema"

	"github.com/strandline-db/strandline/query/internal/accum"
	"github.com/strandline-db/strandline/shard/model"
)

// reserved are the labels that go with a metric's name.
var reserved = []string{"__name__", "__type__", "__unit__"}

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
	newFold := folds[e.Op]
	if newFold == nil {
		return ev.buildHeld(e, from, by, g)
	}
	make := func(ctx context.Context) ([]series, error) {
		groups, f, of := newGroups(by), newFold(), []int(nil)
		hists := &histogramFold{ev: ev, e: e}
		err := eachBatch(ctx, from, func(batch []series) error {
			of = of[:0]
			for i := range batch {
				k, isNew := groups.of(&batch[i])
				if of = append(of, k); isNew {
					f.begin(g.n)
					if err := ev.hold(g.n); err != nil {
						return err
					}
				}
			}
			if sums {
				if err := hists.add(ctx, batch, of, g.n); err != nil {
					return err
				}
			}
			return ev.fold(ctx, f, batch, of, g.n)
		})
		if err != nil {
			return nil, err
		}
		for k := range groups.list {
			groups.list[k].vals = f.result(k)
		}
		ev.order += groups.order
		return groups.list, hists.finish(ctx, groups.list)
	}
	return &list{make: make, mayAlike: by.keepsNames()}, nil
}

// grouping says which labels make a group.
type grouping struct {
	names   []string // sorted
	without bool
}

func newGrouping(e *parser.AggregateExpr) grouping {
	by := grouping{names: slices.Clone(e.Grouping), without: e.Without}
	if e.Without {
		by.names = append(by.names, reserved...)
	}
	slices.Sort(by.names)
	by.names = slices.Compact(by.names)
	return by
}

// keepsNames reports whether groups may differ in nothing but the metric's name.
func (by *grouping) keepsNames() bool {
	return !by.without && slices.ContainsFunc(by.names, schema.IsMetadataLabel)
}

// key appends the labels that make a series' group.
func (by *grouping) key(dst []byte, s *series) []byte {
	if !by.without && len(by.names) == 0 {
		return dst
	}
	keep := func(name string) bool {
		_, named := slices.BinarySearch(by.names, name)
		return named != by.without && !(s.nameless && schema.IsMetadataLabel(name))
	}
	if key := keyOf(s.src); key != nil && !s.set {
		for len(key) > 0 {
			name, _, rest, ok := model.NextKeyLabel(key)
			if !ok {
				break
			}
			if keep(string(name)) {
				dst = append(dst, key[:len(key)-len(rest)]...)
			}
			key = rest
		}
		return dst
	}
	s.labels().Range(func(l labels.Label) {
		if keep(l.Name) {
			dst = model.AppendKeyLabel(dst, l.Name, l.Value)
		}
	})
	return dst
}

// labels returns those of a series' group.
func (by *grouping) labels(s *series) labels.Labels {
	if !by.without && len(by.names) == 0 {
		return labels.EmptyLabels()
	}
	b := labels.NewBuilder(s.labels())
	if by.without {
		return b.Del(by.names...).Labels()
	}
	return b.Keep(by.names...).Labels()
}

// groups numbers the groups of series in the order in which they come.
type groups struct {
	by   grouping
	at   map[string]int
	list []series // by number; the labels
	// order is a hash of the first series of each group, in the order of the groups.
	order uint64
	buf   []byte
}

func newGroups(by grouping) *groups { return &groups{by: by, at: map[string]int{}} }

// of returns the number of a series' group.
func (x *groups) of(s *series) (k int, isNew bool) {
	x.buf = x.by.key(x.buf[:0], s)
	k, ok := x.at[string(x.buf)]
	if !ok {
		k = len(x.list)
		x.at[string(x.buf)] = k
		x.order = bits.RotateLeft64(x.order, 7)*0x9e3779b97f4a7c15 + s.labels().Hash()
		x.list = append(x.list, series{lbls: x.by.labels(s), set: true})
	}
	return k, !ok
}

// fold aggregates the values of series, step by step, into groups.
type fold interface {
	// begin begins the next group, of so many steps.
	begin(steps int)
	// add adds the values of a series at some steps, of which from is the first. Series come in the
	// order of the selection. It may be called for other steps at the same time.
	add(group int, vals []float64, from int) error
	result(group int) []float64
}

// foldedAtOnce is how many points a worker adds at least, if steps are divided among them.
const foldedAtOnce = 4096

// fold adds series to the groups that they are of. Each worker has some of the steps, so that each
// group is added up in the order of the selection.
func (ev *evaluation) fold(ctx context.Context, f fold, batch []series, of []int, steps int) error {
	parts := max(1, min(ev.workers, steps, steps*len(batch)/foldedAtOnce))
	return ev.parallel(ctx, parts, func(_, part int) error {
		from, to := steps*part/parts, steps*(part+1)/parts
		for i := range batch {
			if err := f.add(of[i], batch[i].vals[from:to], from); err != nil {
				return err
			}
		}
		return nil
	})
}

// folds are the aggregations that need no more than some numbers a group and step.
var folds = map[parser.ItemType]func() fold{
	parser.SUM: func() fold { return &sumFold{} },
	parser.AVG: func() fold { return &avgFold{} },
	parser.COUNT: func() fold {
		return &simpleFold{first: func(float64) float64 { return 1 }, next: func(had, _ float64) float64 { return had + 1 }}
	},
	parser.GROUP: func() fold {
		return &simpleFold{first: func(float64) float64 { return 1 }, next: func(had, _ float64) float64 { return had }}
	},
	parser.MIN:    func() fold { return &simpleFold{first: itself, next: accum.Min} },
	parser.MAX:    func() fold { return &simpleFold{first: itself, next: accum.Max} },
	parser.STDVAR: func() fold { return &varFold{} },
	parser.STDDEV: func() fold { return &varFold{root: true} },
}

func itself(v float64) float64 { return v }

// simpleFold keeps one number.
type simpleFold struct {
	first func(v float64) float64
	next  func(had, v float64) float64
	vals  [][]float64
}

func (f *simpleFold) begin(steps int) {
	f.vals = append(f.vals, fill(make([]float64, steps), absent))
}

func (f *simpleFold) add(group int, vals []float64, from int) error {
	into := f.vals[group][from:]
	for i, v := range vals {
		switch {
		case isAbsent(v):
		case isAbsent(into[i]):
			into[i] = f.first(v)
		default:
			into[i] = f.next(into[i], v)
		}
	}
	return nil
}

func (f *simpleFold) result(group int) []float64 { return f.vals[group] }

// sumFold keeps a compensated sum per group and step.
type sumFold struct {
	totals, compensations [][]float64
}

func (f *sumFold) begin(steps int) {
	f.totals = append(f.totals, fill(make([]float64, steps), absent))
	f.compensations = append(f.compensations, make([]float64, steps))
}

func (f *sumFold) add(group int, vals []float64, from int) error {
	accum.AddColumn(f.totals[group][from:], f.compensations[group][from:], vals)
	return nil
}

func (f *sumFold) result(group int) []float64 {
	out := f.totals[group]
	for i, c := range f.compensations[group] {
		if !isAbsent(out[i]) {
			out[i] = accum.Sum{Total: out[i], Compensation: c}.Value()
		}
	}
	return out
}

// avgFold divides a sum by a count.
type avgFold struct {
	sumFold
	counts [][]float64
}

func (f *avgFold) begin(steps int) {
	f.counts = append(f.counts, make([]float64, steps))
	f.sumFold.begin(steps)
}

func (f *avgFold) add(group int, vals []float64, from int) error {
	counts := f.counts[group][from:]
	for i, v := range vals {
		if !isAbsent(v) {
			counts[i]++
		}
	}
	if accum.AddColumn(f.totals[group][from:], f.compensations[group][from:], vals) {
		return unsupported(overflowingMean)
	}
	return nil
}

func (f *avgFold) result(group int) []float64 {
	out, compensations := f.totals[group], f.compensations[group]
	for i, n := range f.counts[group] {
		if n > 0 {
			out[i] = accum.Sum{Total: out[i], Compensation: compensations[i]}.Mean(n)
		}
	}
	return out
}

// varFold is stdvar and stddev.
type varFold struct {
	root                bool
	means, vals, counts [][]float64
}

func (f *varFold) begin(steps int) {
	f.means = append(f.means, make([]float64, steps))
	f.vals = append(f.vals, make([]float64, steps))
	f.counts = append(f.counts, make([]float64, steps))
}

func (f *varFold) add(group int, vals []float64, from int) error {
	means, into, counts := f.means[group][from:], f.vals[group][from:], f.counts[group][from:]
	for i, v := range vals {
		if isAbsent(v) {
			continue
		}
		if counts[i]++; counts[i] == 1 {
			means[i] = v
			if !accum.IsFinite(v) {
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

func (f *varFold) result(group int) []float64 {
	out := f.vals[group]
	for i, n := range f.counts[group] {
		switch {
		case n == 0:
			out[i] = absent
		case f.root:
			out[i] = math.Sqrt(out[i] / n)
		default:
			out[i] /= n
		}
	}
	return out
}
