package ingest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	commonmodel "github.com/prometheus/common/model"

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
// milliseconds. It reads one line at a time, so its memory does not depend on the length of the input. Samples
// without a timestamp get defaultTS (milliseconds). The _created line of a counter, histogram or summary becomes the
// start timestamp of its samples. Empty lines are skipped.
//
// Invalid text fails with ErrMalformed and its line number, after the earlier batches have been emitted. So does
// OpenMetrics with timestamps in milliseconds, or without the closing "# EOF", which indicates truncation. Series
// without a metric name or with invalid labels are skipped, and reported at the end in a *BadLines.
func parseExposition(r io.Reader, open bool, defaultTS int64, out *textBatch) error {
	p := exposition{defaultTS: defaultTS, in: out.lineReader(r), out: out, families: map[string]*model.Metadata{}}
	p.scanner.open = open

	ended := false
	for p.in.scan() {
		if err := p.in.endRecord(); err != nil {
			return err
		}

		switch line := trimLineEnd(p.in.line); {
		case line == "":
		case ended:
			return fmt.Errorf("%w: line %d: text after %q", ErrMalformed, p.in.number, openMetricsEnd)
		case open && line == openMetricsEnd:
			ended = true
		default:
			if err := p.addLine(line); err != nil {
				return err
			}
		}
	}
	if err := p.in.err(); err != nil {
		return err
	}

	if open && !ended {
		return fmt.Errorf("%w: %q is missing after line %d: the input is truncated or in the Prometheus text format; "+
			"if it is complete and its timestamps are in seconds, add that line", ErrMalformed, openMetricsEnd, p.in.number)
	}
	if err := p.point.end(out); err != nil {
		return err
	}
	return out.finish()
}

func trimLineEnd(line string) string {
	for line != "" && (isBlank(line[len(line)-1]) || line[len(line)-1] == '\r') {
		line = line[:len(line)-1]
	}
	return line
}

// exposition converts the lines of one text to samples and metadata.
type exposition struct {
	defaultTS int64
	in        *recordReader
	out       *textBatch
	scanner   expositionScanner
	families  map[string]*model.Metadata
	family    starttime.Family // of the last TYPE line of OpenMetrics
	point     metricPoint
	hashed    []byte // scratch memory
}

// addLine processes a line that is not empty.
func (p *exposition) addLine(line string) error {
	number := p.in.number
	invalid := p.scanner.scan(line)
	if invalid != nil && !utf8.ValidString(line) && !errors.Is(invalid, errNULByte) {
		invalid = textfile.ErrEncoding
	}

	// Only the Prometheus text format allows line breaks in a label value.
	if errors.Is(invalid, errUnclosedQuote) && !p.scanner.open && p.scanner.kind == sampleLine {
		joined, err := p.joinLines(line)
		if err != nil {
			return err
		}
		if p.scanner.scan(joined) == nil {
			invalid = nil
		}
	}

	if invalid == nil && p.scanner.kind == sampleLine {
		invalid = p.checkTime()
	}
	if invalid != nil {
		return fmt.Errorf("line %d: %w: %w", number, ErrMalformed, invalid)
	}

	switch p.scanner.kind {
	case commentLine:
		return nil
	case sampleLine:
		return p.addSample()
	}
	return p.describe()
}

// joinLines continues a line that ends within quotes until one that does not, or until it is too long to be stored.
func (p *exposition) joinLines(line string) (string, error) {
	joined := []byte(line)
	for quoted := true; quoted && len(joined) < model.MaxLabels && p.in.scan(); {
		line = trimLineEnd(p.in.line)
		joined = append(joined, '\n')
		joined = append(joined, line...)
		quoted = endsInQuotes(line)
	}
	return view(joined), cmp.Or(p.in.err(), p.in.endRecord())
}

// endsInQuotes reports whether a line that starts within quotes also ends within quotes.
func endsInQuotes(line string) bool {
	quoted := true
	for i := 0; i < len(line); i++ {
		switch line[i] {
		case '\\':
			i++
		case '"':
			quoted = !quoted
		}
	}
	return quoted
}

// checkTime rejects a timestamp that must be in another unit.
func (p *exposition) checkTime() error {
	switch s := &p.scanner.sample; {
	case !s.hasTime || s.t < farthest && s.t > -farthest:
		return nil
	case p.scanner.open:
		return fmt.Errorf("timestamp %d is in the year %d: OpenMetrics uses seconds; for milliseconds, use the Prometheus text format", s.t/1000, yearOf(s.t))
	default:
		return fmt.Errorf("timestamp %d is in the year %d: the Prometheus text format uses milliseconds", s.t, yearOf(s.t))
	}
}

func yearOf(ms int64) int { return time.UnixMilli(ms).UTC().Year() }

// addSample processes the current line, which is a sample or declares a start.
func (p *exposition) addSample() error {
	s := &p.scanner.sample
	if !s.hasTime {
		s.t = p.defaultTS
	}
	if s.exemplar != nil && !s.exemplarHasTime {
		s.exemplar.T = s.t
	}

	ls := p.scanner.labels
	role := p.family.Role(model.KeyBytes(p.scanner.text))
	if role == starttime.Unrelated {
		if err := p.point.end(p.out); err != nil {
			return err
		}
		p.out.keys.build(&p.out.key, ls)
		return s.addTo(p.out, 0)
	}

	var metric uint64
	metric, p.hashed = p.out.keys.hashWithout(p.hashed, ls, p.scanner.boundLabel)
	if p.point.Add(metric, s.t, s.hasTime) {
		if err := p.point.release(p.out); err != nil {
			return err
		}
		p.point.start = 0
	}

	if role == starttime.Created {
		p.point.start = starttime.FromSeconds(s.v)
	} else if p.point.hold(&p.out.keys, ls, s) {
		return nil
	}
	return p.point.release(p.out)
}

// describe adds the current line to the metadata of its family, and adds that to the batch.
func (p *exposition) describe() error {
	if err := p.point.end(p.out); err != nil {
		return err
	}

	name, text := p.scanner.family, p.scanner.description
	m := p.families[name]
	kept := len(text) // The families stay in memory until the end of the text.
	if m == nil {
		kept += costMetadata + len(name)
	}
	if err := p.out.budget.reserve(int64(kept)); err != nil {
		return err
	}
	if m == nil {
		m = &model.Metadata{Metric: strings.Clone(name), Type: metadataType(0)}
		p.families[m.Metric] = m
	}

	switch p.scanner.kind {
	case typeLine:
		m.Type = strings.Clone(text)
		if p.scanner.open {
			p.family = starttime.NewFamily(m.Metric, commonmodel.MetricType(m.Type))
		}
	case helpLine:
		m.Help = strings.Clone(text)
	default:
		m.Unit = strings.Clone(text)
	}
	return p.out.addMetadata(*m)
}
