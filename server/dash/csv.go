package dash

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/textfile"
)

const (
	// byteOrderMark makes spreadsheets read the file as UTF-8.
	byteOrderMark = "\ufeff"
	// csvTimeLayout has no offset, because spreadsheets treat a time with one as text.
	csvTimeLayout = "2006-01-02 15:04:05.999"
)

// writeCSV writes one line per window and row. The labels of by are its columns.
func (e *encoder) writeCSV(rows []*row, by grouping, w *windows, zone *time.Location) error {
	hasHistograms := slices.ContainsFunc(rows, func(r *row) bool {
		return slices.ContainsFunc(r.points, func(p point) bool { return p.isHistogram })
	})

	e.raw(byteOrderMark + "start,end,")
	for _, name := range by {
		e.cell(name)
		e.raw(",")
	}
	e.raw("value")
	if hasHistograms {
		e.raw(",count,sum")
	}
	e.raw("\r\n")

	next := make([]int, len(rows)) // the index of each row's first unwritten point
	for window := range w.count() {
		times := csvTime(w.edges[window], zone) + "," + csvTime(w.edges[window+1], zone) + ","
		for i, r := range rows {
			if next[i] == len(r.points) || r.points[next[i]].window != window {
				continue
			}

			e.raw(times)
			for _, name := range by {
				e.cell(r.labels.Get(name))
				e.raw(",")
			}
			e.valueCells(r.points[next[i]], hasHistograms)
			e.raw("\r\n")
			next[i]++

			if err := e.check(); err != nil {
				return err
			}
		}
	}
	return nil
}

func csvTime(t int64, zone *time.Location) string {
	return time.UnixMilli(t).In(zone).Format(csvTimeLayout)
}

func (e *encoder) cell(text string) { e.buf = textfile.AppendCell(e.buf, text) }

// valueCells writes the column value, and the columns count and sum if the file has them.
func (e *encoder) valueCells(p point, hasHistograms bool) {
	if p.isHistogram {
		e.raw(",")
		e.roundedCell(p.value)
		e.raw(",")
		e.roundedCell(p.sum)
		return
	}

	e.roundedCell(p.value)
	if hasHistograms {
		e.raw(",,")
	}
}

// roundedCell writes a number without the rounding errors that a counter accumulates, as in 1380.0000000002.
func (e *encoder) roundedCell(v float64) {
	if math.IsNaN(v) || math.IsInf(v, 0) { // A spreadsheet would evaluate +Inf as a formula.
		e.cell(special(v))
		return
	}

	var text string
	if size := math.Abs(v); size < 1 {
		text = strconv.FormatFloat(v, 'g', 6, 64)
	} else {
		// The errors grow with the value, so a large one keeps 12 significant digits, and at least its cents.
		digits := int(math.Log10(size)) + 1
		text = strconv.FormatFloat(v, 'f', min(max(12-digits, 2), 6), 64)
	}

	rounded, _ := strconv.ParseFloat(text, 64) // The text is a finite number.
	e.number(rounded)
}

// finishCSV puts the warnings before the file, one per line, so that they are cached with it.
func (e *encoder) finishCSV(warnings []string) error {
	var lines []byte
	for _, text := range warnings {
		lines = append(lines, api.WarningHeaderValue(text)...)
		lines = append(lines, '\n')
	}

	e.buf = slices.Insert(e.buf, 0, lines...)
	return e.check()
}

// respondWithCSV sends the result of finishCSV.
func respondWithCSV(rc *fasthttp.RequestCtx, body []byte) {
	start := bytes.Index(body, []byte(byteOrderMark)) // The warnings are ASCII.
	for line := range bytes.Lines(body[:start]) {
		rc.Response.Header.AddBytesV(api.HeaderWarning, bytes.TrimSpace(line))
	}

	rc.SetContentType("text/csv; charset=utf-8")
	rc.Response.SetBodyRaw(body[start:])
}
