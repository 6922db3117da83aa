package api

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/temporality"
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
	maxRows, err := strconv.Atoi(cmp.Or(f.Get("max_rows_per_line"), "0"))
	if err != nil {
		return nil, badParam(err, "max_rows_per_line")
	}
	a.q.UsedSelectors(sets...)
	a.warnIfDownsampled(f, millis(start), format)
	if format == "csv" {
		return a.streamCompressible(ctx, nil, f.rc, csvType+"; charset=utf-8", func(ctx context.Context) producer {
			return batched(producerOf(ExportCSV(ctx, query.Metered(unionReader(a.r)), millis(start), millis(end), sets)))
		})
	}
	return a.streamCompressible(ctx, nil, f.rc, linesType, func(ctx context.Context) producer {
		e := newExporter(query.Metered(unionReader(a.r)), maxRows)
		e.line = new([]byte)
		return batched(exportLines(ctx, e, millis(start), millis(end), sets))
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

// warnIfDownsampled adds a warning header if an export from minT on may include downsampled data.
func (a *API) warnIfDownsampled(f *form, minT int64, format string) {
	if a.opts.DownsampledBefore == nil || minT >= a.opts.DownsampledBefore() {
		return
	}
	f.rc.Response.Header.Set(HeaderWarning, strconv.QuoteToASCII(ExportWarning(a.opts.DownsampledBefore(), format)))
}

// ExportLines yields the samples and exemplars from minT to maxT (milliseconds, inclusive) of the
// series that match any of the selectors, as ingest.EncodeJSONLines encodes them with maxRows. A
// downsampled half hour that overlaps the range is exported completely, as one line.
func ExportLines(ctx context.Context, r model.Reader, minT, maxT int64, selectors [][]*labels.Matcher, maxRows int) iter.Seq2[[]byte, error] {
	return piecesOf(exportLines(ctx, newExporter(r, maxRows), minT, maxT, selectors))
}

func newExporter(r model.Reader, maxRows int) exporter {
	return exporter{r: r, maxRows: maxRows, temporality: true, rename: func(ls labels.Labels) labels.Labels { return ls }}
}

func exportLines(ctx context.Context, e exporter, minT, maxT int64, selectors [][]*labels.Matcher) producer {
	return func(write func([]byte) error) error {
		const limit = math.MaxInt64 / 2 // beyond all samples
		from, to := model.DownsampleStart(max(minT, -limit)), model.DownsampleStart(min(maxT, limit))+model.DownsampleInterval-1
		e.minT = minT
		e.maxT = maxT
		e.write = write

		cols := model.Columns{Context: ctx, Fill: model.FillSpread}
		colsMemory, namesMemory := budget.Meter{Read: budget.Of(ctx)}, budget.Meter{Read: budget.Of(ctx)}
		metrics := make([]map[string]*extent, len(selectors))
		for i := range metrics {
			metrics[i] = map[string]*extent{}
		}
		err := eachSeries(ctx, e.r, selectRequests(from, to, selectors), nil, func(i int, s model.Series, ls labels.Labels) error {
			if listed(selectors[:i], ls) {
				return nil
			}
			name := ls.Get(common.MetricNameLabel)
			if metrics[i][name] == nil {
				metrics[i][strings.Clone(name)] = &extent{}
				if err := namesMemory.Add(len(name) + 4*stringBytes); err != nil {
					return err
				}
			}
			if err := readSeries(s, &cols, &colsMemory); err != nil {
				return err
			}
			err := e.samples(ls, &cols)
			metrics[i][name].add(extentOf(&cols))
			return err
		})
		for i := 0; err == nil && i < len(selectors); i++ {
			err = e.exemplars(ctx, selectors[i], selectors[:i], metrics[i])
		}
		return err
	}
}

// readSeries replaces the contents of cols with the samples of s, and charges memory for them.
func readSeries(s model.Series, cols *model.Columns, memory *budget.Meter) error {
	cols.Reset()
	if err := errors.Join(context.Cause(cols.Context), s.Read(cols)); err != nil {
		return err
	}
	size := 16 * cap(cols.T)
	for i := range cols.Hist {
		size += cols.Hist[i].Size()
	}
	return memory.GrowTo(size)
}

func selectRequests(minT, maxT int64, selectors [][]*labels.Matcher) []*model.SelectRequest {
	reqs := make([]*model.SelectRequest, len(selectors))
	for i, ms := range selectors {
		reqs[i] = &model.SelectRequest{MinT: minT, MaxT: maxT, Matchers: ms}
	}
	return reqs
}

// exporter writes the JSON lines of an export.
type exporter struct {
	r           model.Reader
	minT, maxT  int64
	maxRows     int
	rename      func(labels.Labels) labels.Labels
	write       func([]byte) error
	line        *[]byte // if set, the memory of one line is reused for the next
	temporality bool    // whether lines record that of the metric; import --from copies it with the metadata
	plainStarts bool    // lines omit the temporality of samples, because the client would reject it
}

// samples writes the samples of one series. It removes those outside the time range from cols.
func (e *exporter) samples(ls labels.Labels, cols *model.Columns) error {
	if e.plainStarts {
		cols.ST = temporality.AppendStarts(cols.ST[:0], cols.ST)
		for i := range cols.Hist {
			cols.Hist[i].ST = temporality.Start(cols.Hist[i].ST)
		}
	}
	for _, summary := range cols.Summarize() {
		if err := e.writeLine(ingest.EncodeSummary(e.rename(ls), &summary)); err != nil {
			return err
		}
	}
	cols.DropRanges(0, []model.Estimate{{MinT: math.MinInt64, MaxT: max(e.minT, math.MinInt64+1) - 1}, {MinT: min(e.maxT, math.MaxInt64-1) + 1, MaxT: math.MaxInt64}})
	cols.Hist = slices.DeleteFunc(cols.Hist, func(h model.HistogramSample) bool { return h.T < e.minT || h.T > e.maxT })
	if e.temporality && slices.ContainsFunc(cols.ST, func(start int64) bool { return start != 0 }) {
		if hasDeltas, hasOthers := query.Temporality(e.r, ls.Get(common.MetricNameLabel)); hasDeltas {
			return e.writeLines(ingest.EncodeDeltaLines(e.rename(ls), cols, hasOthers, e.maxRows))
		}
	}
	return e.encode(ls, cols, nil)
}

func (e *exporter) encode(ls labels.Labels, cols *model.Columns, exemplars []model.Exemplar) error {
	return e.writeLines(ingest.EncodeJSONLinesInto(e.line, e.rename(ls), cols, exemplars, e.maxRows))
}

func (e *exporter) writeLines(lines iter.Seq2[[]byte, error]) error {
	for line, err := range lines {
		if err := e.writeLine(line, err); err != nil {
			return err
		}
	}
	return nil
}

func (e *exporter) writeLine(line []byte, err error) error {
	if err != nil {
		return err
	}
	return e.write(line)
}

// listed reports whether one of the selectors matches the series.
func listed(sets [][]*labels.Matcher, ls labels.Labels) bool {
	return slices.ContainsFunc(sets, func(ms []*labels.Matcher) bool {
		return !slices.ContainsFunc(ms, func(m *labels.Matcher) bool { return !m.Matches(ls.Get(m.Name)) })
	})
}
