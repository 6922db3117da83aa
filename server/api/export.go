package api

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// export responds with all samples and exemplars of the series that match[] selects, in the JSON
// lines format of VictoriaMetrics, or with their samples as CSV.
func (a *API) export(ctx context.Context, f *form) (*answer, error) {
	start, end, err := f.span()
	if err != nil {
		return nil, err
	}
	sets, err := f.matchers(a.q.Parser())
	if err != nil {
		return nil, badParam(err, "match[]")
	}
	if len(sets) == 0 {
		return nil, badData(errors.New("no match[] parameter provided"))
	}
	format := cmp.Or(f.format(), "jsonl")
	if format != "jsonl" && format != "csv" {
		return nil, badParam(errors.New("expected jsonl or csv"), "format")
	}
	maxRows, err := strconv.Atoi(cmp.Or(f.get("max_rows_per_line"), "0"))
	if err != nil {
		return nil, badParam(err, "max_rows_per_line")
	}
	ctx, release, err := a.readers.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	if format == "csv" {
		return a.stream(ctx, release, f.rc, csvType+"; charset=utf-8", func(ctx context.Context) iter.Seq2[[]byte, error] {
			return ExportCSV(ctx, query.Metered(unionReader{a.r}), millis(start), millis(end), sets)
		})
	}
	return a.stream(ctx, release, f.rc, "application/stream+json; charset=utf-8", func(ctx context.Context) iter.Seq2[[]byte, error] {
		return ExportLines(ctx, query.Metered(unionReader{a.r}), millis(start), millis(end), sets, maxRows)
	})
}

// exemplarMetrics is the number of metrics whose exemplars an export holds in memory at a time.
const exemplarMetrics = 16

// ExportLines yields the samples and exemplars from minT to maxT (milliseconds, inclusive) of the
// series that match any of the selectors, as ingest.EncodeJSONLines encodes them with maxRows.
func ExportLines(ctx context.Context, r model.Reader, minT, maxT int64, selectors [][]*labels.Matcher, maxRows int) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		reqs := selectRequests(minT, maxT, selectors)
		sels, err := r.SelectAll(ctx, reqs)
		if err != nil {
			yield(nil, err)
			return
		}
		defer model.CloseAll(sels)
		for i, sel := range sels {
			e := exporter{r: r, req: reqs[i], earlier: selectors[:i], maxRows: maxRows, yield: yield, metrics: map[string]bool{}}
			if !e.samples(ctx, sel) || !e.exemplars(ctx) {
				return
			}
		}
	}
}

func selectRequests(minT, maxT int64, selectors [][]*labels.Matcher) []*model.SelectRequest {
	reqs := make([]*model.SelectRequest, len(selectors))
	for i, ms := range selectors {
		reqs[i] = &model.SelectRequest{MinT: minT, MaxT: maxT, Matchers: ms}
	}
	return reqs
}

// exporter exports one selector. Its methods report whether the export continues.
type exporter struct {
	r       model.Reader
	req     *model.SelectRequest
	earlier [][]*labels.Matcher // selectors whose series are already exported
	maxRows int
	yield   func([]byte, error) bool
	metrics map[string]bool // names of the exported series, quoted for a regular expression
}

func (e *exporter) samples(ctx context.Context, sel *model.Selection) bool {
	cols := model.Columns{Context: ctx}
	for _, s := range sel.Series {
		ls := s.Labels()
		if listed(e.earlier, ls) {
			continue
		}
		e.metrics[regexp.QuoteMeta(ls.Get(common.MetricNameLabel))] = true
		cols.Reset()
		if err := errors.Join(context.Cause(ctx), s.Read(&cols)); err != nil {
			e.yield(nil, err)
			return false
		}
		if !e.encode(ls, &cols, nil) {
			return false
		}
	}
	return true
}

func (e *exporter) exemplars(ctx context.Context) bool {
	for names := range slices.Chunk(slices.Sorted(maps.Keys(e.metrics)), exemplarMetrics) {
		var list []model.SeriesExemplars
		m, err := labels.NewMatcher(labels.MatchRegexp, common.MetricNameLabel, strings.Join(names, "|"))
		if err == nil {
			list, err = e.r.Exemplars(ctx, &model.SelectRequest{MinT: e.req.MinT, MaxT: e.req.MaxT, Matchers: append([]*labels.Matcher{m}, e.req.Matchers...)})
		}
		if err != nil {
			e.yield(nil, err)
			return false
		}
		for _, s := range list {
			if !listed(e.earlier, s.Labels) && !e.encode(s.Labels, &model.Columns{}, s.Exemplars) {
				return false
			}
		}
	}
	return true
}

func (e *exporter) encode(ls labels.Labels, cols *model.Columns, exemplars []model.Exemplar) bool {
	for line, err := range ingest.EncodeJSONLines(ls, cols, exemplars, e.maxRows) {
		if !e.yield(line, err) || err != nil {
			return false
		}
	}
	return true
}

// listed reports whether one of the selectors matches the series.
func listed(sets [][]*labels.Matcher, ls labels.Labels) bool {
	return slices.ContainsFunc(sets, func(ms []*labels.Matcher) bool {
		return !slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return !m.Matches(ls.Get(m.Name)) })
	})
}
