package filedata

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

const (
	// delimiterRows is the number of rows that are read with each possible delimiter.
	delimiterRows = 200
	// maxColumns is the limit of Excel and LibreOffice.
	maxColumns = 16384
	// maxRowsAboveHeader is how many rows that look like data are still taken as part of a title.
	maxRowsAboveHeader = 2
)

// separatorLine is the first line with which a file specifies its delimiter to Excel.
var separatorLine = regexp.MustCompile(`^"?sep=([,;\t|])"?\r?\n`)

// row is a record that is not empty, with its cells trimmed.
type row struct {
	line  int
	cells []string
}

// layout is the position of the table in a file.
type layout struct {
	delimiter rune
	header    row
	above     int   // number of rows above the header
	rows      []row // below the header, from the start of the file only
}

func newCSVReader(r io.Reader, delimiter rune) *csv.Reader {
	c := csv.NewReader(r)
	c.Comma, c.FieldsPerRecord, c.TrimLeadingSpace = delimiter, -1, !unicode.IsSpace(delimiter)
	return c
}

// trimCells trims the cells in place, and removes the empty ones at the end.
func trimCells(cells []string) []string {
	n := 0
	for i := range cells {
		if cells[i] = unwrapText(strings.TrimSpace(cells[i])); cells[i] != "" {
			n = i + 1
		}
	}
	return cells[:n]
}

func cellAt(cells []string, i int) string {
	if i < len(cells) {
		return cells[i]
	}
	return ""
}

func (r row) filled() (n int) {
	for _, cell := range r.cells {
		if cell != "" {
			n++
		}
	}
	return n
}

// isData reports whether the row has a time and a number.
func (r row) isData(format timeFormat) bool {
	at := slices.IndexFunc(r.cells, format.isTimestamp)
	for i, cell := range r.cells {
		if at >= 0 && i != at && slices.Contains([]kind{kindNumber, kindCode, kindQuantity}, kindOf(cell)) {
			return true
		}
	}
	return false
}

// readRows returns at most limit rows, and omits those with invalid quoting.
func readRows(head []byte, delimiter rune, limit int) (rows []row) {
	for c := newCSVReader(newTextCellReader(bytes.NewReader(head), delimiter), delimiter); len(rows) < limit; {
		cells, err := c.Read()
		if errors.Is(err, io.EOF) {
			break
		}
		if cells = trimCells(cells); err == nil && len(cells) > 0 {
			line, _ := c.FieldPos(0)
			rows = append(rows, row{line, cells})
		}
	}
	return rows
}

func findLayout(head []byte, o *Options, format timeFormat) (l layout, err error) {
	if l.delimiter = detectDelimiter(head, format); o.Delimiter != "" {
		if l.delimiter, err = o.delimiter(); err != nil {
			return l, err
		}
	}
	rows := readRows(head, l.delimiter, math.MaxInt)
	if separatorLine.Match(head) && len(rows) > 0 {
		rows = rows[1:]
	}
	if l.above, err = findHeader(rows, o, format); err != nil {
		return l, err
	}
	l.header, l.rows = rows[l.above], rows[l.above+1:]
	if len(l.header.cells) > maxColumns {
		return l, fmt.Errorf("line %d: the header has %d columns, and the maximum is %d: split the file", l.header.line, len(l.header.cells), maxColumns)
	}
	return l, nil
}

// detectDelimiter returns the delimiter that yields the most data rows or, failing that, the most rows
// with several cells. The comma comes last in a tie, because it also occurs in numbers.
func detectDelimiter(head []byte, format timeFormat) rune {
	if m := separatorLine.FindSubmatch(head); m != nil {
		return rune(m[1][0])
	}
	best, bestScore := ',', 0
	for _, delimiter := range "\t;," {
		score := 0
		for _, r := range readRows(head, delimiter, delimiterRows) {
			if r.isData(format) {
				score += delimiterRows
			} else if len(r.cells) > 1 {
				score++
			}
		}
		if score > bestScore {
			best, bestScore = delimiter, score
		}
	}
	return best
}

// findHeader returns the position of the header in rows.
func findHeader(rows []row, o *Options, format timeFormat) (int, error) {
	if o.HeaderLine != 0 {
		at := slices.IndexFunc(rows, func(r row) bool { return r.line == o.HeaderLine })
		if at < 0 {
			return 0, fmt.Errorf("--header-line: no valid row starts at line %d in the first MiB of the file", o.HeaderLine)
		}
		return at, nil
	}
	if len(rows) > 0 && cellAt(rows[0].cells, 1) == metricName { // an export, whose labels can have any name
		return 0, nil
	}
	if len(rows) > 1 && rows[0].cells[0] == "TOA5" { // Campbell Scientific's format, with units below the header
		return 1, nil
	}
	if at := headerWithTimeColumn(rows, o, format); at > 0 && rows[at-1].competesWith(rows[at]) {
		return 0, twoHeadersError(rows[at-1], rows[at])
	} else if at >= 0 {
		return at, nil
	}
	if len(rows) == 0 {
		return 0, errors.New("the file is empty, or all of its rows have invalid quotes")
	}
	data := slices.IndexFunc(rows, func(r row) bool { return r.isData(format) })
	if data < 0 {
		return 0, fmt.Errorf("line %d: cannot find a header followed by rows with a time and a number: specify --delimiter, --header-line, --time-column or --time-format", rows[0].line)
	}
	// The header is the fullest of the adjacent rows of text above the data.
	best, tie := -1, -1
	for i := data - 1; i >= 0 && (best < 0 || rows[i].line+1 == rows[i+1].line); i-- {
		switch n := rows[i].filled(); {
		case n == 0 || slices.ContainsFunc(rows[i].cells, format.isTimestamp) || len(rows[i].cells) < 2:
		case best < 0 || n > rows[best].filled():
			best, tie = i, -1
		case n == rows[best].filled():
			tie = i
		}
	}
	switch {
	case best < 0:
		return 0, fmt.Errorf("line %d: the data has no header: add a line with column names such as time,temperature, or specify --header-line", rows[data].line)
	case tie >= 0:
		return 0, twoHeadersError(rows[tie], rows[best])
	}
	return best, nil
}

// competesWith reports whether a row could be the header, and the next one a row of units. Two cells are more
// likely a name and a value in a title, unless they name a time column.
func (r row) competesWith(next row) bool {
	isText := !slices.ContainsFunc(r.cells, func(cell string) bool { return kindOf(cell) != kindText && cell != "" })
	return isText && r.line+1 == next.line && len(r.cells) == len(next.cells) && r.filled() >= next.filled() &&
		!slices.Equal(r.cells, next.cells) && (len(r.cells) > 2 || slices.ContainsFunc(r.cells, isTimeName))
}

func twoHeadersError(upper, lower row) error {
	return needsFlag(choice{"header-line", strconv.Itoa(upper.line)},
		"line %d: both this line and line %d could be the header: specify --header-line %[1]d or --header-line %[2]d", upper.line, lower.line)
}

// headerWithTimeColumn returns the position of a row that names a time column and is followed by times
// in that column, or by no data at all. It returns -1 if there is none.
func headerWithTimeColumn(rows []row, o *Options, format timeFormat) int {
	header, data := -1, 0
	var timeColumns []int
	for i, r := range rows {
		if slices.ContainsFunc(timeColumns, func(c int) bool { return format.isTimestamp(cellAt(r.cells, c)) }) {
			return header
		}
		if r.isData(format) {
			if data++; data > maxRowsAboveHeader {
				return -1
			}
			continue
		}
		var named []int
		for c, cell := range r.cells {
			if (isTimeName(cell) || slices.Contains(o.TimeColumns, cell)) && len(named) < 8 {
				named = append(named, c)
			}
		}
		hasTime := slices.ContainsFunc(r.cells, func(cell string) bool { k := kindOf(cell); return k == kindDate || k == kindClock })
		switch isText := !hasTime && r.filled() > 1; {
		case isText && len(named) > 0 && (header < 0 || r.filled() >= rows[header].filled()):
			header, timeColumns = i, named
		case isText && i > 0 && rows[i-1].line+1 < r.line && !slices.ContainsFunc(r.cells, isNumber):
			header, timeColumns = -1, nil // The earlier candidate was part of a title.
		}
	}
	if data > 0 {
		return -1
	}
	return header
}

// isTimeName reports whether a header cell is a usual name of a time column. A suffix in brackets is ignored.
func isTimeName(s string) bool {
	if i := strings.IndexAny(s, "(["); i >= 0 {
		s = s[:i]
	}
	s = strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, s)
	switch strings.TrimSuffix(s, "utc") {
	case "time", "timestamp", "date", "datetime", "ts", "epoch", "unixtime", "timestampms",
		"zeit", "uhrzeit", "zeitstempel", "datum", "fecha", "hora", "heure", "horodatage":
		return true
	}
	return false
}
