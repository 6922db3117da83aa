package ingest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
)

// Format is how a text holds samples.
type Format string

// The formats of texts.
const (
	JSONLines   Format = "jsonl"
	OpenMetrics Format = "openmetrics"
	Prometheus  Format = "prometheus"
)

// jsonBegins is how a line of JSON begins; OpenMetrics' may begin with a brace too.
var jsonBegins = regexp.MustCompile(`^\s*\{\s*"[^"]*"\s*:`)

// jsonFirstTime matches the first timestamp after the key of its list.
var jsonFirstTime = regexp.MustCompile(`^\s*:\s*\[\s*([1-9][0-9]*)\s*[,\]]?`)

// jsonList is how a list of what should be lines begins.
var jsonList = regexp.MustCompile(`^\s*\[\s*\{`)

// csvHeader matches a first line that looks like the column names of a CSV file.
var csvHeader = regexp.MustCompile(`^[^\n{=#]*[,;\t] *"?\pL[^\n{=]*(\n|$)`)

const csvAdvice = "to import CSV, run `strandline import FILE`"

// ErrSeconds: JSON lines have milliseconds, and a text seems to have seconds.
var ErrSeconds = errors.New("timestamps look like seconds, but JSON lines use milliseconds; if they really are in 1970, specify the format jsonl")

// Guess tells the format of a text from its beginning: up to a MiB is of use. Where a text has
// times, these tell: OpenMetrics has seconds, Prometheus' format milliseconds. It fails with
// ErrSeconds, and for other JSON that is not what JSON lines should be.
func Guess(begins []byte) (Format, error) {
	text := bytes.TrimSpace(begins)
	if jsonList.Match(text) {
		return JSONLines, errors.New("the input is a JSON array, but JSON lines require one series per line: convert it, for example with jq -c '.[]'")
	}
	if !jsonBegins.Match(text) {
		return guessExposition(view(begins)), nil
	}

	// These are the lengths of the times from 2001 to 2286.
	const secondsDigits, microsecondsDigits = 10, 16
	switch digits, isComplete := firstJSONTime(text); {
	case digits == secondsDigits && isComplete:
		return JSONLines, ErrSeconds
	case digits >= microsecondsDigits:
		return JSONLines, errors.New("timestamps look like microseconds or nanoseconds, but JSON lines use milliseconds: convert them")
	}
	return JSONLines, nil
}

// firstJSONTime returns the number of digits of the first timestamp in the first line, and whether its list continues or ends
// after them.
func firstJSONTime(text []byte) (digits int, isComplete bool) {
	const maxMatch = 128 // Regular expressions are slow on long texts.

	// A label can have the same name or value as the key.
	line, _, _ := bytes.Cut(text, []byte("\n"))
	for after := range bytes.SplitSeq(line, []byte(`"timestamps"`)) {
		match := jsonFirstTime.FindSubmatch(after[:min(len(after), maxMatch)])
		if match != nil {
			last := match[0][len(match[0])-1]
			return len(match[1]), last == ',' || last == ']'
		}
	}
	return 0, false
}

func guessExposition(begins string) Format {
	var scanner expositionScanner
	for line := range strings.Lines(begins) {
		line = strings.TrimSpace(line)
		if line == openMetricsEnd || strings.HasPrefix(line, "# UNIT ") {
			return OpenMetrics
		}
		if line == "" || hasOnlyValue(line) {
			continue
		}

		if scanner.scan(line) != nil {
			// It has an exemplar or a fraction of a second, is invalid in both formats, or is cut off where begins ends.
			scanner.open = true
			if scanner.scan(line) == nil {
				return OpenMetrics
			}
			return Prometheus
		}

		if scanner.kind == sampleLine && scanner.sample.hasTime {
			if scanner.sample.t < farthest/1000 {
				return OpenMetrics
			}
			return Prometheus
		}
	}
	return Prometheus
}

// hasOnlyValue reports whether a line has nothing but one word after its labels. Such a sample is the same in both formats, so
// most texts need not be parsed twice.
func hasOnlyValue(line string) bool {
	i := len(line) - 1
	for i > 0 && line[i] > ' ' {
		i--
	}
	return i > 0 && line[i-1] == '}' && strings.IndexByte(line, '#') < 0
}

// Parse reads text of any format and passes the samples to emit in batches. A batch is valid until emit returns, and an
// error of emit ends the parsing. See ParseJSONLines and parseExposition.
func Parse(f Format, r io.Reader, defaultTS int64, emit func(*model.Batch) error) error {
	return parse(f, r, defaultTS, newTextBatch(emit))
}

func parse(f Format, r io.Reader, defaultTS int64, out *textBatch) error {
	switch f {
	case JSONLines:
		return parseJSONLines(r, maxLine, out)
	case OpenMetrics, Prometheus:
		return parseExposition(r, f == OpenMetrics, defaultTS, out)
	}
	return fmt.Errorf("%w: unknown format: expected influx, jsonl, openmetrics or prometheus, got %.100q; %s", ErrMalformed, f, csvAdvice)
}
