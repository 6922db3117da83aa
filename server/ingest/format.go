package ingest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"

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

// jsonSeconds is a first time in a line of JSON that is one of 2001 to 2286 if it has seconds, and
// one of 1970 if it has milliseconds, as it should.
var jsonSeconds = regexp.MustCompile(`^[^\n]*"timestamps"\s*:\s*\[\s*[1-9][0-9]{9}\s*[,\]]`)

// jsonFiner is a first time that is one of these years in microseconds or nanoseconds.
var jsonFiner = regexp.MustCompile(`^[^\n]*"timestamps"\s*:\s*\[\s*[1-9][0-9]{15}`)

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
	switch text := bytes.TrimSpace(begins); {
	case jsonList.Match(text):
		return JSONLines, errors.New("the input is a JSON array, but JSON lines require one series per line: convert it, for example with jq -c '.[]'")
	case !jsonBegins.Match(text):
		return guessExposition(begins), nil
	case jsonSeconds.Match(text):
		return JSONLines, ErrSeconds
	case jsonFiner.Match(text):
		return JSONLines, errors.New("timestamps look like microseconds or nanoseconds, but JSON lines use milliseconds: convert them")
	}
	return JSONLines, nil
}

func guessExposition(begins []byte) Format {
	symbols := labels.NewSymbolTable()
	for line := range bytes.Lines(begins) {
		line = bytes.TrimSpace(line)
		if string(line) == openMetricsEnd || bytes.HasPrefix(line, []byte("# UNIT ")) {
			return OpenMetrics
		}
		p := textparse.NewPromParser(bytes.Clone(line), symbols, false)
		entry, err := p.Next()
		if err != nil && len(line) > 0 { // an exemplar, or a part of a second
			return guessOpen(line, symbols)
		}
		if entry != textparse.EntrySeries {
			continue
		}
		if _, t, _ := p.Series(); t != nil {
			if *t < farthest/1000 {
				return OpenMetrics
			}
			return Prometheus
		}
	}
	return Prometheus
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

// guessOpen is for a line that Prometheus' format does not have, or that is at fault in both, or
// is cut off where the beginning ends.
func guessOpen(line []byte, symbols *labels.SymbolTable) Format {
	p := textparse.NewOpenMetricsParser(append(bytes.Clone(line), "\n"+openMetricsEnd+"\n"...), symbols)
	if _, err := p.Next(); err == nil {
		return OpenMetrics
	}
	return Prometheus
}
