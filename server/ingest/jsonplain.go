package ingest

import (
	"encoding/json/jsontext"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/decimal"
)

// A plain line has only labels, values and timestamps, in that order and without spaces. Nearly all lines of an export
// are plain, so this file writes them itself, four times as fast as jsontext.
const (
	plainMetric     = `{"metric":`
	plainValues     = `,"values":`
	plainTimestamps = `,"timestamps":`
)

func (l *jsonLine) isPlain() bool {
	return len(l.Starts)+len(l.Histograms)+len(l.Exemplars) == 0 && l.Downsampled == nil && l.Temporality == "" && l.SampleTemporality == ""
}

// appendPlain appends a plain line and a newline. It writes ls in place of l.Metric.
func (l *jsonLine) appendPlain(b []byte, ls labels.Labels) []byte {
	const perLine, perLabel, perSample = 64, 4, 26 // typical sizes in bytes
	b = slices.Grow(b, perLine+int(ls.ByteSize())+perLabel*ls.Len()+perSample*len(l.Values))

	b = append(b, plainMetric...)
	b = appendMetric(b, ls)
	b = append(b, plainValues...)
	b = l.Values.appendTo(b)
	b = append(b, plainTimestamps+"["...)
	b = decimal.AppendInts(b, l.Timestamps)
	return append(b, "]}\n"...)
}

// appendMetric appends labels as a JSON object.
func appendMetric(b []byte, ls labels.Labels) []byte {
	b = append(b, '{')
	start := len(b)
	ls.Range(func(l labels.Label) {
		if len(b) > start {
			b = append(b, ',')
		}

		// The only error is that of invalid UTF-8, which is replaced, as json.Marshal does.
		b, _ = jsontext.AppendQuote(b, l.Name)
		b = append(b, ':')
		b, _ = jsontext.AppendQuote(b, l.Value)
	})
	return append(b, '}')
}
