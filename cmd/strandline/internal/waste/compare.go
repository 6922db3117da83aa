package waste

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	// probeTimeout limits one evaluation.
	probeTimeout = 5 * time.Second
	// probeAttempts is the maximum number of comparisons of an expression whose samples are still arriving.
	probeAttempts = 3
	// valueTolerance is the relative difference up to which values are equal. A drop changes the order of a sum.
	valueTolerance = 1e-9
	// resultSeriesBytes is the memory that a comparison needs per series of a result, without its labels.
	resultSeriesBytes = 96
)

// The outcomes of a comparison.
const (
	outcomeFails     = "fails"     // the query fails with the drop
	outcomeEmpty     = "empty"     // it no longer returns any series
	outcomeSeries    = "series"    // it returns another number of series
	outcomeValues    = "values"    // it returns other values
	outcomeLabels    = "labels"    // it returns the same values with other labels
	outcomeIndirect  = "indirect"  // it reads the results of a recording rule that changes
	outcomeUnchecked = "unchecked" // it could not be compared
	outcomeUnchanged = "unchanged"
)

// comparison is the effect of a drop on the result of a query.
type comparison struct {
	// Outcome is fails, empty, series, values, labels, indirect, unchecked or unchanged.
	Outcome string `json:"outcome"`
	// Reason is the error for fails, the recorded metric for indirect, and the cause for unchecked.
	Reason string `json:"reason,omitempty"`
	// Compared is set if the outcome is that of a variant of the query without its conditions.
	Compared     string         `json:"compared,omitempty"`
	SeriesBefore int            `json:"seriesBefore"`
	SeriesAfter  int            `json:"seriesAfter"`
	Example      *changeExample `json:"example,omitempty"`
}

// changeExample is a series of a result that differs. A value is missing if the result lacks the series.
type changeExample struct {
	Series string `json:"series"`
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
}

func unchecked(reason string) comparison {
	return comparison{Outcome: outcomeUnchecked, Reason: reason}
}

// comparer evaluates queries with and without a drop. It has its own engines, so that its queries are neither
// cached nor recorded as a use of their metrics.
type comparer struct {
	before, after *query.Engine
	time          time.Time
}

func newComparer(r model.Reader, o query.Options, existing ingest.Drops, drop DropTarget, t time.Time) (*comparer, error) {
	o.CacheBytes = 0
	drops := ingest.Drops{}
	maps.Copy(drops, existing)
	drops[drop] = true
	before, beforeErr := query.New(newDropReader(r, existing), new(o))
	after, afterErr := query.New(newDropReader(r, drops), new(o))
	return &comparer{before: before, after: after, time: t}, errors.Join(beforeErr, afterErr)
}

// compare returns the effect on a query. It reports "unchanged" only if it has compared at least one series.
func (c *comparer) compare(ctx context.Context, text string) comparison {
	ctx, read := budget.Part(ctx)
	defer read.Close()
	if _, err := read.ReserveParse(query.ParsedBytes(text)); err != nil {
		return unchecked(err.Error())
	}
	probes, err := probesOf(c.before.Parser(), text)
	if err != nil {
		return unchecked(err.Error())
	}
	result := unchecked("the query returns no data now")
	for i, probe := range probes {
		got := c.compareOnce(ctx, probe)
		if i > 0 {
			got.Compared = probe
		}
		switch got.Outcome {
		case outcomeUnchanged:
			if result.Outcome == outcomeUnchecked && got.SeriesBefore > 0 {
				result = got
			}
		case outcomeLabels: // A later probe may find a more serious change.
			if result.Outcome != outcomeLabels {
				result = got
			}
		case outcomeUnchecked:
			if result.Outcome == outcomeLabels {
				return result
			}
			return got
		default:
			return got
		}
	}
	return result
}

// compareOnce compares one expression. A sample that arrives between the two evaluations also causes a difference,
// so a difference counts only if the result without the drop is still the same afterwards.
func (c *comparer) compareOnce(ctx context.Context, expr string) comparison {
	ctx, read := budget.Part(ctx)
	defer read.Close()
	before, err := c.evaluate(ctx, c.before, expr)
	if err != nil {
		return unchecked(err.Error())
	}
	for range probeAttempts {
		after, err := c.evaluate(ctx, c.after, expr)
		if err != nil {
			if ctx.Err() != nil || query.KindOf(err) != query.Execution || errors.Is(err, model.ErrLimit) || budget.Exhausted(err) {
				return unchecked(err.Error())
			}
			return comparison{Outcome: outcomeFails, Reason: err.Error(), SeriesBefore: len(before)}
		}
		got := difference(before, after)
		if got.Outcome == outcomeUnchanged {
			return got
		}
		again, err := c.evaluate(ctx, c.before, expr)
		if err != nil {
			return unchecked(err.Error())
		}
		if difference(before, again).Outcome == outcomeUnchanged {
			return got
		}
		before = again
	}
	return unchecked("its samples changed during the comparison; retry")
}

// resultValues has the value of each series of a result, by its labels. That of a histogram is its count.
type resultValues map[string]float64

// evaluate returns the result of an instant query, which is charged to the read of ctx.
func (c *comparer) evaluate(ctx context.Context, e *query.Engine, expr string) (resultValues, error) {
	res, err := e.Instant(ctx, expr, c.time, query.QueryOptions{Timeout: probeTimeout})
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	defer res.Close()
	switch v := res.Value.(type) {
	case promql.Scalar:
		return resultValues{"{}": v.V}, nil
	case promql.Vector:
		memory := budget.Meter{Read: budget.Of(ctx)}
		values := resultValues{}
		for _, s := range v {
			series := s.Metric.String()
			if err := memory.Add(resultSeriesBytes + len(series)); err != nil {
				return nil, err
			}
			values[series] = s.F
			if s.H != nil {
				values[series] = s.H.Count
			}
		}
		return values, nil
	}
	return nil, errors.New("the query returns neither an instant vector nor a scalar")
}

func difference(before, after resultValues) comparison {
	c := comparison{SeriesBefore: len(before), SeriesAfter: len(after)}
	switch {
	case maps.EqualFunc(before, after, sameValue):
		c.Outcome = outcomeUnchanged
		return c
	case len(after) == 0:
		c.Outcome = outcomeEmpty
	case len(after) != len(before):
		c.Outcome = outcomeSeries
	case sameSeries(before, after) || !slices.EqualFunc(slices.Sorted(maps.Values(before)), slices.Sorted(maps.Values(after)), sameValue):
		c.Outcome = outcomeValues
	default:
		c.Outcome = outcomeLabels
	}
	series, found := firstDifferent(before, after)
	if !found {
		series, _ = firstDifferent(after, before)
	}
	c.Example = &changeExample{Series: series, Before: before.format(series), After: after.format(series)}
	return c
}

func sameValue(a, b float64) bool {
	return a == b || math.IsNaN(a) && math.IsNaN(b) || math.Abs(a-b) < valueTolerance*min(math.Abs(a), math.Abs(b))
}

func sameSeries(a, b resultValues) bool {
	return maps.EqualFunc(a, b, func(float64, float64) bool { return true })
}

// firstDifferent returns the first series of a that b lacks or has with another value.
func firstDifferent(a, b resultValues) (first string, found bool) {
	for series, v := range a {
		if other, ok := b[series]; (!ok || !sameValue(v, other)) && (!found || series < first) {
			first = series
			found = true
		}
	}
	return first, found
}

// format returns "" for a series that the result lacks.
func (r resultValues) format(series string) string {
	v, ok := r[series]
	if !ok {
		return ""
	}
	return strconv.FormatFloat(v, 'f', -1, 64)
}
