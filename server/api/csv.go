package api

import (
	"context"
	"errors"
	"iter"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	csvType = "text/csv"
	// HeaderWarning carries a warning or an info about a query result in CSV, as a quoted ASCII
	// string. It can be repeated.
	HeaderWarning = "X-Strandline-Warning"
	// maxWarningRunes keeps the headers within the limits of proxies.
	maxWarningRunes = 300
)

// ExportCSV yields the samples from minT to maxT (milliseconds, inclusive) of the series that match
// any of the selectors, in the format of ingest.CSVEncoder. Each slice is valid until the next one.
func ExportCSV(ctx context.Context, r model.Reader, minT, maxT int64, selectors [][]*labels.Matcher) iter.Seq2[[]byte, error] {
	return piecesOf(func(write func([]byte) error) error {
		return csvError(exportCSV(ctx, r, selectRequests(minT, maxT, selectors), selectors, write))
	})
}

// exportCSV reads the series twice from one snapshot, because the header needs all label names.
func exportCSV(ctx context.Context, r model.Reader, reqs []*model.SelectRequest, selectors [][]*labels.Matcher, write func([]byte) error) error {
	streams, err := r.SelectStreams(ctx, reqs, model.StreamOptions{})
	if err != nil {
		return err
	}
	defer model.CloseStreams(streams)
	series := distinctSeries(ctx, streams, selectors)
	var readErr error
	enc, err := ingest.NewCSVEncoder(func(yield func(labels.Labels) bool) {
		for s, err := range series {
			if readErr = err; err != nil || !yield(s.Labels()) {
				return
			}
		}
	})
	if err := errors.Join(readErr, err); err != nil {
		return err
	}
	rows, cols := enc.AppendHeader(nil), model.Columns{Context: ctx}
	memory := budget.Meter{Read: budget.Of(ctx)}
	for s, err := range series {
		if err != nil {
			return err
		}
		if err := readSeries(s, &cols, &memory); err != nil {
			return err
		}
		enc.SetSeries(s.Labels())
		for f, h := 0, 0; err == nil && f+h < len(cols.T)+len(cols.Hist); {
			if h == len(cols.Hist) || f < len(cols.T) && cols.T[f] < cols.Hist[h].T {
				rows = enc.AppendFloat(rows, cols.T[f], cols.V[f])
				f++
			} else {
				x := cols.Hist[h]
				if x.H != nil {
					x.FH = x.H.ToFloat(nil)
				}
				rows, err = enc.AppendHistogram(rows, x.T, x.FH)
				h++
			}
			if err == nil && len(rows) >= pieceBytes {
				rows, err = rows[:0], write(rows)
			}
		}
		if err != nil {
			return err
		}
	}
	return write(rows)
}

// distinctSeries yields each series of the streams for the first of their selectors that matches it. It
// ends after an error, and can be used repeatedly.
func distinctSeries(ctx context.Context, streams []*model.Stream, selectors [][]*labels.Matcher) iter.Seq2[model.Series, error] {
	return func(yield func(model.Series, error) bool) {
		for i, stream := range streams {
			for piece := range stream.Pieces {
				list, err := stream.Piece(ctx, piece)
				if err != nil {
					yield(nil, err)
					return
				}
				for _, s := range list {
					if !listed(selectors[:i], s.Labels()) && !yield(s, nil) {
						return
					}
				}
			}
		}
	}
}

func labelsOf[S any](series []S, get func(S) labels.Labels) iter.Seq[labels.Labels] {
	return func(yield func(labels.Labels) bool) {
		for _, s := range series {
			if !yield(get(s)) {
				return
			}
		}
	}
}

// csvError reports data that CSV cannot hold as an error in the request, not in the server.
func csvError(err error) error {
	if errors.Is(err, ingest.ErrCSVLimit) {
		return badData(err)
	}
	return err
}

// format returns the format parameter in lowercase.
func (f *form) format() string { return strings.ToLower(f.Get("format")) }

// checkQueryFormat validates the format parameter of a query. An unknown value is not an error,
// because Prometheus ignores the parameter.
func checkQueryFormat(f *form, o *query.QueryOptions) error {
	if f.format() == "csv" && (o.Trace || f.Get("stats") != "") {
		return badParam(errors.New("CSV cannot include a trace or statistics: remove the trace and stats parameters"), "format")
	}
	return nil
}

// WarningHeaderValue returns a warning in the form of HeaderWarning.
func WarningHeaderValue(text string) string {
	runes := []rune(text)
	return strconv.QuoteToASCII(string(runes[:min(len(runes), maxWarningRunes)]))
}

// useCSV changes the response to a query from JSON to CSV.
func useCSV(f *form, ans *answer, v parser.Value) {
	ans.kind = csvType + "; charset=utf-8"
	ans.data = func(e *encoder) error {
		f.rc.Response.Header.Del(HeaderWarning) // from an earlier call
		warnings, infos := query.Notes(ans.expr, ans.notes, maxNotes)
		for _, list := range [][]string{ans.warnings, warnings, infos} {
			for _, text := range list {
				f.rc.Response.Header.Add(HeaderWarning, WarningHeaderValue(text))
			}
		}
		return csvError(e.csv(v))
	}
}

// csv encodes a query result.
func (e *encoder) csv(v parser.Value) error {
	matrix := asMatrix(v)
	enc, err := ingest.NewCSVEncoder(labelsOf(matrix, func(s promql.Series) labels.Labels { return s.Metric }))
	if err != nil {
		return err
	}
	e.buf = enc.AppendHeader(e.buf)
	if s, ok := v.(promql.String); ok {
		enc.SetSeries(labels.EmptyLabels())
		e.buf = enc.AppendText(e.buf, s.T, s.V)
	}
	for _, s := range matrix {
		enc.SetSeries(s.Metric)
		for floats, hists := s.Floats, s.Histograms; len(floats)+len(hists) > 0; {
			if len(hists) == 0 || len(floats) > 0 && floats[0].T < hists[0].T {
				e.buf, floats = enc.AppendFloat(e.buf, floats[0].T, floats[0].F), floats[1:]
			} else {
				e.buf, err = enc.AppendHistogram(e.buf, hists[0].T, hists[0].H)
				hists = hists[1:]
			}
			if err := errors.Join(err, e.check()); err != nil {
				return err
			}
		}
	}
	return e.check()
}

// asMatrix returns the series of a result. A string has none.
func asMatrix(v parser.Value) (m promql.Matrix) {
	switch v := v.(type) {
	case promql.Matrix:
		return v
	case promql.Scalar:
		return promql.Matrix{{Floats: []promql.FPoint{{T: v.T, F: v.V}}}}
	case promql.Vector:
		for _, s := range v {
			if s.H != nil {
				m = append(m, promql.Series{Metric: s.Metric, Histograms: []promql.HPoint{{T: s.T, H: s.H}}})
			} else {
				m = append(m, promql.Series{Metric: s.Metric, Floats: []promql.FPoint{{T: s.T, F: s.F}}})
			}
		}
	}
	return m
}
