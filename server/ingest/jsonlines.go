package ingest

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/internal/decimal"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// jsonLine is one line: samples of one series.
//
//	{"metric":{"__name__":"up"},"values":[1,"NaN:7ff0000000000002"],"timestamps":[1000,2000]}
//
// metric, values and timestamps (milliseconds) are as VictoriaMetrics exports and
// imports them. A finite value is the shortest decimal that reads back as the same
// bits; infinities are "Infinity" and "-Infinity"; a NaN is "NaN" when it has the
// bits of Go's math.NaN, else "NaN:" and its 64 bits in hexadecimal, so that stale
// markers survive. null, which VictoriaMetrics writes for any NaN, is read as "NaN".
//
// Six fields are extensions and are omitted when empty: start_timestamps parallels timestamps
// (0: none), histograms holds remote write 2.0 Histogram messages in base64, timestamps included,
// exemplars holds objects, downsampled makes the floats of the line a model.Summary, and sample_temporality
// is the temporality.Kind of its floats and histograms. For samples without one, temporality records that
// their metric has deltas. A series may span several lines.
type jsonLine struct {
	Metric            map[string]string `json:"metric"`
	Values            jsonValues        `json:"values"`
	Timestamps        []int64           `json:"timestamps"`
	Starts            []int64           `json:"start_timestamps,omitempty"`
	Histograms        []jsonHistogram   `json:"histograms,omitempty"`
	Exemplars         []jsonExemplar    `json:"exemplars,omitempty"`
	Downsampled       *jsonSummary      `json:"downsampled,omitempty"`
	Temporality       string            `json:"temporality,omitempty"`
	SampleTemporality string            `json:"sample_temporality,omitempty"`
}

// The values of jsonLine.Temporality.
const (
	onlyDeltas      = "delta"
	deltasAndOthers = "mixed"
)

type jsonSummary struct {
	Dropped []int32    `json:"dropped"`
	Excess  jsonValues `json:"excess"`
	Gauge   bool       `json:"gauge,omitempty"`
	Before  int64      `json:"before"`
}

type jsonExemplar struct {
	Labels    map[string]string `json:"labels"`
	Value     jsonValue         `json:"value"`
	Timestamp *int64            `json:"timestamp"`
}

// UnmarshalJSON implements json.Unmarshaler. See unmarshalElement.
func (e *jsonExemplar) UnmarshalJSON(b []byte) error {
	type fields jsonExemplar
	return unmarshalElement(b, '{', (*fields)(e), "an exemplar must be an object")
}

// jsonHistogram is a Histogram message of remote write 2.0.
type jsonHistogram []byte

// UnmarshalJSON implements json.Unmarshaler. See unmarshalElement.
func (h *jsonHistogram) UnmarshalJSON(b []byte) error {
	return unmarshalElement(b, '"', (*[]byte)(h), "a histogram must be a string")
}

// unmarshalElement decodes a list element that must start with the given byte. By default,
// encoding/json also accepts null, and a list of numbers as bytes.
func unmarshalElement(b []byte, first byte, v any, message string) error {
	if b[0] != first {
		return errors.New(message)
	}
	return decodeJSON(b, v)
}

// jsonValue is a single value, encoded like an element of jsonValues.
type jsonValue float64

// MarshalJSON implements json.Marshaler.
func (v jsonValue) MarshalJSON() ([]byte, error) {
	b, err := jsonValues{float64(v)}.MarshalJSON()
	return bytes.Trim(b, "[]"), err
}

// UnmarshalJSON implements json.Unmarshaler.
func (v *jsonValue) UnmarshalJSON(b []byte) error {
	bits, err := parseValue(string(bytes.Trim(b, `"`)))
	*v = jsonValue(math.Float64frombits(bits))
	return err
}

// jsonValues are values as jsonLine describes them.
type jsonValues []float64

// MarshalJSON writes the values so that they read back bit for bit.
func (vs jsonValues) MarshalJSON() ([]byte, error) {
	return vs.appendTo(make([]byte, 0, 2+8*len(vs))), nil
}

func (vs jsonValues) appendTo(b []byte) []byte {
	b = append(b, '[')
	for i, v := range vs {
		if i > 0 {
			b = append(b, ',')
		}
		switch bits := math.Float64bits(v); {
		case math.IsInf(v, 1):
			b = append(b, `"Infinity"`...)
		case math.IsInf(v, -1):
			b = append(b, `"-Infinity"`...)
		case bits == math.Float64bits(math.NaN()):
			b = append(b, `"NaN"`...)
		case v != v:
			b = fmt.Appendf(b, `"NaN:%016x"`, bits)
		default:
			b = decimal.AppendGeneral(b, v)
		}
	}
	return append(b, ']')
}

// UnmarshalJSON reads what MarshalJSON writes, and numbers in strings.
func (vs *jsonValues) UnmarshalJSON(b []byte) (err error) {
	s := jsonScanner{cursor: cursor{text: view(b)}}
	*vs, err = s.values((*vs)[:0])
	return err
}

// parseValue returns a value's bits.
func parseValue(s string) (uint64, error) {
	switch s {
	case "null", "NaN":
		return math.Float64bits(math.NaN()), nil
	}
	if len(s) > 4 && s[:4] == "NaN:" {
		bits, err := strconv.ParseUint(s[4:], 16, 64)
		if v := math.Float64frombits(bits); err != nil || v == v {
			return 0, fmt.Errorf("the value %.100q is not a NaN", s)
		}
		return bits, nil
	}
	v, err := decimal.ParseFloat(s)
	if err != nil {
		return 0, errNotNumber(s)
	}
	return math.Float64bits(v), nil
}

func errNotNumber(value string) error { return fmt.Errorf("the value %.100q is not a number", value) }

// ParseJSONLines reads lines as WriteJSONLines and VictoriaMetrics write them and
// hands the samples to emit batch by batch; a batch is valid until emit returns.
// Empty lines are passed over. It fails with ErrMalformed, naming the line, on the
// first bad one, when earlier batches have been emitted. An error of emit ends it
// and is returned. Invalid histograms and series with invalid labels are skipped, and reported at
// the end in a *BadLines.
func ParseJSONLines(r io.Reader, emit func(*model.Batch) error) error {
	return Parse(JSONLines, r, 0, emit)
}

// ParseJSONLinesLimit is ParseJSONLines with a maximum line length in bytes, for trusted input.
func ParseJSONLinesLimit(r io.Reader, limit int, emit func(*model.Batch) error) error {
	return parseJSONLines(r, limit, newTextBatch(emit))
}

func parseJSONLines(r io.Reader, limit int, out *textBatch) error {
	in := out.recordReader(r, int64(limit), func(size int64) int64 { return min(2*size, maxLine) })
	out.keys.keepsLast = true

	var scanner jsonScanner
	var reserved int64
	for in.scan() {
		text := bytes.TrimSpace(model.KeyBytes(in.line))
		if err := cmp.Or(in.endRecord(), out.budget.grow(&reserved, lineMemory(text))); err != nil {
			return err
		}
		if len(text) == 0 {
			continue
		}

		if err := scanner.scan(view(text)); err != nil {
			return fmt.Errorf("line %d: %w: %w", in.number, ErrMalformed, err)
		}
		if err := scanner.line.addTo(out, scanner.labels); err != nil {
			return fmt.Errorf("line %d: %w", in.number, err)
		}
	}
	if err := in.err(); err != nil {
		return err
	}
	return out.finish()
}

// lineMemory estimates the memory of a decoded line. A comma can add a number to a slice, a pair of
// quotes a label name, a label value or a histogram, and a brace or null an exemplar or its labels.
func lineMemory(text []byte) int64 {
	const perComma, perQuote, perBrace, perNull = 10, 24, 160, 48

	// Like the records that a recordReader does not charge for, a short line needs little memory. Counting would take long.
	const shortLine = 512
	if len(text) <= shortLine {
		return 0
	}

	count := func(s string) int64 { return int64(bytes.Count(text, []byte(s))) }
	return max(int64(len(text)), perComma*count(",")+perQuote*count(`"`)+perBrace*count("{")+perNull*count("null"))
}

// nonFiniteWords are the values that Python and VictoriaMetrics write without quotes, although JSON does not allow that. It is
// never modified.
var nonFiniteWords = [...]string{"NaN", "Infinity", "+Infinity", "-Infinity", "Inf", "+Inf", "-Inf"}

// quoteNumbers puts quotes around nonFiniteWords.
func quoteNumbers(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for inString := false; len(text) > 0; {
		n := 1
		switch c := text[0]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			n = min(2, len(text))
		case !inString && (c == 'N' || c == 'I' || c == '+' || c == '-'):
			for _, word := range nonFiniteWords {
				if rest, ok := bytes.CutPrefix(text, []byte(word)); ok {
					out = append(append(append(out, '"'), word...), '"')
					text, n = rest, 0
					break
				}
			}
		}
		out, text = append(out, text[:n]...), text[n:]
	}
	return out
}

// addTo adds the line to a batch. ls takes the place of l.Metric.
func (l *jsonLine) addTo(out *textBatch, ls []labels.Label) error {
	if len(l.Values) != len(l.Timestamps) || (len(l.Starts) > 0 && len(l.Starts) != len(l.Timestamps)) {
		return fmt.Errorf("%w: the arrays differ in length: %d values, %d timestamps, %d start timestamps", ErrMalformed, len(l.Values), len(l.Timestamps), len(l.Starts))
	}
	if d := l.Downsampled; d != nil && (len(l.Values) == 0 || len(d.Dropped) != len(l.Values) || len(d.Excess) != len(l.Values)) {
		return fmt.Errorf("%w: downsampled must have one dropped and one excess per value", ErrMalformed)
	}

	name := lastMetricName(ls)
	if name == "" {
		return fmt.Errorf("%w: the metric name is missing", ErrMalformed)
	}
	if len(l.Values)+len(l.Histograms)+len(l.Exemplars) == 0 {
		return nil
	}
	kind, err := l.sampleTemporality()
	if err != nil {
		return err
	}
	if err := checkLabelBytes(ls); err != nil {
		return err
	}
	if err := out.budget.expand(costSample*int64(len(l.Values)) + costHistogram*int64(len(l.Histograms))); err != nil {
		return err
	}
	if err := l.addTemporality(out, name); err != nil {
		return err
	}
	if ok, err := out.begin(ls); !ok {
		return err
	}
	if d := l.Downsampled; d != nil {
		s := model.Summary{T: l.Timestamps, V: l.Values, Dropped: d.Dropped, Excess: d.Excess, Gauge: d.Gauge, Before: d.Before}
		if len(l.Starts) > 0 {
			s.ST = temporality.Record(kind, l.Timestamps[0], l.Starts[0])
		}
		e := s.Exemplar()
		out.d.batch.Exemplars = append(out.d.batch.Exemplars, e)
		out.size += len(e.Labels)
		l.Timestamps = nil
	}
	for i, t := range l.Timestamps {
		if i > 0 && i%batchSamples == 0 {
			if err := out.split(); err != nil {
				return err
			}
		}
		st := int64(0)
		if len(l.Starts) > 0 {
			st = l.Starts[i]
		}
		out.d.add(t, math.Float64bits(l.Values[i]), temporality.Record(kind, t, st))
	}
	if err := out.addHistograms(l.Histograms, kind); err != nil {
		return err
	}
	if err := out.addExemplars(l.Exemplars); err != nil {
		return err
	}
	return out.end()
}

// sampleTemporality parses the field of that name.
func (l *jsonLine) sampleTemporality() (temporality.Kind, error) {
	switch l.SampleTemporality {
	case "":
		return temporality.Unrecorded, nil
	case temporality.Cumulative.String():
		return temporality.Cumulative, nil
	case temporality.Unspecified.String():
		return temporality.Unspecified, nil
	case temporality.Delta.String():
		if l.Downsampled != nil {
			return 0, fmt.Errorf("%w: deltas cannot be downsampled", ErrMalformed)
		}
		return temporality.Delta, nil
	}
	return 0, fmt.Errorf("%w: sample_temporality must be delta, cumulative or unspecified", ErrMalformed)
}

// addTemporality adds the entries that record the temporality of the line's metric. Unlike
// temporality.DeltaType, they can be forwarded with remote write.
func (l *jsonLine) addTemporality(out *textBatch, name string) error {
	if l.Temporality == "" {
		return nil
	}
	family := FamilyName(strings.Clone(name), "histogram") // The batch outlives the line.
	entry := model.Metadata{Metric: temporality.DeltaKey(family), Type: temporality.UnknownType}
	switch l.Temporality {
	case onlyDeltas:
		return out.addMetadata(entry)
	case deltasAndOthers:
		if err := out.addMetadata(model.Metadata{Metric: temporality.UntypedKey(family), Type: temporality.UnknownType}); err != nil {
			return err
		}
		return out.addMetadata(entry)
	}
	return fmt.Errorf("%w: temporality must be %s or %s", ErrMalformed, onlyDeltas, deltasAndOthers)
}

// addHistograms adds Histogram messages of remote write 2.0 to the current series.
func (t *textBatch) addHistograms(messages []jsonHistogram, kind temporality.Kind) error {
	d, added := t.d, 0
	for _, b := range messages {
		if added >= batchBytes {
			if err := t.split(); err != nil {
				return err
			}
			added = 0
		}
		size := histogramMemory(b)
		if err := t.budget.grow(&t.largestHistogram, int64(size)); err != nil {
			return err
		}
		d.budget = size
		added += size
		t.size += size
		if err := d.histogram(b, true); err != nil {
			return err
		}
		last := len(d.batch.Hist) - 1
		h := &d.batch.Hist[last]
		h.ST = temporality.Record(kind, h.T, h.ST)
		if err := validate(h); err != nil {
			t.reject(t.key.bytes, errHistogram(h, err))
			d.batch.Hist = d.batch.Hist[:last]
		}
	}
	return nil
}

// addExemplars adds exemplars to the current series.
func (t *textBatch) addExemplars(list []jsonExemplar) error {
	for i, e := range list {
		if i > 0 && i%batchSamples == 0 {
			if err := t.split(); err != nil {
				return err
			}
		}
		if e.Timestamp == nil {
			return fmt.Errorf("%w: an exemplar has no timestamp", ErrMalformed)
		}
		ls := labelsOfMap(e.Labels)
		if err := cmp.Or(checkLabelBytes(ls), t.budget.expand(costExemplar)); err != nil {
			return fmt.Errorf("exemplar: %w", err)
		}
		key := exemplarKey(ls)
		t.d.batch.Exemplars = append(t.d.batch.Exemplars, model.Exemplar{T: *e.Timestamp, Value: float64(e.Value), Labels: key})
		t.size += len(key)
	}
	return nil
}

func labelsOfMap(m map[string]string) []labels.Label {
	ls := make([]labels.Label, 0, len(m))
	for name, value := range m {
		ls = append(ls, labels.Label{Name: name, Value: value})
	}
	return ls
}

// lastMetricName returns the metric name of a JSON object, in which the last of several equal keys applies.
func lastMetricName(ls []labels.Label) string {
	for _, l := range slices.Backward(ls) {
		if l.Name == metricName {
			return l.Value
		}
	}
	return ""
}

// checkLabelBytes rejects labels that are too long to be stored, before they are copied.
func checkLabelBytes(ls []labels.Label) error {
	size := 0
	for _, l := range ls {
		size += len(l.Name) + len(l.Value)
	}
	if size > model.MaxLabels {
		return fmt.Errorf("%w: the label set is %d bytes, more than the maximum of %d", ErrTooLarge, size, model.MaxLabels)
	}
	return nil
}
