package ingest

import (
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/strandline-db/strandline/server/internal/decimal"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/shard/model"
)

// lineForm is the remedy for JSON of another form.
const lineForm = `expected one object per line, such as {"metric":{"__name__":"up","job":"a"},"values":[1],"timestamps":[1700000000000]}, with timestamps in integer milliseconds`

// jsonScanner decodes JSON lines. It accepts what encoding/json accepts for a jsonLine, with which the tests compare it, and NaN
// and the infinities as values. It leaves the nested objects and the base64 of the rare fields to decodeJSON.
type jsonScanner struct {
	cursor
	line jsonLine // without Metric, which the labels of the cursor replace

	hasTimestamps bool
	nullTimestamp bool
	unknownField  error
}

// scan decodes a line that is not empty.
func (s *jsonScanner) scan(text string) error {
	if !utf8.ValidString(text) {
		return textfile.ErrEncoding
	}

	s.start(text)
	s.line = jsonLine{Values: s.line.Values[:0], Timestamps: s.line.Timestamps[:0], Starts: s.line.Starts[:0]}
	s.hasTimestamps = false
	s.nullTimestamp = false
	s.unknownField = nil

	err := s.fields()
	s.skipSpace()
	switch {
	case err != nil:
	case !s.atEnd():
		err = s.syntaxError()
	case !s.hasTimestamps && s.line.Histograms == nil && s.line.Exemplars == nil:
		err = errors.New("timestamps are missing")
	case s.nullTimestamp:
		err = errors.New("a timestamp is null")
	default:
		err = s.unknownField // If it has labels, ignoring it would merge series.
	}

	if err != nil {
		return fmt.Errorf("%w: %s", err, lineForm)
	}
	return nil
}

func (s *jsonScanner) fields() error {
	more, err := s.open('{', '}', "place of a series object")
	for ; more; more, err = s.advance('}') {
		name, err := s.key()
		if err != nil {
			return err
		}
		if err := s.field(name); err != nil {
			return err
		}
	}
	return err
}

// field decodes the value of a field of the line. As in encoding/json, the case of its name does not matter.
func (s *jsonScanner) field(name string) (err error) {
	l := &s.line
	switch name {
	case "metric":
		return s.metric()
	case "values":
		l.Values, err = s.values(l.Values[:0])
	case "timestamps":
		s.hasTimestamps = s.peek() != 'n'
		l.Timestamps, s.nullTimestamp, err = s.integers(l.Timestamps[:0], name)
	case "start_timestamps":
		l.Starts, _, err = s.integers(l.Starts[:0], name)
	case "temporality":
		return s.optionalString(&l.Temporality, name)
	case "sample_temporality":
		return s.optionalString(&l.SampleTemporality, name)
	case "histograms":
		l.Histograms, err = decodeField(s, name, l.Histograms)
	case "exemplars":
		l.Exemplars, err = decodeField(s, name, l.Exemplars)
	case "downsampled":
		l.Downsampled, err = decodeField(s, name, l.Downsampled)
	default:
		if lower := strings.ToLower(name); lower != name {
			return s.field(lower)
		}
		if s.unknownField == nil {
			s.unknownField = fmt.Errorf("unknown field %.100q", name)
		}
		s.skipValue()
	}
	return err
}

// metric decodes the labels.
func (s *jsonScanner) metric() error {
	if s.peek() == 'n' { // null removes the labels of an earlier field with this name.
		s.labels = s.labels[:0]
	}

	more, err := s.open('{', '}', "metric")
	for ; more; more, err = s.advance('}') {
		name, err := s.key()
		if err != nil {
			return err
		}

		var value string
		if s.peek() == '"' {
			value, err = s.string()
		} else if !s.skipNull() {
			err = s.typeError("metric." + name)
		}
		if err != nil {
			return err
		}
		s.addLabel(name, value)
	}
	return err
}

// decodeField decodes the next value with decodeJSON, starting from the previous value of its field.
func decodeField[T any](s *jsonScanner, name string, value T) (T, error) {
	offset := s.at
	text := model.KeyBytes(s.skipValue())

	err := decodeJSON(text, &value)
	if isSyntaxError(err) {
		value = *new(T)
		err = decodeJSON(quoteNumbers(text), &value)
	}
	if err != nil {
		err = explainDecodeError(err, name, offset)
	}
	return value, err
}

// skipValue consumes the next value without validating it, up to the comma or the brace that follows it.
func (s *jsonScanner) skipValue() string {
	end := s.at
	for depth := 0; end < len(s.text); end++ {
		switch s.text[end] {
		case '"':
			end, _ = endOfString(s.text, end)
		case '{', '[':
			depth++
		case '}', ']':
			if depth == 0 {
				return s.take(end)
			}
			depth--
		case ',':
			if depth == 0 {
				return s.take(end)
			}
		}
	}
	return s.take(len(s.text))
}

func (s *jsonScanner) skipSpace() {
	for c := s.peek(); c <= ' ' && isJSONSpace(c); c = s.peek() {
		s.at++
	}
}

func isJSONSpace(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }

func (s *jsonScanner) skipNull() bool {
	isNull := strings.HasPrefix(s.rest(), "null")
	if isNull {
		s.at += len("null")
	}
	return isNull
}

// syntaxError returns the error for the current position.
func (s *jsonScanner) syntaxError() error {
	if s.atEnd() {
		return fmt.Errorf("%w at byte %d", io.ErrUnexpectedEOF, len(s.text))
	}

	r, _ := utf8.DecodeRuneInString(s.rest())
	return fmt.Errorf("invalid character %q at byte %d", r, s.at)
}

// typeError returns the error for a next value that is not allowed at a path.
func (s *jsonScanner) typeError(path string) error {
	kind := jsontext.Value(s.text[s.at:min(s.at+1, len(s.text))]).Kind()
	if kind == jsontext.KindInvalid || kind == jsontext.KindNull || kind == jsontext.KindEndArray || kind == jsontext.KindEndObject {
		return s.syntaxError()
	}
	return errUnexpected(kindName(kind), path)
}

// open consumes the start of an object or a list, and reports whether it has an element. It also accepts null.
func (s *jsonScanner) open(opening, closing byte, path string) (hasElement bool, _ error) {
	if !s.skip(opening) {
		if s.skipNull() {
			return false, nil
		}
		return false, s.typeError(path)
	}

	s.skipSpace()
	return !s.skip(closing), nil
}

// advance consumes the comma or the end that follows an element, and reports whether there is another element.
func (s *jsonScanner) advance(closing byte) (hasElement bool, _ error) {
	s.skipSpace()
	if s.skip(',') {
		s.skipSpace()
		return true, nil
	}
	if s.skip(closing) {
		return false, nil
	}
	return false, s.syntaxError()
}

// key consumes the name of a member of an object, and moves to its value.
func (s *jsonScanner) key() (string, error) {
	if s.peek() != '"' {
		return "", s.syntaxError()
	}
	name, err := s.string()
	if err != nil {
		return "", err
	}

	s.skipSpace()
	if !s.skip(':') {
		return "", s.syntaxError()
	}
	s.skipSpace()
	return name, nil
}

// string consumes a string whose opening quote is next.
func (s *jsonScanner) string() (string, error) {
	text, start := s.text, s.at
	end, isLiteral := endOfString(text, start)
	if !isLiteral {
		return s.escapedString(end)
	}

	s.at = end + 1
	return text[start+1 : end], nil
}

// escapedString is like string, given the result of endOfString.
func (s *jsonScanner) escapedString(end int) (string, error) {
	start := s.at
	s.at = end
	if !s.skip('"') {
		return "", s.syntaxError()
	}

	from := len(s.rewritten)
	quoted := s.text[start:s.at]
	var err error
	s.rewritten, err = jsontext.AppendUnquote(s.rewritten, quoted)
	if err == nil {
		return view(s.rewritten[from:]), nil
	}

	// Unlike AppendUnquote, decodeJSON accepts half a surrogate pair.
	var replaced string
	if err := decodeJSON(model.KeyBytes(quoted), &replaced); err != nil {
		return "", explainDecodeError(err, "", start)
	}
	return replaced, nil
}

// optionalString consumes a string or null, which leaves dst unchanged.
func (s *jsonScanner) optionalString(dst *string, path string) (err error) {
	if s.peek() == '"' {
		*dst, err = s.string()
		return err
	}
	if s.skipNull() {
		return nil
	}
	return s.typeError(path)
}

// listCapacity returns the number of elements of the list of numbers that starts at the cursor.
func (s *jsonScanner) listCapacity() int {
	list, _, _ := strings.Cut(s.rest(), "]")
	return strings.Count(list, ",") + 1
}

// hasLeadingZero reports whether a number starts with a zero that JSON does not allow.
func hasLeadingZero(number string) bool {
	number = strings.TrimPrefix(number, "-")
	return len(number) > 1 && number[0] == '0' && isDigit(number[1])
}

// integers appends the elements of a list, with 0 for null.
func (s *jsonScanner) integers(dst []int64, path string) (_ []int64, hasNull bool, _ error) {
	more, err := s.open('[', ']', path)
	for ; more; more, err = s.advance(']') {
		if len(dst) == cap(dst) { // append would allocate more than lineMemory allows.
			dst = slices.Grow(dst, s.listCapacity())
		}

		rest := s.rest()
		n, size, ok := decimal.LeadingInt(rest)
		hasFraction := size < len(rest) && (rest[size] == '.' || rest[size]|0x20 == 'e')
		switch {
		case ok && !hasFraction && !hasLeadingZero(rest):
			s.at += size
		case size > 0:
			_, size, _ = decimal.LeadingFloat(rest)
			return dst, false, errUnexpected("number "+rest[:size], path+"."+strconv.Itoa(len(dst)))
		case s.skipNull():
			hasNull = true
		default:
			return dst, false, s.typeError(path + "." + strconv.Itoa(len(dst)))
		}
		dst = append(dst, n)
	}
	return dst, hasNull, err
}

// values appends the elements of a list of values.
func (s *jsonScanner) values(dst []float64) ([]float64, error) {
	more, err := s.open('[', ']', "values")
	for ; more; more, err = s.advance(']') {
		if len(dst) == cap(dst) { // append would allocate more than lineMemory allows.
			dst = slices.Grow(dst, s.listCapacity())
		}

		v, err := s.value()
		if err != nil {
			return dst, err
		}
		dst = append(dst, v)
	}
	return dst, err
}

// value consumes a number, a string that parseValue accepts, or one of the words null and nonFiniteWords.
func (s *jsonScanner) value() (float64, error) {
	rest := s.rest()
	if v, size, ok := decimal.LeadingFloat(rest); ok && !hasLeadingZero(rest) {
		s.at += size
		return v, nil
	}

	start := s.at
	word := strings.TrimRight(s.skipValue(), " \t\r")
	if len(word) >= 2 && word[0] == '"' && word[len(word)-1] == '"' {
		word = word[1 : len(word)-1]
	} else if word == "" {
		s.at = start
		return 0, s.syntaxError()
	} else if word != "null" && !slices.Contains(nonFiniteWords[:], word) {
		return 0, errNotNumber(word)
	}

	bits, err := parseValue(word)
	return math.Float64frombits(bits), err
}
