package dash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	prommodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// maxPoints bounds the points of a series, as Prometheus does.
const maxPoints = 11000

// aggregations over time; the first is the default.
const aggregations = "avg, sum, min, max, rate, increase"

// span is a request for the values of a metric over a period.
type span struct {
	metric, agg, reduce string
	granularity         time.Duration
	points              int
	end                 time.Time // zero: the present
	open                bool      // the window that has not ended too
	zone                *time.Location
	hasZone             bool // the request specifies it
	selector            *parser.VectorSelector
}

// historical reads a request for the values over a period.
func (d *Dash) historical(args *fasthttp.Args) (*request, error) {
	s := &span{metric: string(args.Peek("metric"))}
	period, err := duration(args, "period", 24*time.Hour)
	if err != nil {
		return nil, err
	}
	if s.granularity, err = duration(args, "granularity", time.Hour); err != nil {
		return nil, err
	}
	if period < s.granularity {
		return nil, api.BadParam("period", errors.New("must not be less than the granularity"))
	}
	if period/s.granularity > maxPoints {
		return nil, api.BadParam("granularity", fmt.Errorf("more than %d points: raise the granularity or shorten the period", maxPoints))
	}
	s.points = int(period / s.granularity)

	if s.agg, err = oneOf(args, "agg", aggregations); err != nil {
		return nil, err
	}
	if s.reduce, err = oneOf(args, "reduce", reductions); err != nil {
		return nil, err
	}
	if !args.Has("reduce") && (s.agg == "min" || s.agg == "max") {
		s.reduce = s.agg
	}

	if v := string(args.Peek("end")); v != "" {
		if s.end, err = instant(v); err != nil {
			return nil, api.BadParam("end", err)
		}
	}
	if v := string(args.Peek("open")); v != "" {
		if s.open, err = strconv.ParseBool(v); err != nil {
			return nil, api.BadParam("open", fmt.Errorf("%q is not true or false", v))
		}
	}

	zone := string(args.Peek("timezone"))
	s.hasZone = zone != ""
	if s.zone, err = loadZone(cmp.Or(zone, "UTC")); err != nil {
		return nil, api.BadParam("timezone", err)
	}

	key := newKey(PathHistorical, s.metric, s.agg, s.reduce, period.String(), s.granularity.String(), s.end.String(), strconv.FormatBool(s.open), zone, string(args.Peek("partial")))
	return &request{key: key, compute: func(ctx context.Context, e *encoder) ([]string, error) { return d.history(ctx, e, s) }}, nil
}

// duration reads 90s, 5m, 1h30m, 7d or seconds; at least a millisecond.
func duration(args *fasthttp.Args, name string, def time.Duration) (time.Duration, error) {
	v := string(args.Peek(name))
	if v == "" {
		return def, nil
	}
	var d time.Duration
	if p, err := prommodel.ParseDuration(v); err == nil {
		d = time.Duration(p)
	} else if s, err := strconv.ParseFloat(v, 64); err == nil && s > 0 && s < math.MaxInt64/1e9 {
		d = time.Duration(s * 1e9)
	} else {
		return 0, api.BadParam(name, fmt.Errorf("%q is not a duration such as 30s, 1h or 7d", v))
	}
	if d = d.Truncate(time.Millisecond); d <= 0 {
		return 0, api.BadParam(name, errors.New("must be at least 1ms"))
	}
	return d, nil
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

// history writes the response to a request for the values over a period, except for its closing brace. The windows
// are aligned, so that repeated requests return the same ones.
func (d *Dash) history(ctx context.Context, e *encoder, s *span) (warnings []string, err error) {
	if s.selector, err = d.selector("metric", s.metric); err != nil {
		return nil, err
	}

	until := d.o.Clock.Now() // No window ends later.
	if !s.end.IsZero() && s.end.Before(until) {
		until = s.end
	}
	w := newWindows(calendar{s.zone, s.granularity.Milliseconds()}, until.UnixMilli(), s.points, s.open)

	t := &table{byLabels: map[string]*row{}, maxBytes: d.o.MaxResponseBytes, memory: budget.Meter{Read: budget.Of(ctx)}}
	if s.agg == "increase" {
		d.q.Used(s.selector, query.SourceQuery)
		warnings, err = (&increases{reader: d.r, span: s, windows: w, table: t, maxSeries: d.o.MaxSeries}).run(ctx)
	} else {
		warnings, err = (&evaluation{engine: d.q, span: s, windows: w, table: t, maxSeries: d.o.MaxSeries}).run(ctx)
	}
	if err != nil {
		return nil, err
	}

	e.writeSpan(s)
	return warnings, e.writeTable(t, s, w)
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
	e.number(s.granularity.Seconds())
	if s.hasZone {
		e.raw(`,"timezone":`)
		e.text(s.zone.String())
	}
}

func seriesLimitError(limit int) error {
	return &model.LimitError{What: "series", Limit: int64(limit), Flag: "dashboard-max-series"}
}
