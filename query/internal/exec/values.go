package exec

import (
	"context"
	"math"
	"time"
)

// valueFunctions are the functions of one argument that change each float independently, and drop native
// histograms.
var valueFunctions = map[string]func(float64) float64{
	"abs": math.Abs, "ceil": math.Ceil, "floor": math.Floor, "exp": math.Exp, "sqrt": math.Sqrt,
	"ln": math.Log, "log2": math.Log2, "log10": math.Log10,
	"sin": math.Sin, "cos": math.Cos, "tan": math.Tan, "asin": math.Asin, "acos": math.Acos, "atan": math.Atan,
	"sinh": math.Sinh, "cosh": math.Cosh, "tanh": math.Tanh, "asinh": math.Asinh, "acosh": math.Acosh, "atanh": math.Atanh,
	"sgn": sign,
	"rad": func(v float64) float64 { return v * (math.Pi / 180) },
	"deg": func(v float64) float64 { return v * (180 / math.Pi) },

	"minute": ofDate(time.Time.Minute), "hour": ofDate(time.Time.Hour), "year": ofDate(time.Time.Year),
	"day_of_week": ofDate(time.Time.Weekday), "day_of_month": ofDate(time.Time.Day), "day_of_year": ofDate(time.Time.YearDay),
	"month": ofDate(time.Time.Month), "days_in_month": ofDate(daysInMonth),
}

// sign keeps zeros of both signs and NaN.
func sign(v float64) float64 {
	if v == 0 || math.IsNaN(v) {
		return v
	}
	return math.Copysign(1, v)
}

// ofDate returns a function of Unix seconds.
func ofDate[T ~int](part func(time.Time) T) func(float64) float64 {
	return func(seconds float64) float64 { return float64(part(time.Unix(int64(seconds), 0).UTC())) }
}

// daysInMonth depends on how time.Date normalizes day 32, as Prometheus does even where the year overflows.
func daysInMonth(t time.Time) int {
	const beyond = 32
	return beyond - time.Date(t.Year(), t.Month(), beyond, 0, 0, 0, 0, time.UTC).Day()
}

// withArguments returns a node that calls fn for each series of from, with the values of scalars by
// argument and step, and then drops the metric name.
func (ev *evaluation) withArguments(from node, scalars []node, g grid, fn func(s *series, args [][]float64)) node {
	args := &scalarArgs{nodes: scalars}
	return ev.nameless(&mapped{
		from:    from,
		prepare: func(ctx context.Context) error { return firstFailure(ctx, args.evaluate(ctx, g), from) },
		fn: func(s *series) error {
			fn(s, args.vals)
			return nil
		},
	})
}

func (ev *evaluation) clamp(name string, args []node, g grid) node {
	bounds := args[1:]
	switch name {
	case "clamp_min":
		bounds = []node{args[1], ev.constant(math.Inf(1), g)}
	case "clamp_max":
		bounds = []node{ev.constant(math.Inf(-1), g), args[1]}
	}
	return ev.withArguments(args[0], bounds, g, func(s *series, bounds [][]float64) {
		lows, highs := bounds[0][s.from:], bounds[1][s.from:]
		for i, v := range s.vals {
			switch {
			case isAbsent(v):
			case highs[i] < lows[i]:
				s.vals[i] = absent
			default:
				s.vals[i] = math.Max(lows[i], math.Min(highs[i], v))
			}
		}
	})
}

func (ev *evaluation) round(args []node, g grid) node {
	if len(args) == 1 {
		args = append(args, ev.constant(1, g))
	}
	return ev.withArguments(args[0], args[1:], g, func(s *series, args [][]float64) {
		multiples := args[0][s.from:]
		for i, v := range s.vals {
			if !isAbsent(v) {
				inverse := 1 / multiples[i] // dividing by the multiple would round differently than Prometheus
				s.vals[i] = math.Floor(v*inverse+0.5) / inverse
			}
		}
	})
}

// stepTimes is timestamp() of anything but a selector, which returns the time of each step with a value.
func (ev *evaluation) stepTimes(from node, g grid) node {
	return ev.withArguments(from, nil, g, func(s *series, _ [][]float64) {
		s.hists = nil
		for i, v := range s.vals {
			if !isAbsent(v) {
				s.vals[i] = float64(g.at(s.from+i)) / 1000
			}
		}
	})
}
