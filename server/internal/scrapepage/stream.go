package scrapepage

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"unique"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/textparse"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/starttime"
)

const (
	// windowBytes is the size of the buffer through which a response passes.
	windowBytes = 64 << 10
	// Relabeling is quadratic in the number of labels. Lines with more than freeLabels are streamed until the sum of their
	// squares reaches freeLabelWork plus labelWorkPerByte per byte of the response. After that, ingest.CheckScraped decides.
	freeLabels       = 32
	freeLabelWork    = 1 << 20
	labelWorkPerByte = 4
	// A parser for one line is expensive. Besides those for new lines, a response gets freeParsers, and one per bytesPerParser.
	freeParsers    = 1024
	bytesPerParser = 32
)

// stream processes a text response line by line. window has its first bytes.
func (s *scan) stream(window []byte) error {
	for {
		if err := s.body.failure(); err != nil {
			return err
		}
		rest, stuck, err := s.streamLines(window)
		if err != nil {
			return err
		}
		if stuck || s.body.err != nil || len(rest) == cap(window) {
			return s.parseRest(rest)
		}
		window = s.body.fill(append(window[:0], rest...))
	}
}

// streamLines processes the complete lines of a text, and returns the rest. stuck reports that the first line of the rest
// cannot be parsed separately.
func (s *scan) streamLines(text []byte) (rest []byte, stuck bool, err error) {
	for {
		end := bytes.IndexByte(text, '\n')
		if end < 0 {
			return text, false, nil
		}
		// The OpenMetrics parser includes the NUL bytes that follow a comment in it, so the next byte must be known.
		if next := text[end+1:]; text[0] == '#' && s.format == formatOpenMetrics && (len(next) == 0 || next[0] == 0) {
			return text, len(next) > 0, nil
		}
		var done bool
		if isComment(text[:end]) {
			done, err = s.commentLine(text[:end])
		} else {
			done, err = s.sampleLine(text[:end])
		}
		if err == nil && !done && !isComment(text) { // a label value may continue in the next line
			lineEnd := end
			end = sampleEnd(text)
			if end < 0 {
				return text, false, nil
			}
			if end > lineEnd {
				done, err = s.sampleLine(text[:end])
			}
		}
		if err != nil || !done {
			return text, true, err
		}
		text = text[end+1:]
	}
}

// isComment reports whether a line starts with #, which can be indented.
func isComment(line []byte) bool {
	for _, c := range line {
		if c != ' ' && c != '\t' {
			return c == '#'
		}
	}
	return false
}

// sampleLine processes a line that is not a comment, without its newline.
func (s *scan) sampleLine(text []byte) (done bool, err error) {
	role := s.family.Role(text)
	position, length := s.findSeries(text, role)
	if position >= 0 {
		if p, ok := parsePoint(text[length+1:], s.format); ok {
			return true, s.addKnownLine(position, role, p, nil)
		}
	}
	return s.parseLine(text)
}

// findSeries returns the position of the known series with which a line starts, or -1, and the length of its text. A space
// follows that text. The search can guess where the labels end, because only text that was parsed before has a known ID.
func (s *scan) findSeries(text []byte, role starttime.Role) (position, length int) {
	lines := &s.page.lines
	length = lines.expectedLength()
	if length < len(text) && text[length] == ' ' && lines.isExpected(s.hasher.id(text[:length]).withRole(role)) {
		return lines.next, length
	}
	length = bytes.LastIndexByte(text, '}') + 1
	if length == 0 {
		length = bytes.IndexByte(text, ' ')
	}
	if length < 0 || length == len(text) || text[length] != ' ' {
		return -1, 0
	}
	return lines.find(s.hasher.id(text[:length]).withRole(role)), length
}

// commentLine processes a comment, without its newline.
func (s *scan) commentLine(text []byte) (done bool, err error) {
	if s.format == formatOpenMetrics && string(text) == "# EOF" {
		return false, nil // the parser checks that nothing follows
	}
	table := &s.page.comments
	id := s.hasher.id(text)
	if position := table.find(id); position >= 0 {
		s.addComment(table.lines[position].value.Value())
		if table.visit(position) {
			return true, s.growTemporary(commentBytes)
		}
		return true, nil
	}
	before := len(s.comments)
	done, err = s.parseLine(text)
	if !done || err != nil || len(s.comments) == before {
		return done, err
	}
	shared := unique.Make(s.comments[before]) // most targets of a job have the same comments
	s.comments[before] = shared.Value()
	table.add(id, 0, shared)
	return true, s.growLines(shared.Value().lineBytes())
}

// parseLine passes one line to Prometheus' parser. It returns false, and has no effect, if the line is invalid or its meaning
// can depend on the following lines.
func (s *scan) parseLine(text []byte) (done bool, err error) {
	if len(text) == 0 && s.format == formatText {
		return true, nil
	}
	if n := bytes.Count(text, []byte("=")); n > freeLabels {
		s.labelWork += n * n
	}
	if s.isExpensive() || bytes.IndexByte(text, 0) >= 0 { // a NUL byte can end the response
		return false, nil
	}
	s.parsers++
	context := s.typeContext()
	s.text = append(s.text[:0], context...)
	s.text = append(s.text, text...)
	s.text = append(s.text, '\n')
	if s.format == formatOpenMetrics {
		s.text = append(s.text, "# EOF\n"...)
	}
	entries, err := s.parse(s.textParser(context))
	if err != nil && entries == 0 {
		return false, nil
	}
	return true, err
}

// isExpensive reports whether the rest of the response must be checked before it is parsed.
func (s *scan) isExpensive() bool {
	lines, comments := &s.page.lines, &s.page.comments
	newLines := len(lines.lines) - lines.known + len(comments.lines) - comments.known
	maxLabelWork := freeLabelWork + labelWorkPerByte*s.body.size
	maxParsers := freeParsers + s.body.size/bytesPerParser
	return int64(s.labelWork) > maxLabelWork || int64(s.parsers-newLines) > maxParsers
}

// typeContext returns a line that puts a new parser into the state after the last TYPE line. The type determines whether the
// values of le and quantile are normalized.
func (s *scan) typeContext() string {
	switch s.metricType {
	case commonmodel.MetricTypeHistogram:
		return "# TYPE a histogram\n"
	case commonmodel.MetricTypeSummary:
		return "# TYPE a summary\n"
	}
	return ""
}

// textParser returns a parser for s.text that has consumed the context with which that starts.
func (s *scan) textParser(context string) textparse.Parser {
	var p textparse.Parser
	if s.format == formatOpenMetrics {
		p = textparse.NewOpenMetricsParser(s.text, s.symbols)
	} else {
		p = textparse.NewPromParser(s.text, s.symbols, false)
	}
	for range strings.Count(context, "\n") {
		_, _ = p.Next() // the context is valid
	}
	return p
}

// parseRest parses the rest of a streamed response in one piece. start has the bytes that were already read.
func (s *scan) parseRest(start []byte) error {
	if len(start) == 0 && s.format == formatText {
		return nil
	}
	context := s.typeContext() + "a 0\n" // the rest can start with a NUL byte, which must not follow a comment
	s.text = append(s.text[:0], context...)
	if err := s.readRest(start); err != nil {
		return err
	}
	_, err := s.parse(s.textParser(context))
	return err
}

// parseAll parses a text response in one piece. start has its first bytes.
func (s *scan) parseAll(start []byte, contentType string) error {
	s.text = slices.Grow(s.text[:0], s.page.textBytes+s.page.textBytes/16+windowBytes) // the reservation covers it
	if err := s.readRest(start); err != nil {
		return err
	}
	p, _ := textparse.New(s.text, contentType, s.symbols, s.page.parserOptions) // formatOf has checked the content type
	_, err := s.parse(p)
	return err
}

// readRest appends start and the rest of the body to s.text, and checks that parsing it takes limited time and memory.
func (s *scan) readRest(start []byte) error {
	s.text = append(s.text, start...)
	for charged := 0; ; {
		added := len(s.text) - charged
		if err := s.growTemporary(int64(added + added/4)); err != nil { // with the spare capacity
			return err
		}
		if s.body.err != nil {
			break
		}
		charged = len(s.text)
		s.text = slices.Grow(s.text, windowBytes)
		step := s.body.fill(s.text[charged : charged : charged+windowBytes])
		s.text = s.text[:charged+len(step)]
	}
	if err := s.body.failure(); err != nil {
		return err
	}
	converts := s.page.parserOptions.ConvertClassicHistogramsToNHCB
	estimate, err := ingest.CheckScraped(s.ctx, s.text, s.body.wireSize(), s.body.workBytes(), false, converts)
	// CheckScraped counts everything after a newline in a label value as one line.
	if errors.Is(err, ingest.ErrTooLarge) {
		if err := s.growTemporary(int64(len(s.text))); err != nil {
			return err
		}
		joined := bytes.Clone(s.text)
		joinSampleLines(joined)
		estimate, err = ingest.CheckScraped(s.ctx, joined, s.body.wireSize(), s.body.workBytes(), false, converts)
	}
	if err != nil {
		s.rejected = true
		return err
	}
	s.estimate = estimate
	return s.require(estimate)
}
