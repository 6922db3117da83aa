package scrapepage

import (
	"bytes"

	"github.com/strandline-db/strandline/server/internal/openmetrics"
)

// point is the value of a line and its optional timestamps.
type point struct {
	value   float64
	time    int64 // in Unix milliseconds
	start   int64 // as stored; 0 if there is none
	hasTime bool
}

// parsePoint parses the text after a line's labels and the space that follows them, without the newline. It accepts only
// the usual forms, and returns false for everything that Prometheus' parser must decide.
func parsePoint(text []byte, f format) (p point, ok bool) {
	number := text
	if space := bytes.IndexByte(text, ' '); space >= 0 {
		number = text[:space]
		p.hasTime = true
		p.time, ok = parseTime(text[space+1:], f)
		if !ok {
			return p, false
		}
	}
	p.value, ok = openmetrics.ParseFloat(asString(number))
	return p, ok
}

// parseTime parses milliseconds in the Prometheus format, and seconds in OpenMetrics.
func parseTime(text []byte, f format) (int64, bool) {
	if f == formatText {
		return openmetrics.ParseMilliseconds(asString(text))
	}
	return openmetrics.ParseSeconds(asString(text))
}
