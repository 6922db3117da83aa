package api

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"math"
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
	a.warnIfDownsampled(f, millis(start), format)
	if format == "csv" {
		return a.stream(ctx, release, f.rc, csvType+"; charset=utf-8", func(ctx context.Context) iter.Seq2[[]byte, error] {
			return ExportCSV(ctx, query.Metered(unionReader{a.r}), millis(start), millis(end), sets)
		})
	}
	return a.stream(ctx, release, f.rc, linesType, func(ctx context.Context) iter.Seq2[[]byte, error] {
		return ExportLines(ctx, query.Metered(unionReader{a.r}), millis(start), millis(end), sets, maxRows)
	})
}

const linesType = "application/stream+json; charset=utf-8"

// ExportWarning returns the warning for an export of data that is downsampled before a time, in
// milliseconds. Only the format "jsonl" can preserve that data.
func ExportWarning(before int64, format string) string {
	text := "samples before " + model.Moment(before) + " may be downsampled; "
	if format == "jsonl" {
		return text + "Strandline imports them without loss, but older releases and other databases read only the kept samples, so their counts and averages will be wrong"
	}
	return text + "only the kept samples are included, so counts and averages will be wrong; to copy to Strandline, use JSON lines or import --from"
}

// warnIfDownsampled adds a warning header and returns true if an export from minT on may include
// downsampled data.
func (a *API) warnIfDownsampled(f *form, minT int64, format string) bool {
	if a.opts.DownsampledBefore == nil || minT >= a.opts.DownsampledBefore() {
		return false
	}
	f.rc.Response.Header.Set(HeaderWarning, strconv.QuoteToASCII(ExportWarning(a.opts.DownsampledBefore(), format)))
	return true
}

// exemplarMetrics is the number of metrics whose exemplars an export holds in memory at a time.
const exemplarMetrics = 16

// ExportLines yields the samples and exemplars from minT to maxT (milliseconds, inclusive) of the
// series that match any of the selectors, as ingest.EncodeJSONLines encodes them with maxRows. A
// downsampled half hour that overlaps the range is exported completely, as one line.
func ExportLines(ctx context.Context, r model.Reader, minT, maxT int64, selectors [][]*labels.Matcher, maxRows int) iter.Seq2[[]byte, error] {
	return exportLines(ctx, exporter{r: r, maxRows: maxRows, rename: func(ls labels.Labels) labels.Labels { return ls }}, minT, maxT, selectors)
}

func exportLines(ctx context.Context, e exporter, minT, maxT int64, selectors [][]*labels.Matcher) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		const limit = math.MaxInt64 / 2 // beyond all samples
		from, to := model.DownsampleStart(max(minT, -limit)), model.DownsampleStart(min(maxT, limit))+model.DownsampleInterval-1
		reqs := selectRequests(minT, maxT, selectors)
		sels, err := e.r.SelectAll(ctx, selectRequests(from, to, selectors))
		if err != nil {
			yield(nil, err)
			return
		}
		defer model.CloseAll(sels)
		for i, sel := range sels {
			e.req, e.earlier, e.yield, e.metrics = reqs[i], selectors[:i], yield, map[string]bool{}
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
	rename  func(labels.Labels) labels.Labels
	yield   func([]byte, error) bool
	metrics map[string]bool // names of the exported series, quoted for a regular expression
}

func (e *exporter) samples(ctx context.Context, sel *model.Selection) bool {
	cols := model.Columns{Context: ctx, Fill: model.FillSpread}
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
		for _, summary := range cols.Summarize() {
			if line, err := ingest.EncodeSummary(e.rename(ls), &summary); !e.yield(line, err) || err != nil {
				return false
			}
		}
		cols.DropRanges(0, []model.Estimate{{MinT: math.MinInt64, MaxT: max(e.req.MinT, math.MinInt64+1) - 1}, {MinT: min(e.req.MaxT, math.MaxInt64-1) + 1, MaxT: math.MaxInt64}})
		cols.Hist = slices.DeleteFunc(cols.Hist, func(h model.HistogramSample) bool { return h.T < e.req.MinT || h.T > e.req.MaxT })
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
	for line, err := range ingest.EncodeJSONLines(e.rename(ls), cols, exemplars, e.maxRows) {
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
