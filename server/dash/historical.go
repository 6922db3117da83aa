package dash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
)

// maxPoints bounds the points of a series, as Prometheus does.
const maxPoints = 11000

// aggregations over time; the first is the default.
const aggregations = "avg, sum, min, max, rate, increase"

// span is a request for the values of a metric over a period.
type span struct {
	aggregation
	metric              string
	period, granularity length
	end                 time.Time // zero: the present
	open                bool      // the window that has not ended too
	zone                *time.Location
	hasZone             bool // the request specifies it
	isCSV               bool
}

// result is the content of a response.
type result struct {
	rows     []*row  // the series or groups
	combined []point // of all series
	warnings []string
}

// historical reads a request for the values over a period.
func (d *Dash) historical(args *fasthttp.Args) (*request, error) {
	s := &span{metric: string(args.Peek("metric"))}
	if err := s.parseWindows(args); err != nil {
		return nil, err
	}
	if err := s.parseAggregation(args); err != nil {
		return nil, err
	}
	format, err := oneOf(args, "format", "json, csv")
	if err != nil {
		return nil, err
	}
	s.isCSV = format == "csv"
	if s.isCSV && s.by == nil { // A file has only the rows, so the combined values must be one.
		s.by = grouping{}
	}

	key := newKey(PathHistorical, s.metric, s.agg, s.reduce, s.by.cacheKey(), format, fmt.Sprint(s.period, s.granularity, s.open, s.hasZone),
		s.end.String(), s.zone.String(), string(args.Peek("partial")))
	compute := func(ctx context.Context, e *encoder) ([]string, error) { return d.history(ctx, e, s) }
	return &request{key: key, isCSV: s.isCSV, compute: compute}, nil
}

func (s *span) parseWindows(args *fasthttp.Args) (err error) {
	if s.granularity, err = parseLength(args, "granularity", length{duration: time.Hour}); err != nil {
		return err
	}
	defaultPeriod := length{duration: 24 * time.Hour}
	if s.granularity.duration > defaultPeriod.duration {
		defaultPeriod = s.granularity
	}
	if s.period, err = parseLength(args, "period", defaultPeriod); err != nil {
		return err
	}

	if v := string(args.Peek("end")); v != "" {
		if s.end, err = instant(v); err != nil {
			return api.BadParam("end", err)
		}
	}
	if v := string(args.Peek("open")); v != "" {
		if s.open, err = strconv.ParseBool(v); err != nil {
			return api.BadParam("open", fmt.Errorf("%q is not true or false", v))
		}
	}

	zone := string(args.Peek("timezone"))
	s.hasZone = zone != ""
	if s.zone, err = loadZone(cmp.Or(zone, "UTC")); err != nil {
		return api.BadParam("timezone", err)
	}
	return nil
}

func (s *span) parseAggregation(args *fasthttp.Args) (err error) {
	if s.agg, err = oneOf(args, "agg", aggregations); err != nil {
		return err
	}
	if s.reduce, err = oneOf(args, "reduce", reductions); err != nil {
		return err
	}
	if !args.Has("reduce") && (s.agg == "min" || s.agg == "max") {
		s.reduce = s.agg
	}

	s.by, err = parseGrouping(args)
	return err
}

// instant reads RFC 3339 or seconds since 1970, in years of four digits.
func instant(v string) (time.Time, error) {
	t, err := time.Parse(time.RFC3339Nano, v)
	if err != nil {
		s, err := strconv.ParseFloat(v, 64)
		if err != nil || math.IsNaN(s) || math.Abs(s) > 1e12 {
			return t, fmt.Errorf("%q is neither an RFC 3339 time nor a Unix timestamp in seconds", v)
		}
		t = time.UnixMilli(int64(math.Round(s * 1000)))
	}
	if t = t.UTC(); t.Year() < 1 || t.Year() > 9999 {
		return t, fmt.Errorf("%q is out of range", v)
	}
	return t, nil
}

// history writes the response to a request for the values over a period. In JSON, it omits the closing brace.
func (d *Dash) history(ctx context.Context, e *encoder, s *span) (warnings []string, err error) {
	w, err := s.windowsAt(d.o.Clock.Now())
	if err != nil {
		return nil, err
	}
	if s.selector, err = d.selector("metric", s.metric); err != nil {
		return nil, err
	}

	res, err := d.resultOf(ctx, s.aggregation, w)
	if err != nil {
		return nil, err
	}

	if s.isCSV {
		return res.warnings, e.writeCSV(res.rows, s.by, w, s.zone)
	}
	e.writeSpan(s)
	return res.warnings, e.writeResult(res, s, w)
}

// windowsAt returns the windows of a request. They are aligned, so that repeated requests return the same ones.
func (s *span) windowsAt(now time.Time) (*windows, error) {
	until := now // No window ends later.
	if !s.end.IsZero() && s.end.Before(until) {
		until = s.end
	}

	n := s.granularity.windowsIn(s.period, until.In(s.zone))
	if n < 1 {
		return nil, api.BadParam("period", errors.New("must not be less than the granularity"))
	}
	if n > maxPoints {
		return nil, api.BadParam("granularity", fmt.Errorf("more than %d points: raise the granularity or shorten the period", maxPoints))
	}
	return newWindows(calendar{s.zone, s.granularity}, until.UnixMilli(), int(n), s.open), nil
}

// needsInstants reports whether the series must be combined before they are aggregated over time. The order makes no difference
// for two minimums or two maximums, and totals have no value at an instant.
func (a aggregation) needsInstants() bool {
	return a.agg == "avg" || (a.agg == "min" || a.agg == "max") && a.reduce != a.agg
}

// resultOf returns the series or groups of an aggregation, and their combined values.
func (d *Dash) resultOf(ctx context.Context, a aggregation, w *windows) (*result, error) {
	isGrouped := a.by != nil
	if isGrouped && a.needsInstants() {
		return d.combineGauges(ctx, a, w)
	}

	res, err := d.evaluate(ctx, a, w)
	if err != nil {
		return nil, err
	}

	isCombined := len(res.rows) == 1 || len(res.combined) == 0
	hasUnequalWeights := isGrouped && a.reduce == "avg" // The groups can have different numbers of series.
	if !isCombined && (a.needsInstants() || hasUnequalWeights) {
		return d.withCombined(ctx, res, a, w)
	}
	return res, nil
}

// withCombined computes the combined values of a result from the samples, because they do not follow from its rows.
func (d *Dash) withCombined(ctx context.Context, res *result, a aggregation, w *windows) (*result, error) {
	a.by = grouping{}
	all, err := d.resultOf(ctx, a, w)
	if err != nil {
		return nil, err
	}
	return &result{rows: res.rows, combined: all.combined, warnings: slices.Concat(res.warnings, all.warnings)}, nil
}

// writeSpan opens the response, and repeats the parameters of the request.
func (e *encoder) writeSpan(s *span) {
	e.raw(`{"metric":`)
	e.text(s.metric)
	e.raw(`,"agg":`)
	e.text(s.agg)
	e.raw(`,"reduce":`)
	e.text(s.reduce)
	e.raw(`,"granularity_seconds":`)
	e.number(s.granularity.duration.Seconds())
	if s.hasZone {
		e.raw(`,"timezone":`)
		e.text(s.zone.String())
	}
}
