package ingest

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/decimal"
)

// SyntaxError describes an invalid point of line protocol.
type SyntaxError struct {
	Line, Column int // from 1; the column counts bytes
	Err          error
}

// Error implements error.
func (e *SyntaxError) Error() string {
	return fmt.Sprintf("at line %d:%d: %v", e.Line, e.Column, e.Err)
}

// Unwrap returns the cause without its position.
func (e *SyntaxError) Unwrap() error { return e.Err }

// pointScanner splits the points of line protocol. It accepts the same points as InfluxData's decoder, with which the tests
// compare it. For each point, the caller calls series, then field as long as a comma follows, and then timestamp. After an error,
// it continues with nextPoint.
type pointScanner struct {
	cursor
	in *recordReader
}

// nextPoint advances to the next line that is not empty or a valid comment, and reports whether there is one.
func (s *pointScanner) nextPoint() bool {
	isControl := func(r rune) bool { return r < ' ' || r == 0x7f }
	for s.in.scan() {
		s.start(s.in.line)
		s.skipSpaces()

		// A carriage return in a comment could hide points.
		isComment := s.peek() == '#' && !strings.ContainsFunc(s.text, isControl)
		if !s.atEnd() && !isComment {
			return true
		}
	}
	return false
}

// skipSpaces reports whether there were any.
func (s *pointScanner) skipSpaces() bool {
	start := s.at
	for s.peek() == ' ' {
		s.at++
	}
	return s.at > start
}

// errorAt returns an error for a position in the current line.
func (s *pointScanner) errorAt(position int, format string, args ...any) error {
	return &SyntaxError{Line: s.in.number, Column: position + 1, Err: fmt.Errorf(format, args...)}
}

// expected returns the error for the current position.
func (s *pointScanner) expected(format string, args ...any) error {
	what := fmt.Sprintf(format, args...)
	if s.atEnd() {
		return s.errorAt(s.at, "expected %s, but the line ends", what)
	}
	return s.errorAt(s.at, "expected %s, got %.50q", what, s.rest())
}

// series returns the tags, followed by the measurement as the metric name. They are valid until the first field is scanned.
func (s *pointScanner) series() ([]labels.Label, error) {
	if s.peek() == '#' {
		return nil, s.errorAt(s.at, "the comment contains a control character")
	}
	measurement, err := s.name(true)
	if err != nil {
		return nil, err
	}
	if measurement == "" {
		return nil, s.expected("a measurement")
	}

	for s.skip(',') {
		key, err := s.key("tag")
		if err != nil {
			return nil, err
		}
		value, err := s.name(false)
		if err != nil {
			return nil, err
		}
		if value == "" {
			return nil, s.expected("a value for tag key %.100q", key)
		}
		s.addLabel(key, value)
	}

	if !s.skipSpaces() {
		return nil, s.expected("a comma and a tag, or a space and a field")
	}
	s.addLabel(metricName, measurement)
	return s.labels, nil
}

// key consumes the key of a tag or a field, and the equals sign after it.
func (s *pointScanner) key(kind string) (string, error) {
	key, err := s.name(false)
	switch {
	case err != nil:
		return "", err
	case key == "":
		return "", s.expected("a %s key", kind)
	case !s.skip('='):
		return "", s.expected("= after %s key %.100q", kind, key)
	}
	return key, nil
}

// endOfName returns the position of the first byte from text[i] on that is a separator, a backslash, a control character or not
// ASCII. It is the length of the text if there is none.
func endOfName(text string, i int) int {
	for ; ; i += 8 {
		w := wordAt(text, i)
		aboveTilde := w | (w + eachByte)
		if mask := (equalTo(w, ',') | equalTo(w, '=') | equalTo(w, '\\') | below(w, ' '+1) | aboveTilde) & highBits; mask != 0 {
			return i + firstIn(mask)
		}
	}
}

// name consumes a measurement, a key or a tag value, which can be empty, and resolves its escape sequences. An equals sign is an
// ordinary character only in a measurement.
func (s *pointScanner) name(isMeasurement bool) (string, error) {
	isSeparator := func(c byte) bool { return c == ',' || c == ' ' || c == '=' && !isMeasurement }

	text, start := s.text, s.at
	from := len(s.rewritten)
	isASCII := true
	end := endOfName(text, start)
	for ; end < len(text); end = endOfName(text, end+1) {
		c := text[end]
		if isSeparator(c) || c < ' ' || c == 0x7f {
			break
		}

		if c == '\\' && end+1 < len(text) && isSeparator(text[end+1]) {
			s.rewritten = append(s.rewritten, s.take(end)...)
			s.rewritten = append(s.rewritten, text[end+1])
			s.at += 2
			end++
		}
		isASCII = isASCII && c < utf8.RuneSelf
	}

	hasEscapes := s.at > start
	name := s.take(end)
	if hasEscapes {
		s.rewritten = append(s.rewritten, name...)
		name = view(s.rewritten[from:])
	}
	if !isASCII && !utf8.ValidString(name) {
		return "", s.errorAt(start, "%.100q is not valid UTF-8", name)
	}
	return name, nil
}

// field consumes a field. Booleans have the values 1 and 0. The name is valid until the next call.
func (s *pointScanner) field() (name string, value float64, isString bool, err error) {
	if name, err = s.key("field"); err != nil {
		return "", 0, false, err
	}
	if s.peek() == '"' {
		name, err = s.skipString(name)
		return name, 0, true, err
	}

	text, start, end := s.text, s.at, s.at
	for end < len(text) && text[end] != ',' && text[end] != ' ' {
		end++
	}
	word := s.take(end)

	value, ok := fieldValue(word)
	if !ok {
		return "", 0, false, s.errorAt(start, "field value %.100q of key %.100q is not a number in range, a Boolean or a string in quotes", word, name)
	}
	return name, value, false, nil
}

// fieldValue parses a value that is not a string.
func fieldValue(word string) (v float64, ok bool) {
	if word == "" {
		return 0, false
	}
	if first := word[0]; !isDigit(first) && first != '-' && first != '.' {
		switch word {
		case "t", "T", "true", "True", "TRUE":
			return 1, true
		case "f", "F", "false", "False", "FALSE":
			return 0, true
		}
		return 0, false
	}

	switch last := len(word) - 1; word[last] {
	case 'i':
		n, size, ok := decimal.LeadingInt(word)
		return float64(n), ok && size == last
	case 'u':
		n, err := strconv.ParseUint(word[:last], 10, 64)
		return float64(n), err == nil
	}
	v, err := decimal.ParseFloat(word)
	return v, err == nil && !math.IsInf(v, 0)
}

// skipString consumes the value of a string field, which can continue in later lines. It returns the name of the field,
// in memory that is still valid.
func (s *pointScanner) skipString(name string) (string, error) {
	line, column := s.in.number, s.at+1
	invalid := func(cause string) error {
		return &SyntaxError{Line: line, Column: column, Err: fmt.Errorf("the string of field key %.100q %s", name, cause)}
	}

	s.at++
	isUTF8 := true
	for {
		end, _ := endOfString(s.text, s.at-1) // In a later line, the string starts before the first byte.
		isUTF8 = utf8.ValidString(s.take(end)) && isUTF8
		if s.skip('"') {
			break
		}

		if s.in.number == line {
			name = strings.Clone(name)
		}
		if !s.in.scan() {
			return "", invalid("has no closing quote")
		}
		s.start(s.in.line)
	}

	if !isUTF8 {
		return "", invalid("is not valid UTF-8")
	}
	if !s.atEnd() && s.peek() != ',' && s.peek() != ' ' {
		return "", s.expected("a comma or a space after a string")
	}
	return name, nil
}

// timestamp consumes the rest of a point after its fields.
func (s *pointScanner) timestamp() (n int64, found bool, _ error) {
	s.skipSpaces()
	if s.atEnd() {
		return 0, false, nil
	}

	n, size, ok := decimal.LeadingInt(s.rest())
	end := s.at + size
	if !ok || end < len(s.text) && s.text[end] != ' ' {
		return 0, false, s.errorAt(s.at, "invalid timestamp %.50q: expected a 64-bit integer", s.rest())
	}

	s.at = end
	s.skipSpaces()
	if !s.atEnd() {
		return 0, false, s.expected("the end of the line after the timestamp")
	}
	return n, true, nil
}
