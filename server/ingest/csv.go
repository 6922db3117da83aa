package ingest

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/server/internal/decimal"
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

	// escaped has recent cells by their text, because escaping is slow and series share most values.
	escaped map[string][]byte
	// dayText is the start of the rows of a day, which is counted from 1970.
	day     int64
	dayText []byte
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
	return &CSVEncoder{names: append([]string{metricName}, slices.Sorted(maps.Keys(names))...), escaped: map[string][]byte{}}, nil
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
	e.cells = append(e.cells[:0], ',')
	e.addCell(ls.Get(metricName))

	// The labels are in the order of the other columns.
	columns := e.names[1:]
	ls.Range(func(l labels.Label) {
		for ; len(columns) > 0 && columns[0] < l.Name; columns = columns[1:] {
			e.addCell("")
		}
		if len(columns) > 0 && columns[0] == l.Name {
			e.addCell(l.Value)
			columns = columns[1:]
		}
	})
	for range columns {
		e.addCell("")
	}
}

func (e *CSVEncoder) addCell(text string) {
	const maxCells, maxCellBytes = 1024, 128 // of e.escaped

	cell, known := e.escaped[text]
	if !known {
		cell = textfile.AppendCell(nil, text)
	}
	if !known && len(cell) <= maxCellBytes {
		if len(e.escaped) == maxCells {
			clear(e.escaped)
		}
		e.escaped[strings.Clone(text)] = cell
	}

	e.cells = append(e.cells, cell...)
	e.cells = append(e.cells, ',')
}

// appendRowStart appends a time such as 2006-01-02T15:04:05.000Z, and the labels.
func (e *CSVEncoder) appendRowStart(b []byte, t int64) []byte {
	const msPerDay = 24 * 60 * 60 * 1000

	day, ms := t/msPerDay, t%msPerDay
	if ms < 0 {
		day--
		ms += msPerDay
	}
	if day != e.day || e.dayText == nil {
		e.day = day
		e.dayText = time.UnixMilli(t).UTC().AppendFormat(e.dayText[:0], "2006-01-02T")
	}

	digit := func(n int64) byte { return '0' + byte(n%10) }
	hours, minutes, seconds := ms/3_600_000, ms/60_000%60, ms/1000%60
	b = append(b, e.dayText...)
	b = append(b, digit(hours/10), digit(hours), ':', digit(minutes/10), digit(minutes), ':', digit(seconds/10), digit(seconds))
	b = append(b, '.', digit(ms/100), digit(ms/10), digit(ms), 'Z')
	return append(b, e.cells...)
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
		b = decimal.AppendFixed(e.appendRowStart(b, t), v)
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
