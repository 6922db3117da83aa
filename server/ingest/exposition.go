package ingest

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"
	"unicode/utf8"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"

	"github.com/strandline-db/strandline/server/internal/openmetrics"
	"github.com/strandline-db/strandline/server/internal/starttime"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/shard/model"
)

// openMetricsEnd is the last line of a complete exposition.
const openMetricsEnd = "# EOF"

// farthest is the last time, in milliseconds, that a text may have: of the year 5138. A time in
// milliseconds that is read as one in seconds lies far beyond.
const farthest = 1e14

// parseExposition reads OpenMetrics text if open is set, and otherwise Prometheus' text format, whose timestamps are in
// milliseconds. It reads whole lines in batches, so its memory does not depend on the length of the input. Samples
// without a timestamp get defaultTS (milliseconds). The _created line of a counter, histogram or summary becomes the
// start timestamp of its samples. Empty lines are skipped.
//
// Invalid text fails with ErrMalformed and its line number, after the earlier batches have been emitted. So does
// OpenMetrics with timestamps in milliseconds, or without the closing "# EOF", which indicates truncation. Series
// without a metric name or with invalid labels are skipped, and reported at the end in a *BadLines.
func parseExposition(r io.Reader, open bool, defaultTS int64, out *textBatch) error {
	p := exposition{open: open, defaultTS: defaultTS, out: out, symbols: labels.NewSymbolTable(), families: map[string]*model.Metadata{}}
	in := out.lineReader(r)
	lines := in.lines()
	var piece []byte
	ended, no, first := false, 0, 1
	for lines.Scan() && lines.Err() == nil { // else the line may be cut amid a number
		no++
		if err := in.next(); err != nil {
			return err
		}
		line := bytes.TrimRight(lines.Bytes(), " \t\r")
		if ended && len(line) > 0 {
			return fmt.Errorf("%w: line %d: text after %q", ErrMalformed, no, openMetricsEnd)
		}
		if ended = ended || open && string(line) == openMetricsEnd; ended {
			line = nil
		}
		if err := hiding(line); err != nil {
			return fmt.Errorf("line %d: %w: %w", no, ErrMalformed, err)
		}
		piece = append(append(piece, line...), '\n')
		if len(piece) >= batchBytes {
			if err := p.piece(piece, first); err != nil {
				return err
			}
			piece, first = piece[:0], no+1
		}
	}
	if err := scanError(lines.Err(), maxTextLine); err != nil {
		return err
	}
	if err := p.piece(piece, first); err != nil {
		return err
	}
	if open && !ended {
		return fmt.Errorf("%w: %q is missing after line %d: the input is truncated or in the Prometheus text format; if it is complete and its timestamps are in seconds, add that line", ErrMalformed, openMetricsEnd, no)
	}
	if err := p.point.end(out); err != nil {
		return err
	}
	return out.finish()
}

// hiding refuses a line behind which the parsers would pass over samples without a word.
func hiding(line []byte) error {
	line = bytes.TrimLeft(line, " \t")
	switch {
	case bytes.IndexByte(line[:min(2, len(line))], 0) >= 0:
		return errors.New("unexpected NUL byte: the input is corrupt, or UTF-16 without a byte-order mark; save it as UTF-8")
	case len(line) > 0 && line[0] == '#' && bytes.IndexByte(line, '\r') >= 0:
		return errors.New("a carriage return without a line feed does not end a line, so the text after it would be part of the comment")
	}
	return nil
}

func scanError(err error, limit int64) error {
	if errors.Is(err, bufio.ErrTooLong) {
		return errLongLine(limit)
	}
	return err
}

// exposition is the state between pieces of one text.
type exposition struct {
	open      bool // OpenMetrics, not Prometheus' format
	defaultTS int64
	out       *textBatch
	symbols   *labels.SymbolTable
	families  map[string]*model.Metadata
	lastType  string           // of the family that the next piece begins in
	family    starttime.Family // of the last TYPE line of OpenMetrics
	point     metricPoint
	hashed    []byte // scratch memory
}

// parser reads whole lines. OpenMetrics wants an end behind them, and no empty ones.
func (p *exposition) parser(text []byte) textparse.Parser {
	if !p.open {
		return textparse.NewPromParser(bytes.Clone(text), p.symbols, false)
	}
	full := make([]byte, 0, len(text)+len(openMetricsEnd)+1)
	for line := range bytes.Lines(text) {
		if len(line) > 1 {
			full = append(full, line...)
		}
	}
	return textparse.NewOpenMetricsParser(append(full, openMetricsEnd+"\n"...), p.symbols)
}

// resume returns a parser that goes on in the family in which the piece before has ended. Only in a
// histogram or a summary is le="1" or quantile="1" read as "1.0": without the type, one series would
// become two.
func (p *exposition) resume(text []byte) textparse.Parser {
	if p.lastType != "histogram" && p.lastType != "summary" {
		return p.parser(text)
	}
	parser := p.parser(append([]byte("# TYPE family "+p.lastType+"\n"), text...))
	_, _ = parser.Next() // that line
	return parser
}

// piece takes whole lines, of which the first has that number.
func (p *exposition) piece(text []byte, first int) error {
	parser := p.resume(text)
	for {
		entry, err := parser.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil && entry == textparse.EntrySeries {
			err = p.timely(parser)
		}
		if err != nil {
			return p.located(text, first, err)
		}
		switch entry {
		case textparse.EntrySeries:
			err = p.series(parser)
		case textparse.EntryType, textparse.EntryHelp, textparse.EntryUnit:
			err = p.describe(parser, entry)
		}
		if err != nil {
			return err
		}
	}
}

// located names the line at fault, which the parser does not: the first that can't be read alone.
func (p *exposition) located(text []byte, first int, err error) error {
	for line := range bytes.Lines(text) {
		alone := p.parser(line)
		entry, fault := alone.Next()
		if fault == nil && entry == textparse.EntrySeries {
			fault = p.timely(alone)
		}
		if fault != nil && !errors.Is(fault, io.EOF) {
			if !utf8.Valid(line) {
				fault = textfile.ErrEncoding
			}
			return fmt.Errorf("line %d: %w: %w", first, ErrMalformed, fault)
		}
		first++
	}
	return fmt.Errorf("before line %d: %w: %w", first, ErrMalformed, err)
}

// timely refuses times that nobody means.
func (p *exposition) timely(parser textparse.Parser) error {
	_, ts, _ := parser.Series()
	switch {
	case ts == nil || *ts < farthest && *ts > -farthest:
		return nil
	case p.open:
		return fmt.Errorf("timestamp %d is in the year %d: OpenMetrics uses seconds; for milliseconds, use the Prometheus text format", *ts/1000, yearOf(*ts))
	}
	return fmt.Errorf("timestamp %d is in the year %d: the Prometheus text format uses milliseconds", *ts, yearOf(*ts))
}

func yearOf(ms int64) int { return time.UnixMilli(ms).UTC().Year() }

// series processes the current line of a parser, which is a sample or declares a start.
func (p *exposition) series(parser textparse.Parser) error {
	text, ts, _ := parser.Series()
	role := p.family.Role(text)
	s := p.sample(parser)
	if role == starttime.Unrelated {
		if err := p.point.end(p.out); err != nil {
			return err
		}
		return s.addTo(p.out, 0)
	}

	var metric uint64
	metric, p.hashed = starttime.MetricHash(p.hashed, s.labels, commonmodel.MetricType(p.lastType))
	if p.point.Add(metric, s.t, ts != nil) {
		if err := p.point.release(p.out); err != nil {
			return err
		}
		p.point.start = 0
	}

	if role == starttime.Created {
		p.point.start = starttime.FromSeconds(s.v)
	} else if p.point.hold(s) {
		return nil
	}
	return p.point.release(p.out)
}

// sample returns the current line of a parser.
func (p *exposition) sample(parser textparse.Parser) textSample {
	_, ts, v := parser.Series()
	s := textSample{t: p.defaultTS, v: v}
	if ts != nil {
		s.t = *ts
	}

	var ls labels.Labels
	parser.Labels(&ls)
	s.labels = ls

	var e exemplar.Exemplar
	if parser.Exemplar(&e) { // A line has at most one.
		s.exemplar = &model.Exemplar{T: s.t, Value: e.Value, Labels: model.AppendKey(nil, openmetrics.UnescapeExemplar(e.Labels))}
		if e.HasTs {
			s.exemplar.T = e.Ts
		}
	}
	return s
}

// describe adds to what is known of a family, and passes it on as far as known.
func (p *exposition) describe(parser textparse.Parser, entry textparse.Entry) error {
	if err := p.point.end(p.out); err != nil {
		return err
	}

	var name, text []byte
	typ := ""
	switch entry {
	case textparse.EntryType:
		n, t := parser.Type()
		name, typ = n, string(t)
	case textparse.EntryHelp:
		name, text = parser.Help()
	default:
		name, text = parser.Unit()
	}
	m := p.families[string(name)]
	kept := len(text) // The families stay in memory until the end of the text.
	if m == nil {
		kept += costMetadata + len(name)
	}
	if err := p.out.budget.reserve(int64(kept)); err != nil {
		return err
	}
	if m == nil {
		m = &model.Metadata{Metric: string(name), Type: metadataType(0)}
		p.families[m.Metric] = m
	}
	switch entry {
	case textparse.EntryType:
		m.Type = typ
		p.lastType = typ
		if p.open {
			p.family = starttime.NewFamily(m.Metric, commonmodel.MetricType(typ))
		}
	case textparse.EntryHelp:
		m.Help = string(text)
	default:
		m.Unit = string(text)
	}
	return p.out.addMetadata(*m)
}
