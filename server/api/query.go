package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/stats"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/internal/admission"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/quota"
	"github.com/strandline-db/strandline/shard/model"
)

func (a *API) query(ctx context.Context, f *form) (*answer, error) {
	limit, err := f.Limit()
	if err != nil {
		return nil, err
	}
	ts, err := f.Time("time", a.opts.Clock.Now())
	if err != nil {
		return nil, err
	}
	o, err := queryOptions(f, limit)
	if err != nil {
		return nil, err
	}
	return a.evaluate(ctx, f, func(ctx context.Context, expr string) (*query.Result, error) { return a.q.Instant(ctx, expr, ts, o) })
}

func (a *API) queryRange(ctx context.Context, f *form) (*answer, error) {
	limit, err := f.Limit()
	if err != nil {
		return nil, err
	}
	start, err := routing.ParseTime(f.Get("start"))
	if err != nil {
		return nil, badParam(err, "start")
	}
	end, err := routing.ParseTime(f.Get("end"))
	if err != nil {
		return nil, badParam(err, "end")
	}
	if end.Before(start) {
		return nil, badParam(errors.New("end timestamp must not be before start time"), "end")
	}
	step, err := parseDuration(f.Get("step"))
	if err != nil {
		return nil, badParam(err, "step")
	}
	if step <= 0 {
		return nil, badParam(errors.New("zero or negative query resolution step widths are not accepted. Try a positive integer"), "step")
	}
	if end.Sub(start)/step > maxPoints {
		return nil, badData(errors.New("exceeded maximum resolution of 11,000 points per timeseries. Try decreasing the query resolution (?step=XX)"))
	}
	o, err := queryOptions(f, limit)
	if err != nil {
		return nil, err
	}
	o.NoCache = o.NoCache || f.Get("stats") != "" // the statistics must cover all steps
	return a.evaluate(ctx, f, func(ctx context.Context, expr string) (*query.Result, error) {
		return a.q.Range(ctx, expr, start, end, step, o)
	})
}

// evaluate runs the query of a request in the view that the request selects.
func (a *API) evaluate(ctx context.Context, f *form, run func(context.Context, string) (*query.Result, error)) (ans *answer, err error) {
	expr := f.Get("query")
	var warnings []string
	if a.opts.InView != nil {
		ctx, expr, warnings, err = a.opts.InView(ctx, f.Params)
		if err != nil {
			return nil, err
		}
	}
	res, err := run(ctx, expr)
	ans, err = queryAnswer(f, expr, res, err)
	if err != nil {
		return nil, err
	}
	ans.warnings = append(ans.warnings, warnings...)
	return ans, nil
}

func queryOptions(f *form, limit int) (query.QueryOptions, error) {
	o := query.QueryOptions{Limit: limit, Client: quota.Client(f.rc), Stats: f.Get("stats") == "all"}
	var err error
	if s := f.Get("timeout"); s != "" {
		if o.Timeout, err = parseDuration(s); err != nil {
			return o, badParam(err, "timeout")
		}
		if o.Timeout <= 0 {
			return o, badParam(fmt.Errorf("timeout must be positive, got %s", o.Timeout), "timeout")
		}
		admission.Of(f.rc).SetTimeout(o.Timeout)
	}
	if s := f.Get("lookback_delta"); s != "" {
		if o.Lookback, err = parseDuration(s); err != nil {
			return o, badData(fmt.Errorf("error parsing lookback delta duration: %w", err))
		}
	}
	if s := f.Get("trace"); s != "" {
		if o.Trace, err = strconv.ParseBool(s); err != nil {
			return o, badParam(errors.New("expected true or false"), "trace")
		}
	}
	if s := f.Get("nocache"); s != "" {
		if o.NoCache, err = strconv.ParseBool(s); err != nil {
			return o, badParam(errors.New("expected true or false"), "nocache")
		}
	}
	const header = "X-Prometheus-Use-Start-Timestamps"
	if s := f.header(header); s != "" {
		use, err := strconv.ParseBool(s)
		if err != nil {
			return o, badData(fmt.Errorf("error parsing %s header: %w", header, err))
		}
		o.IgnoreStartTimestamps = !use
	}
	return o, checkQueryFormat(f, &o)
}

func queryAnswer(f *form, expr string, res *query.Result, err error) (*answer, error) {
	if err != nil {
		var typed *query.Error
		if errors.As(err, &typed) && typed.Kind == query.BadData {
			err = badParam(typed.Err, "query")
		}
		return nil, err
	}
	notes := res.Warnings
	if res.Truncated {
		notes.Add(errTruncated)
	}
	param := f.Get("stats")
	if param != "" && param != "true" && param != "all" {
		notes.Add(fmt.Errorf("value %q for parameter \"stats\" is deprecated and will be rejected in the next major release, use %q or %q", param, "true", "all"))
	}
	format := f.format()
	if format != "" && format != "json" && format != "csv" {
		notes.Add(fmt.Errorf("value %.100q for parameter \"format\" is ignored: expected json or csv", f.Get("format")))
	}
	ans := &answer{notes: notes, expr: expr, done: res.Close, trace: res.Trace, size: valueSize(res.Value, format == "csv")}
	if format == "csv" {
		useCSV(f, ans, res.Value)
		return ans, nil
	}
	if param == "" && res.Trace == nil && f.Get("format") == "" {
		ans.result = res
	}
	ans.data = func(e *encoder) error {
		e.raw(`{"resultType":`)
		e.html(string(res.Value.Type()))
		e.raw(`,"result":`)
		if err := e.value(res.Value); err != nil {
			return err
		}
		if param != "" {
			e.raw(`,"stats":`)
			if err := e.reflect(stats.NewQueryStats(res.Stats)); err != nil {
				return err
			}
		}
		e.raw(`}`)
		return nil
	}
	return ans, nil
}

func (a *API) formatQuery(_ context.Context, f *form) (*answer, error) {
	expr, err := a.q.Parser().ParseExpr(f.Get("query"))
	if err != nil {
		return nil, badParam(err, "query")
	}
	return reflected(query.Prettify(a.q.Parser(), expr, f.Get("query"))), nil
}

func (a *API) parseQuery(_ context.Context, f *form) (*answer, error) {
	expr, err := a.q.Parser().ParseExpr(f.Get("query"))
	if err != nil {
		return nil, badParam(err, "query")
	}
	return reflected(tree(expr)), nil
}

func (a *API) exemplars(ctx context.Context, f *form) (*answer, error) {
	start, end, err := f.span()
	if err != nil {
		return nil, err
	}
	if end.Before(start) {
		return nil, badData(errors.New("end timestamp must not be before start timestamp"))
	}
	expr, err := a.q.Parser().ParseExpr(f.Get("query"))
	if err != nil {
		return nil, badData(err)
	}
	selectors := parser.ExtractSelectors(expr)
	if len(selectors) == 0 {
		return nil, nil
	}
	a.q.UsedSelectors(selectors...)
	var list []model.SeriesExemplars
	for _, ms := range selectors {
		found, err := a.r.Exemplars(ctx, &model.SelectRequest{MinT: millis(start), MaxT: millis(end), Matchers: ms})
		if err != nil {
			return nil, err
		}
		list = append(list, found...)
	}
	slices.SortStableFunc(list, func(x, y model.SeriesExemplars) int { return labels.Compare(x.Labels, y.Labels) })
	list = slices.CompactFunc(list, func(x, y model.SeriesExemplars) bool { return labels.Equal(x.Labels, y.Labels) })
	ans := &answer{data: func(e *encoder) error { return e.exemplars(list) }}
	for _, s := range list {
		ans.size += labelsSize(s.Labels)
		for _, x := range s.Exemplars {
			ans.size += 2 * (len(x.Labels) + pointBytes)
		}
	}
	return ans, nil
}

func millis(t time.Time) int64 { return t.UnixMilli() }
