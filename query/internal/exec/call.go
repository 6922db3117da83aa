package exec

import (
	"context"
	"errors"
	"math"
	"strings"

	"github.com/grafana/regexp"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/schema"

	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// buildFunction makes the node of a function without a range.
func (ev *evaluation) buildFunction(e *parser.Call, g grid, use usage) (node, error) {
	name := e.Func.Name
	function := functions.Of(name)
	if name == "timestamp" {
		if vs, ok := e.Args[0].(*parser.VectorSelector); ok {
			n, err := ev.instant(vs, g, newestTime, nil, usage{countOnly: true})
			if err != nil {
				return nil, err
			}
			return ev.nameless(n), nil
		}
	}
	if name == "info" {
		return ev.buildInfo(e, g, use)
	}
	args := make([]node, len(e.Args))
	use = usage{countOnly: name == "histogram_count", hints: use.hints && function.Has(functions.Relabels)}
	for i, a := range e.Args {
		if a.Type() == parser.ValueTypeString {
			continue
		}
		var err error
		if args[i], err = ev.buildFor(a, g, use); err != nil {
			return nil, err
		}
		if function.Has(functions.Elementwise) || name == "scalar" {
			args[i] = withoutHistograms(args[i])
		}
	}
	if fn := valueFunctions[name]; fn != nil && len(args) > 0 {
		return valuesOf(ev.nameless(args[0]), fn), nil
	}
	if function.Has(functions.Sorts) {
		return ev.sorted(e, args[0], g), nil
	}
	switch name {
	case "time":
		return ev.times(g), nil
	case "vector":
		return args[0], nil
	case "scalar":
		return ev.toScalar(args[0], g), nil
	case "clamp", "clamp_min", "clamp_max":
		return ev.clamp(name, args, g), nil
	case "round":
		return ev.round(args, g), nil
	case "timestamp":
		return ev.stepTimes(args[0], g), nil
	case "absent":
		return ev.absent(args[0], e.Args[0], g), nil
	case "label_replace":
		return ev.labelReplace(e, args[0])
	case "label_join":
		return ev.labelJoin(e, args[0])
	case "histogram_count", "histogram_sum", "histogram_avg", "histogram_stddev", "histogram_stdvar":
		return ev.nameless(&histogramField{args[0], ev, e}), nil
	case "histogram_quantile", "histogram_fraction":
		return ev.distribution(e, args, g), nil
	}
	return ev.prometheusFunction(e, args, g)
}

// times is time().
func (ev *evaluation) times(g grid) node {
	return ev.list(traits{}, func(context.Context) ([]series, error) {
		vals := make([]float64, g.n)
		for i := range vals {
			vals[i] = float64(g.at(i)) / 1000
		}
		return []series{{set: true, vals: vals}}, nil
	})
}

// toScalar is scalar(): the value where there is one, NaN elsewhere.
func (ev *evaluation) toScalar(n node, g grid) node {
	return ev.list(traits{}, func(ctx context.Context) ([]series, error) {
		out := fill(make([]float64, g.n), absent)
		err := each(ctx, n, func(s *series) error {
			for i, v := range s.vals {
				if isAbsent(v) {
					continue
				}
				if !isAbsent(out[s.from+i]) {
					v = math.NaN()
				}
				out[s.from+i] = v
			}
			return nil
		})
		for i, v := range out {
			if isAbsent(v) {
				out[i] = math.NaN()
			}
		}
		return []series{{set: true, vals: out}}, err
	})
}

func text(e parser.Expr) string { return e.(*parser.StringLiteral).Val }

// errLongLabel: labels.Labels can't hold a value, and would panic, some only when they are read.
var errLongLabel = errors.New("label_replace or label_join produces a label of 16 MiB or more")

// setLabel sets a label to the result of compute, which has at most size bytes. It charges memory first,
// for the value, the new labels and their key.
func (s *series) setLabel(b *labels.Builder, memory *budget.Meter, name string, size int, compute func() string) error {
	if err := memory.Add(size + 2*(int(s.labels().ByteSize())+len(name)+size)); err != nil {
		return err
	}
	value := compute()
	if len(value) >= 1<<24 {
		return errLongLabel
	}
	b.Reset(s.labels())
	b.Set(name, value)
	s.relabel(b.Labels())
	return nil
}

func (ev *evaluation) labelReplace(e *parser.Call, from node) (node, error) {
	dst, repl, src := text(e.Args[1]), text(e.Args[2]), text(e.Args[3])
	re, err := regexp.Compile("^(?s:" + text(e.Args[4]) + ")$")
	if err != nil || !commonmodel.UTF8Validation.IsValidLabelName(dst) {
		return nil, unsupported("invalid arguments to label_replace")
	}
	b, batch := labels.NewBuilder(labels.EmptyLabels()), &budget.Meter{Read: ev.read}
	return ev.distinct(&mapped{from: from, batch: batch, fn: func(s *series) error {
		val := s.labels().Get(src)
		at := re.FindStringSubmatchIndex(val)
		if at == nil {
			return nil
		}
		size := footprint.Expansion(repl, at)
		return s.setLabel(b, batch, dst, size, func() string { return string(re.ExpandString(nil, repl, val, at)) })
	}}, from.traits().alike || schema.IsMetadataLabel(dst)), nil
}

func (ev *evaluation) labelJoin(e *parser.Call, from node) (node, error) {
	dst, sep := text(e.Args[1]), text(e.Args[2])
	src := make([]string, len(e.Args)-3)
	for i := range src {
		src[i] = text(e.Args[3+i])
		if !commonmodel.UTF8Validation.IsValidLabelName(src[i]) {
			return nil, unsupported("invalid arguments to label_join")
		}
	}
	if !commonmodel.UTF8Validation.IsValidLabelName(dst) {
		return nil, unsupported("invalid arguments to label_join")
	}
	b, vals, batch := labels.NewBuilder(labels.EmptyLabels()), make([]string, len(src)), &budget.Meter{Read: ev.read}
	return ev.distinct(&mapped{from: from, batch: batch, fn: func(s *series) error {
		size := 0
		for i, name := range src {
			vals[i] = s.labels().Get(name)
			size += len(sep) + len(vals[i])
		}
		return s.setLabel(b, batch, dst, size, func() string { return strings.Join(vals, sep) })
	}}, from.traits().alike || schema.IsMetadataLabel(dst)), nil
}

// prometheusFunction calls a function as Prometheus has it, step by step.
func (ev *evaluation) prometheusFunction(e *parser.Call, args []node, g grid) (node, error) {
	if promql.FunctionCalls[e.Func.Name] == nil {
		return nil, unsupported(e.Func.Name)
	}

	return ev.list(traits{alike: true}, func(ctx context.Context) ([]series, error) {
		in := make([][]series, len(args))
		for i, n := range args {
			if n == nil {
				continue
			}
			var err error
			if in[i], err = ev.gather(ctx, n); err != nil {
				return nil, err
			}
		}
		return ev.callSteps(ctx, e, in, g)
	}), nil
}

func (ev *evaluation) callSteps(ctx context.Context, e *parser.Call, in [][]series, g grid) ([]series, error) {
	call := promql.FunctionCalls[e.Func.Name]
	enh := &promql.EvalNodeHelper{LookbackDelta: ev.q.Stmt.LookbackDelta}
	vectors, sweeps := make([]promql.Vector, len(in)), make([]*sweep, len(in))
	for i := range in {
		sweeps[i] = newSweep(in[i])
	}
	at := map[string]int{}
	var notes stepNotes
	var out []series
	var buf []byte
	for step := range g.n {
		if err := done(ctx); err != nil {
			return nil, err
		}
		for i, active := range sweeps {
			vectors[i] = vectors[i][:0]
			active.at(step, func(s *series, v float64) {
				x := promql.Sample{Metric: s.labels(), T: g.at(step), F: v}
				if s.hists != nil {
					x.F, x.H = 0, s.histogramAt(step)
				}
				vectors[i] = append(vectors[i], x)
			})
		}
		enh.Ts = g.at(step)
		vec, annos := call(vectors, nil, e.Args, enh)
		if err := ev.charge(notes.add(annos)); err != nil {
			return nil, err
		}
		for _, x := range vec {
			if x.H != nil {
				return nil, histogramFallback(e, fallbackResult)
			}
			buf = x.Metric.Bytes(buf)
			k, seen := at[string(buf)]
			if !seen {
				if err := ev.charge(groupBytes + 2*len(buf)); err != nil {
					return nil, err
				}
				k = len(out)
				at[string(buf)] = k
				out = append(out, series{lbls: x.Metric, set: true})
			}
			s := &out[k]
			if err := ev.holdGrowth(1, s.cover(step, step+1, g.n)); err != nil {
				return nil, err
			}
			if !isAbsent(s.at(step)) {
				return nil, errSameLabels
			}
			s.vals[step-s.from] = x.F
		}
		enh.Out = vec[:0]
	}
	ev.note(notes.all)
	return out, nil
}

// absent is absent() and absent_over_time(), which are 1 where no series of n has a value.
func (ev *evaluation) absent(n node, arg parser.Expr, g grid) node {
	return ev.list(traits{}, func(ctx context.Context) ([]series, error) {
		out := fill(make([]float64, g.n), 1)
		err := each(ctx, n, func(s *series) error {
			for i, v := range s.vals {
				if !isAbsent(v) {
					out[s.from+i] = absent
				}
			}
			return nil
		})
		return []series{{lbls: absentLabels(arg), set: true, vals: out}}, err
	})
}

// absentLabels are those that a selector names with one value.
func absentLabels(arg parser.Expr) labels.Labels {
	if ms, ok := arg.(*parser.MatrixSelector); ok {
		arg = ms.VectorSelector
	}
	vs, ok := arg.(*parser.VectorSelector)
	if !ok {
		return labels.EmptyLabels()
	}
	b, seen := labels.NewBuilder(labels.EmptyLabels()), map[string]bool{}
	for _, m := range vs.LabelMatchers {
		switch {
		case schema.IsMetadataLabel(m.Name):
		case m.Type == labels.MatchEqual && !seen[m.Name]:
			b.Set(m.Name, m.Value)
			seen[m.Name] = true
		default:
			b.Del(m.Name)
		}
	}
	return b.Labels()
}
