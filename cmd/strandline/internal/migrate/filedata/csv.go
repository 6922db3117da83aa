package filedata

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// utcSuffix matches the end of a column name such as "Time (UTC)".
var utcSuffix = regexp.MustCompile(`(?i)[ _(\[]utc[)\]]?$`)

// table is the interpretation of a CSV file.
type table struct {
	layout
	columns     columns
	isExport    bool
	time, clock *column // clock is nil unless the time of day is separate
	empty       columns
	times       *timeParser
	values      valueParser
	series      *seriesNamer
	roleNotes   []string // from the start of the file
}

// csvParser converts the rows of a table to samples.
type csvParser struct {
	*table
	in      *recordLimiter
	records *csv.Reader
	out     *output
	partial bool // the input is only the start of the file

	line      int // of the current row
	repeated  repeatedHour
	numbering numbering
	// lastTime caches the previous time cell, because a long table repeats it.
	lastTime struct {
		cell string
		t    instant
	}
	samples, missing, textRows int
}

func openCSV(in io.Reader, head []byte, o *Options, out *output) (*csvParser, error) {
	partial := len(head) == HeadBytes
	if partial {
		head = head[:bytes.LastIndexByte(head, '\n')+1]
	}
	if bytes.IndexByte(head[:min(2, len(head))], 0) >= 0 {
		return nil, errors.New("line 1: the file is binary, or UTF-16 without a byte-order mark: save it as CSV UTF-8")
	}
	t, err := interpret(head, partial, *o)
	if err != nil {
		return nil, err
	}
	t.rows = nil
	clear(t.series.cache) // It has the last samples of the probe.
	return t.newParser(in, out), nil
}

func detectTable(head []byte, o *Options) (t *table, err error) {
	t = &table{}
	if t.times, err = newTimeParser(o); err != nil {
		return nil, err
	}
	if t.values.decimal, err = o.decimal(); err != nil {
		return nil, err
	}
	t.values.markers = o.MissingValues
	if t.layout, err = findLayout(head, o, t.times.format); err != nil {
		return nil, err
	}
	var rows []row
	if t.columns, rows, err = findColumns(&t.layout, o, t.times.format); err != nil {
		return nil, err
	}
	t.isExport = t.columns.isExport()
	t.time, t.empty = t.columns.withRole(roleTime)[0], t.columns.withRole(roleEmpty)
	if found := t.columns.withRole(roleClock); len(found) > 0 {
		t.clock = found[0]
	}
	if t.times.zone == nil && utcSuffix.MatchString(cmp.Or(t.clock, t.time).name) {
		t.times.zone = &zone{loc: time.UTC}
	}
	if err := t.times.learn(rows, t.timeCell); err != nil {
		return nil, err
	}
	if t.values.preferPoint = t.delimiter == ','; t.values.decimal == 0 {
		if t.values.decimal, err = t.columns.findDecimal(rows, &t.values); err != nil {
			return nil, err
		}
	}
	if t.series, err = newSeriesNamer(t.columns, o); err != nil {
		return nil, fmt.Errorf("line %d: %w", t.header.line, err)
	}
	return t, nil
}

// probe reads the start of the file without emitting samples, so that a missing flag is reported
// before anything is stored.
func (t *table) probe(head []byte, partial bool) error {
	var overwrites Overwrites
	defer overwrites.Close()
	out := &output{buffer: buffer{observe: overwrites.Add}, probing: true}
	p := t.newParser(bytes.NewReader(head), out)
	p.partial, p.numbering.detailed = partial, true
	if err := p.readPart(math.MaxInt); !errors.Is(err, io.EOF) {
		return err
	}
	if err := out.flush(); err != nil {
		return err
	}
	if p.samples == 0 && out.invalid > 0 && (!partial || out.invalid > 1) {
		return errors.New(out.examples[0])
	}
	rows := t.timedRows()
	if err := t.checkLabels(rows); err != nil {
		return err
	}
	overwritten, _, _ := overwrites.Count() // The import itself reports a failure of the temporary file.
	repeated, byClockChange := t.findRepeatedHour(rows)
	if overwritten > 0 && byClockChange && t.times.repeatedHour == "" {
		return needsFlag(choice{"repeated-hour", "later"}, "line %d: time %.60q occurs twice, as if clocks were set back: "+
			"specify the zone in which it was recorded, such as --timezone Europe/Berlin, or --repeated-hour later to store only one of the rows",
			repeated.line, t.timeCell(repeated.cells))
	}
	if err := p.numbering.check(t.series.values, overwritten > 0 && !byClockChange); err != nil {
		return fmt.Errorf("line %d: %w", t.header.line, err)
	}
	t.roleNotes = p.numbering.notes(t.series.values)
	return nil
}

func (t *table) newParser(in io.Reader, out *output) *csvParser {
	p := &csvParser{table: t, in: &recordLimiter{r: newTextCellReader(in, t.delimiter)}, out: out, numbering: numbering{columns: make([]numberStats, len(t.series.values))}}
	p.records = newCSVReader(p.in, t.delimiter)
	p.records.ReuseRecord = true
	return p
}

func (t *table) timeCell(cells []string) string {
	if t.clock != nil {
		return cellAt(cells, t.time.index) + " " + cellAt(cells, t.clock.index)
	}
	return cellAt(cells, t.time.index)
}

func (p *csvParser) readPart(size int) error {
	for start := p.records.InputOffset(); p.records.InputOffset()-start < int64(size); {
		p.in.recordStart = p.records.InputOffset()
		cells, err := p.records.Read()
		if err == nil {
			if p.line, _ = p.records.FieldPos(0); p.line > p.header.line {
				err = p.readRow(cells)
			}
		} else {
			err = p.readFailed(err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readFailed handles an error of the CSV reader, and returns nil if reading can continue.
func (p *csvParser) readFailed(err error) error {
	syntax, isSyntax := errors.AsType[*csv.ParseError](err)
	switch {
	case p.in.err != nil && !errors.Is(p.in.err, io.EOF):
		return fmt.Errorf("after line %d: %w", p.line, p.in.err)
	case isSyntax && syntax.StartLine < p.header.line:
		return nil
	case isSyntax && syntax.Line > syntax.StartLine:
		return p.out.reject(syntax.StartLine, fmt.Errorf("a quote is not closed, so all lines until line %d were skipped", syntax.Line))
	case isSyntax:
		return p.out.reject(syntax.Line, fmt.Errorf("%w: put the cell in quotes and double the quotes inside it", syntax.Err))
	case len(p.repeated.samples) > 0 && !p.partial:
		return cmp.Or(p.repeated.release(p.out, nil), err)
	}
	return err
}

func (p *csvParser) readRow(raw []string) error {
	cells := trimCells(raw)
	if len(cells) == 0 {
		return nil
	}
	if err := p.checkWidth(len(raw), cells); err != nil {
		return p.out.reject(p.line, err)
	}
	if cell := p.timeCell(cells); cell != p.lastTime.cell || cell == "" {
		t, err := p.times.parse(cell)
		if err != nil {
			return p.rowWithoutTime(cells, err)
		}
		p.lastTime.cell, p.lastTime.t = cell, t
	}
	t := p.lastTime.t
	if t.earlier == t.later {
		if len(p.repeated.samples) > 0 {
			if err := p.repeated.release(p.out, &p.lastTime.t.earlier); err != nil {
				return err
			}
		}
		p.repeated.previous, p.repeated.hasPrevious = t.earlier, true
	}
	group := p.series.group(cells)
	for i := range p.series.values {
		if err := p.readCell(group, cells, i, t); err != nil {
			return err
		}
	}
	return nil
}

// checkWidth accepts short rows, because Excel omits empty cells at the end of some. written is the
// number of cells before trimming.
func (p *csvParser) checkWidth(written int, cells []string) error {
	if len(cells) > len(p.columns) {
		return fmt.Errorf("the row has %d cells, but the header has %d: name every column, and put quotes around cells that contain %q", len(cells), len(p.columns), p.delimiter)
	}
	if written < len(p.columns) && p.in.endsMidLine(p.records.InputOffset()) {
		return fmt.Errorf("the last row has only %d of %d cells: the file may be truncated", written, len(p.columns))
	}
	for _, c := range p.empty {
		if cellAt(cells, c.index) != "" {
			return c.noNameError()
		}
	}
	return nil
}

// rowWithoutTime skips a repeated header and a row of units, and rejects any other row.
func (p *csvParser) rowWithoutTime(cells []string, reason error) error {
	isText := !slices.ContainsFunc(cells, isNumber) && !isAmbiguous(reason)
	switch cells[0] = strings.TrimPrefix(cells[0], "\ufeff"); { // Concatenated files can each have a byte-order mark.
	case slices.Equal(cells, p.header.cells):
		return nil
	case isText && p.lastTime.cell == "" && p.textRows < 2 && !strings.ContainsAny(p.timeCell(cells), "0123456789"):
		p.textRows++
		return nil
	case isText && len(cells) > 1 && slices.ContainsFunc(cells, func(s string) bool { return s != "" && s == p.header.cells[p.time.index] }):
		return fmt.Errorf("line %d: a table with different columns starts here: import each table from its own file", p.line)
	}
	return p.out.reject(p.line, reason)
}

// readCell adds the sample in value column i.
func (p *csvParser) readCell(group *rowGroup, cells []string, i int, t instant) error {
	c := p.series.values[i]
	cell := cellAt(cells, c.index)
	if cell == "" {
		return nil
	}
	cell, unit := p.values.cutUnit(c, cell)
	x, ok, err := p.values.parse(cell)
	if errors.Is(err, errNotNumber) && c.detected && !strings.EqualFold(c.name, "value") {
		err = fmt.Errorf("%w; if the column holds labels, specify it in --label-columns", err)
	}
	if ok && c.detected && isLongNumber(cell) && !strings.EqualFold(c.name, "value") {
		err = needsFlag(c.as("label-columns"), "%.60q has more digits than a float can store: specify --label-columns %s if it is an identifier, "+
			"--ignore-columns %[2]s, or --value-columns %[2]s to store it rounded", cell, c)
	} else if ok && c.units != nil && (unit != "" || x.v != 0 && !math.IsNaN(x.v)) {
		err = c.checkUnit(unit, p.series.metricColumn, cells)
	}
	if err != nil {
		return p.out.reject(p.line, fmt.Errorf("column %s: %w", c, err))
	}
	if !ok {
		p.missing++
		return nil
	}
	key, err := p.series.key(group, cells, i)
	if err != nil {
		return p.out.reject(p.line, err)
	}
	p.samples++
	if t.earlier != t.later {
		return p.repeated.hold(p.line, p.lastTime.cell, key, t, x)
	}
	p.numbering.add(group, i, t.earlier, x)
	return p.out.add(key, t.earlier, x)
}

func (p *csvParser) describe() []Property {
	list := []Property{{"Format", "CSV"}, {"Delimiter", strconv.QuoteRune(p.delimiter)}, {"Header", fmt.Sprint("line ", p.header.line)}}
	numbers := decimalName(p.values.decimal)
	if p.values.decimal == 0 && !p.values.preferPoint {
		numbers = "no decimal separator in the first MiB"
	}
	list = append(list, Property{"Numbers", numbers})
	for _, c := range p.columns {
		text := string(c.role)
		if c.role == roleTime {
			text += " (" + p.times.describe() + ")"
		} else if units := slices.Compact(slices.Sorted(maps.Values(c.units))); len(units) > 0 {
			text += fmt.Sprintf(" (unit %.100s)", strings.Join(units, ", "))
		}
		list = append(list, Property{fmt.Sprint("Column ", c.index+1), fmt.Sprintf("%.100q: %s", c.name, text)})
	}
	return list
}

func (p *csvParser) notes() []string {
	return slices.Concat(p.roleNotes, counted(p.above, "row", "skipped %s above the header"),
		counted(p.textRows, "row", "skipped %s of text, such as units, between the header and the data"),
		counted(p.missing, "cell", "skipped %s with a missing value, such as N/A"))
}

// recordLimiter bounds the memory of a csv.Reader, which reads a record of any length.
type recordLimiter struct {
	r           io.Reader
	recordStart int64 // offset of the current record
	offset      int64
	lastByte    byte
	err         error
}

// Read implements io.Reader.
func (l *recordLimiter) Read(p []byte) (n int, _ error) {
	if l.err == nil && l.offset-l.recordStart > maxRecordBytes {
		l.err = errLongRecord
	}
	if l.err == nil {
		if n, l.err = l.r.Read(p); n > 0 {
			l.offset, l.lastByte = l.offset+int64(n), p[n-1]
		}
	}
	return n, l.err
}

// endsMidLine reports whether the input ends at offset, without a line break.
func (l *recordLimiter) endsMidLine(offset int64) bool {
	return offset == l.offset && l.lastByte != '\n'
}
