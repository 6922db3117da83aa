package ingest

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/decimal"
	"github.com/strandline-db/strandline/server/internal/openmetrics"
	"github.com/strandline-db/strandline/shard/model"
)

var (
	errUnclosedQuote  = errors.New("a quote is not closed")
	errNULByte        = errors.New("unexpected NUL byte: the input is corrupt, or UTF-16 without a byte-order mark; save it as UTF-8")
	errCarriageReturn = errors.New("a carriage return without a line feed does not end a line, so the text after it would be part of the comment")
)

// helpUnescaper is for the Prometheus text format, which does not escape quotes in a help text.
var helpUnescaper = strings.NewReplacer(`\\`, `\`, `\n`, "\n")

type lineKind int

const (
	commentLine lineKind = iota
	helpLine
	typeLine
	unitLine
	sampleLine
)

// expositionScanner splits the lines of the Prometheus text format and of OpenMetrics. It accepts the same lines as the parsers
// of Prometheus, with which the tests compare it.
type expositionScanner struct {
	cursor
	open bool // OpenMetrics, which allows no optional spaces
	// boundLabel is le after the TYPE line of a histogram, and quantile after that of a summary. Its numbers are normalized, or
	// "1" and "1.0" would be two series.
	boundLabel string

	// The current line.
	kind                lineKind
	family, description string     // of metadata
	sample              textSample // its labels are those of the cursor
}

// scan splits a line that is not empty and does not end with a space.
func (s *expositionScanner) scan(line string) error {
	s.start(line)
	s.skipOptionalBlanks()
	if first := s.rest(); first != "" && first[0] == 0 || len(first) > 1 && first[1] == 0 {
		return errNULByte
	}

	if s.skip('#') {
		return s.scanComment()
	}
	s.kind = sampleLine
	if err := s.scanSeries(); err != nil {
		return err
	}
	return s.scanSample()
}

func isBlank(c byte) bool { return c == ' ' || c == '\t' }

// skipOptionalBlanks skips the spaces and tabs that the Prometheus text format allows between any two tokens.
func (s *expositionScanner) skipOptionalBlanks() { s.at = s.afterBlanks(s.text, s.at) }

// afterBlanks returns the position to which skipOptionalBlanks would move from text[i].
func (s *expositionScanner) afterBlanks(text string, i int) int {
	for i < len(text) && text[i] <= ' ' && isBlank(text[i]) && !s.open {
		i++
	}
	return i
}

// skipSeparator skips the spaces that must precede a word of a comment, and reports whether there are any.
func (s *expositionScanner) skipSeparator() bool {
	if s.open {
		return s.skip(' ')
	}

	start := s.at
	s.skipOptionalBlanks()
	return s.at > start
}

// expected returns the error for the current position.
func (s *expositionScanner) expected(what string) error {
	if s.atEnd() {
		return fmt.Errorf("expected %s at the end of %.300q", what, s.text)
	}
	return fmt.Errorf("expected %s, got %.50q in %.300q", what, s.rest(), s.text)
}

func (s *expositionScanner) expectedAt(position int, what string) error {
	s.at = position
	return s.expected(what)
}

// scanComment scans the rest of a line after its #.
func (s *expositionScanner) scanComment() error {
	if strings.IndexByte(s.text, '\r') >= 0 {
		return errCarriageReturn
	}

	s.kind = s.keyword()
	if s.kind == commentLine {
		if s.open {
			s.at = 0
			return s.expected("# HELP, # TYPE, # UNIT or # EOF, because OpenMetrics has no other comments")
		}
		return nil
	}

	if s.peek() == '"' {
		_, next, err := s.stringAt(s.text, s.at)
		if err != nil {
			return err
		}
		s.family = s.text[s.at+1 : next-1] // Like Prometheus, it keeps the escape sequences.
		s.at = next
	} else if s.family = s.metricName(); s.family == "" {
		return s.expected("a metric name")
	}

	// The space before an empty text has been trimmed from the line.
	if !s.atEnd() {
		if s.open && s.peek() != ' ' {
			return s.expected("a space after the metric name")
		}
		s.at++
	}
	return s.setDescription(s.rest())
}

// keyword consumes the word that starts metadata.
func (s *expositionScanner) keyword() lineKind {
	const length = len("HELP")
	if !s.skipSeparator() || len(s.rest()) < length {
		return commentLine
	}

	switch word := s.take(s.at + length); {
	case !s.skipSeparator():
	case word == "HELP":
		return helpLine
	case word == "TYPE":
		return typeLine
	case word == "UNIT" && s.open:
		return unitLine
	}
	return commentLine
}

// setDescription validates the text of a line of metadata.
func (s *expositionScanner) setDescription(text string) error {
	s.description = text
	switch s.kind {
	case typeLine:
		return s.setType(text)
	case unitLine:
		if prefix, ok := strings.CutSuffix(s.family, text); text != "" && (!ok || !strings.HasSuffix(prefix, "_")) {
			return fmt.Errorf("the unit %.100q is not a suffix of the metric %.100q", text, s.family)
		}
		return nil
	}

	switch {
	case !utf8.ValidString(text):
		return errors.New("the help text is not valid UTF-8")
	case strings.IndexByte(text, '\\') < 0:
	case s.open:
		s.description = s.unescape(text)
	default:
		s.description = helpUnescaper.Replace(text)
	}
	return nil
}

func (s *expositionScanner) setType(name string) error {
	isValid := true
	s.boundLabel = ""
	switch name {
	case "counter", "gauge":
	case "histogram":
		s.boundLabel = commonmodel.BucketLabel
	case "summary":
		s.boundLabel = commonmodel.QuantileLabel
	case "untyped":
		s.description = string(commonmodel.MetricTypeUnknown)
		isValid = !s.open
	case "gaugehistogram", "info", "stateset", "unknown":
		isValid = s.open
	default:
		isValid = false
	}

	if !isValid {
		return fmt.Errorf("invalid metric type %.100q", name)
	}
	return nil
}

// metricName consumes an unquoted metric name. It returns the empty string if there is none.
func (s *expositionScanner) metricName() string {
	return s.take(s.at + openmetrics.MetricNameSize(s.rest()))
}

// stringAt returns the contents of the string that starts at text[start], and the position after it.
func (s *expositionScanner) stringAt(text string, start int) (contents string, next int, _ error) {
	if byteAt(text, start) != '"' {
		return "", 0, s.expectedAt(start, "a label value in quotes")
	}

	end, isLiteral := endOfString(text, start)
	if end == len(text) {
		return "", 0, fmt.Errorf("%w in %.300q", errUnclosedQuote, text)
	}

	contents = text[start+1 : end]
	if !isLiteral {
		contents = s.unescape(contents)
	}
	return contents, end + 1, nil
}

func (s *expositionScanner) unescape(raw string) string {
	from := len(s.rewritten)
	s.rewritten = openmetrics.AppendUnescaped(s.rewritten, raw)
	return view(s.rewritten[from:])
}

// scanSeries scans the metric name and the labels.
func (s *expositionScanner) scanSeries() error {
	name := s.metricName()
	if name == "" && s.peek() != '{' {
		return s.expected("a metric name")
	}
	s.addLabel(metricName, name)

	s.skipOptionalBlanks()
	if !s.skip('{') {
		return nil
	}
	if err := s.scanLabels(name == ""); err != nil {
		return err
	}

	if s.boundLabel != "" {
		s.normalizeBounds()
	}
	return nil
}

// scanLabels scans the labels after an opening brace. If needsName is set, one of them must be only a quoted string, which
// becomes the value of the first label.
func (s *expositionScanner) scanLabels(needsName bool) error {
	// This loop handles most bytes of a text, so it keeps the position in a variable.
	text, i := s.text, s.at
	isUTF8 := utf8.ValidString(text[i:])
	for i = s.afterBlanks(text, i); byteAt(text, i) != '}'; i = s.afterBlanks(text, i) {
		var name, value string
		var err error
		isQuoted := byteAt(text, i) == '"'
		if isQuoted {
			name, i, err = s.stringAt(text, i)
			if err != nil {
				return err
			}
		} else {
			name = text[i : i+openmetrics.LabelNameSize(text[i:])]
			if name == "" {
				return s.expectedAt(i, "a label name")
			}
			i += len(name)
		}

		i = s.afterBlanks(text, i)
		switch next := byteAt(text, i); {
		case next == '=':
			value, i, err = s.stringAt(text, s.afterBlanks(text, i+1))
			if err != nil {
				return err
			}
			if !isUTF8 && !utf8.ValidString(value) {
				return errors.New("a label value is not valid UTF-8")
			}
			s.addLabel(name, value)
		case isQuoted && needsName && (next == ',' || next == '}'):
			s.labels[0].Value = name
			needsName = false
		default:
			return s.expectedAt(i, "= after a label name")
		}

		i = s.afterBlanks(text, i)
		if next := byteAt(text, i); next == ',' {
			i++
		} else if s.open && next != '}' {
			return s.expectedAt(i, "a comma or a closing brace")
		}
	}

	if needsName {
		return fmt.Errorf("the metric name is missing in %.300q", text)
	}
	s.at = i + 1
	return nil
}

func (s *expositionScanner) normalizeBounds() {
	for i := range s.labels {
		l := &s.labels[i]
		if l.Name != s.boundLabel {
			continue
		}

		if bound, err := decimal.ParseFloat(l.Value); err == nil {
			from := len(s.rewritten)
			s.rewritten = labels.AppendOpenMetricsFloat(s.rewritten, bound)
			l.Value = view(s.rewritten[from:])
		}
	}
}

// scanSample scans the rest of a line after the labels.
func (s *expositionScanner) scanSample() (err error) {
	x := &s.sample
	*x = textSample{}
	if x.v, err = s.value(); err != nil {
		return err
	}

	const exemplarStart = " # {"
	hasExemplar := func() bool { return s.open && strings.HasPrefix(s.rest(), exemplarStart) }
	x.hasTime = !s.atEnd() && !hasExemplar()
	if x.hasTime {
		if x.t, err = s.timestamp(); err != nil {
			return err
		}
	}

	if hasExemplar() {
		s.at += len(exemplarStart)
		if err := s.scanExemplar(); err != nil {
			return err
		}
	}
	if !s.atEnd() {
		return s.expected("the end of the line")
	}
	return nil
}

// scanExemplar scans an exemplar after its opening brace.
func (s *expositionScanner) scanExemplar() (err error) {
	seriesLabels := len(s.labels)
	if err := s.scanLabels(false); err != nil {
		return err
	}
	e := &model.Exemplar{Labels: exemplarKey(s.labels[seriesLabels:])}
	s.labels = s.labels[:seriesLabels]
	s.sample.exemplar = e

	if e.Value, err = s.value(); err != nil || s.atEnd() {
		return err
	}
	s.sample.exemplarHasTime = true
	e.T, err = s.timestamp()
	return err
}

// nextWord moves to the start of a value or a timestamp, and returns it.
func (s *expositionScanner) nextWord() string {
	if s.open && !s.skip(' ') {
		return ""
	}
	s.skipOptionalBlanks()

	rest := s.rest()
	if end := strings.IndexByte(rest, ' '); end >= 0 {
		rest = rest[:end]
	}
	if end := strings.IndexByte(rest, '\t'); end >= 0 && !s.open {
		rest = rest[:end]
	}
	return rest
}

func (s *expositionScanner) value() (float64, error) {
	word := s.nextWord()
	v, ok := openmetrics.ParseFloat(word)
	if !ok {
		return 0, s.expected("a number as the value")
	}
	s.at += len(word)
	return v, nil
}

// timestamp returns milliseconds.
func (s *expositionScanner) timestamp() (int64, error) {
	parse, what := openmetrics.ParseMilliseconds, "a timestamp in milliseconds"
	if s.open {
		parse, what = openmetrics.ParseSeconds, "a timestamp in seconds"
	}

	word := s.nextWord()
	t, ok := parse(word)
	if !ok {
		return 0, s.expected(what)
	}
	s.at += len(word)
	return t, nil
}
