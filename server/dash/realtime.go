package dash

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/api"
)

// current is a request for the current values of metrics.
type current struct {
	aggregation // without a selector; agg is empty for the latest samples
	names       []string
	window      time.Duration // of agg
}

// realtime reads a request for the current values.
func (d *Dash) realtime(args *fasthttp.Args) (_ *request, err error) {
	c := &current{}
	if c.names, err = d.metricNames(args); err != nil {
		return nil, err
	}
	if c.reduce, err = oneOf(args, "reduce", reductions); err != nil {
		return nil, err
	}
	if c.by, err = parseGrouping(args); err != nil {
		return nil, err
	}
	if err := c.parseWindow(args); err != nil {
		return nil, err
	}

	// A response that may be partial must not be served to other requests.
	parts := []string{PathRealtime, c.reduce, c.by.cacheKey(), c.agg, c.window.String(), string(args.Peek("partial"))}
	compute := func(ctx context.Context, e *encoder) ([]string, error) { return d.writeCurrent(ctx, e, c) }
	return &request{key: newKey(append(parts, c.names...)...), compute: compute}, nil
}

func (d *Dash) metricNames(args *fasthttp.Args) (names []string, _ error) {
	for _, list := range args.PeekMulti("metrics") {
		for _, name := range split(string(list)) {
			if name != "" && !slices.Contains(names, name) {
				names = append(names, name)
			}
			if len(names) > d.o.MaxMetrics {
				return nil, api.BadParam("metrics", fmt.Errorf("more than %d metrics requested; split the request or raise dashboard-max-metrics", d.o.MaxMetrics))
			}
		}
	}

	if len(names) == 0 {
		return nil, api.BadParam("metrics", errors.New("expected a comma-separated list of metrics"))
	}
	return names, nil
}

// parseWindow reads the parameters agg and window. Each implies the default of the other.
func (c *current) parseWindow(args *fasthttp.Args) (err error) {
	window := string(args.Peek("window"))
	if window == "" && len(args.Peek("agg")) == 0 {
		return nil
	}

	if c.agg, err = oneOf(args, "agg", "increase, rate"); err != nil {
		return err
	}
	c.window, err = parseDuration("window", cmp.Or(window, "1m"), "30s, 1m or 24h")
	return err
}

// writeCurrent writes the response to a request for the current values, except for its closing brace.
func (d *Dash) writeCurrent(ctx context.Context, e *encoder, c *current) (warnings []string, _ error) {
	selectors := make([]*parser.VectorSelector, len(c.names))
	var budget query.RegexpBudget
	for i, name := range c.names {
		err := budget.ChargeQuery(name)
		if err != nil {
			return nil, api.BadParam("metrics", err)
		}
		if selectors[i], err = d.selector("metrics", name); err != nil {
			return nil, err
		}
	}

	now := d.o.Clock.Now()
	d.writeHealth(e, now)

	e.raw(`,"metrics":{`)
	for i, vs := range selectors {
		values, err := d.currentValues(ctx, c, vs, now.UnixMilli())
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.names[i], err)
		}
		warnings = append(warnings, values.warnings...)

		if i > 0 {
			e.raw(`,`)
		}
		e.text(c.names[i])
		e.raw(`:`)
		if err := e.writeValues(values, c.reduce); err != nil {
			return nil, err
		}
	}
	e.raw(`}`)
	return warnings, nil
}

// writeHealth opens the response with the members timestamp and health.
func (d *Dash) writeHealth(e *encoder, now time.Time) {
	e.raw(`{"timestamp":`)
	e.time(now.UnixMilli())
	e.raw(`,"health":{"status":`)
	if err := d.o.Ready(); err != nil {
		e.raw(`"degraded","reason":`)
		e.text(err.Error())
	} else {
		e.raw(`"ok"`)
	}
	e.raw(`,"uptime_seconds":`)
	e.number(now.Sub(d.start).Seconds())
	e.raw(`}`)
}

// currentValues are those of one metric.
type currentValues struct {
	list     []latest // the series or groups
	combined reducer  // of all floats
	warnings []string
}

func (d *Dash) currentValues(ctx context.Context, c *current, vs *parser.VectorSelector, now int64) (*currentValues, error) {
	a := c.aggregation
	a.selector = vs
	if a.agg == "" {
		return d.latestValues(ctx, a, now)
	}
	return d.recentTotals(ctx, a, &windows{edges: []int64{now - c.window.Milliseconds(), now}})
}

// recentTotals returns the values of counters in one open window.
func (d *Dash) recentTotals(ctx context.Context, a aggregation, w *windows) (*currentValues, error) {
	res, err := d.resultOf(ctx, a, w)
	if err != nil {
		return nil, err
	}

	now := w.edges[1]
	values := &currentValues{warnings: res.warnings}
	for _, p := range res.combined {
		values.combined.add(now, p.value)
	}
	for _, r := range res.rows {
		p := r.points[0]
		values.list = append(values.list, latest{labels: r.labels, t: now, v: p.value, h: p.histogram()})
	}
	return values, nil
}

// writeValues writes the combined value of a metric, and its series or groups.
func (e *encoder) writeValues(values *currentValues, reduce string) error {
	if r := &values.combined; r.n == 0 {
		e.raw(`{"timestamp":null,"value":null`)
	} else {
		e.raw(`{`)
		e.point(r.newest, r.value(reduce), nil)
	}

	e.raw(`,"series":`)
	err := e.list(len(values.list), func(i int) error {
		l := &values.list[i]
		e.raw(`{"labels":`)
		e.labels(l.labels)
		e.raw(`,`)
		e.point(l.t, l.v, l.h)
		e.raw(`}`)
		return nil
	})
	e.raw(`}`)
	return err
}
