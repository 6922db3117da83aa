package ingest

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/server/textfile"
)

const (
	// CSVStaleMarker is the value of a staleness marker in CSV.
	CSVStaleMarker = "stale"

	// maxCSVColumns is the number of columns that Excel and LibreOffice can open.
	maxCSVColumns = 16384
	// maxCSVBuckets limits the range of a histogram's bucket indexes, because the notation also lists
	// the empty buckets between them.
	maxCSVBuckets = 16384
)

// ErrCSVLimit means that the data does not fit in a CSV file.
var ErrCSVLimit = errors.New("cannot write CSV")

// CSVEncoder writes samples as CSV with one row per sample. The columns are time, __name__, one column
// per label in order of name, and value. Like a download from the web UI, the output has a byte-order
// mark, CRLF line endings and times in UTC. It is not safe for concurrent use.
type CSVEncoder struct {
	names []string // of the label columns
	cells []byte   // the label cells of the current series, with the commas around them
}

// NewCSVEncoder returns an encoder with a column for each label of the given series.
func NewCSVEncoder(series iter.Seq[labels.Labels]) (*CSVEncoder, error) {
	names := map[string]bool{}
	for ls := range series {
		ls.Range(func(l labels.Label) { names[l.Name] = true })
		if delete(names, metricName); len(names)+3 > maxCSVColumns {
			return nil, fmt.Errorf("%w: the series have more than %d different label names; select fewer series", ErrCSVLimit, maxCSVColumns-3)
		}
	}
	return &CSVEncoder{names: append([]string{metricName}, slices.Sorted(maps.Keys(names))...)}, nil
}

// AppendHeader appends the start of the file.
func (e *CSVEncoder) AppendHeader(b []byte) []byte {
	b = append(b, "\ufefftime,"...)
	for _, name := range e.names {
		b = append(textfile.AppendCell(b, name), ',')
	}
	return append(b, "value\r\n"...)
}

// SetSeries sets the labels of the following rows. The series must be one of those given to NewCSVEncoder.
func (e *CSVEncoder) SetSeries(ls labels.Labels) {
	values := ls.Map()
	e.cells = append(e.cells[:0], ',')
	for _, name := range e.names {
		e.cells = append(textfile.AppendCell(e.cells, values[name]), ',')
	}
}

func (e *CSVEncoder) appendRowStart(b []byte, t int64) []byte {
	return append(time.UnixMilli(t).UTC().AppendFormat(b, "2006-01-02T15:04:05.000Z07:00"), e.cells...)
}

// AppendFloat appends a row with the shortest decimal that is read back as v. t is in milliseconds.
func (e *CSVEncoder) AppendFloat(b []byte, t int64, v float64) []byte {
	switch size := math.Abs(v); {
	case value.IsStaleNaN(v):
		return e.AppendText(b, t, CSVStaleMarker)
	case math.IsInf(v, 0): // A spreadsheet would evaluate +Inf as a formula.
		return e.AppendText(b, t, fmt.Sprint(v))
	case size >= 1e21 || size != 0 && size < 1e-6:
		b = strconv.AppendFloat(e.appendRowStart(b, t), v, 'e', -1, 64)
	default:
		b = strconv.AppendFloat(e.appendRowStart(b, t), v, 'f', -1, 64)
	}
	return append(b, "\r\n"...)
}

// AppendText appends a row whose value is a string.
func (e *CSVEncoder) AppendText(b []byte, t int64, s string) []byte {
	return append(textfile.AppendCell(e.appendRowStart(b, t), s), "\r\n"...)
}

// AppendHistogram appends a row with a native histogram in the notation of promtool's unit tests,
// such as {{count:3 sum:2.5 buckets:[1 2]}}.
func (e *CSVEncoder) AppendHistogram(b []byte, t int64, h *histogram.FloatHistogram) ([]byte, error) {
	if value.IsStaleNaN(h.Sum) {
		return e.AppendText(b, t, CSVStaleMarker), nil
	}
	if n := indexRange(h.PositiveSpans) + indexRange(h.NegativeSpans); n > maxCSVBuckets {
		return b, fmt.Errorf("%w: a native histogram spans %d buckets, and the maximum is %d; use JSON for this series", ErrCSVLimit, n, maxCSVBuckets)
	}
	return e.AppendText(b, t, h.TestExpression()), nil
}

// indexRange returns the number of buckets from the first to the last, including gaps.
func indexRange(spans []histogram.Span) (n int64) {
	for i, s := range spans {
		if n += int64(s.Length); i > 0 {
			n += int64(s.Offset)
		}
	}
	return n
}
