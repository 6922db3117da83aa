package ingest

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/influxdata/line-protocol/v2/lineprotocol"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// LineProtocol is the InfluxDB line protocol. Guess never returns it.
const LineProtocol Format = "influx"

// BadLines reports the lines that could not be parsed. All other lines were parsed.
type BadLines struct {
	Count int
	First error // it names the line
}

// Error implements error.
func (e *BadLines) Error() string {
	return fmt.Sprintf("failed to parse and skipped %s; first error: %v", english.Plural(e.Count, "line", ""), e.First)
}

// Unwrap makes errors.Is(err, ErrMalformed) true.
func (e *BadLines) Unwrap() error { return ErrMalformed }

func (e *BadLines) add(err error) {
	if e.Count++; e.First == nil {
		e.First = err
	}
}

// ParseInflux reads InfluxDB line protocol and passes the samples to emit in batches. A batch is valid
// until emit returns. It ignores o.Format.
//
// Each field becomes a metric, named as described by InfluxNaming. Booleans become 1 and 0, and string
// fields are ignored. Invalid lines, including those whose timestamp has the wrong precision, are
// skipped and reported at the end in a *BadLines. An error from emit stops the parser and is returned.
func ParseInflux(r io.Reader, o TextOptions, naming InfluxNaming, emit func(*model.Batch) error) error {
	out := newTextBatch(emit)
	out.extra = o.extraLabels(naming, nil)
	return newLineParser(o, naming, out).parse(r)
}

func newLineParser(o TextOptions, naming InfluxNaming, out *textBatch) *lineParser {
	return &lineParser{unit: cmp.Or(o.Precision, time.Nanosecond), defaultTS: o.DefaultTimestamp, naming: naming, plausible: plausibleTimes(), out: out}
}

// lineParser parses line protocol.
type lineParser struct {
	unit      time.Duration
	defaultTS int64
	naming    InfluxNaming
	plausible secondsRange
	out       *textBatch
	check     *pointCheck // nil if overwritten points are not detected
	// ignored, if not nil, is called with the name of each string field.
	ignored func(field []byte)

	d        *lineprotocol.Decoder
	template keyTemplate

	// The current point.
	series      []byte // the measurement and the tag names and values, separated by NUL, which they cannot contain
	suffixes    []byte // of the fields' metric names
	size        int    // of the measurement and the tags as labels
	fields      []field
	ms          int64
	nanoseconds int64 // valid if precise
	precise     bool
}

type field struct {
	suffixEnd int // in lineParser.suffixes
	value     float64
}

func (p *lineParser) parse(r io.Reader) error {
	in := p.out.lineReader(r)
	p.d = lineprotocol.NewDecoder(in)
	for p.d.Next() {
		err := p.readPoint()
		if p.d.Err() != nil { // The line may end in the middle of a number.
			break
		}
		if err != nil {
			p.out.bad.add(err)
			err = p.out.budget.expand(costRejection)
		} else {
			err = p.addPoint()
		}
		if err = cmp.Or(err, in.next()); err != nil {
			return err
		}
	}
	if err := p.d.Err(); err != nil {
		return errors.Join(err, p.out.flush())
	}
	return p.out.finish()
}

func (p *lineParser) readPoint() error {
	raw, err := p.d.Measurement()
	if err != nil {
		return err
	}
	p.series, p.suffixes, p.fields = append(p.series[:0], raw...), p.suffixes[:0], p.fields[:0]
	p.size = labelSize([]byte(metricName), raw)
	for {
		key, value, err := p.d.NextTag()
		if err != nil {
			return err
		}
		if key == nil {
			break
		}
		if p.size += labelSize(key, value); p.size > model.MaxLabels {
			return fmt.Errorf("%w: tags are longer than %d bytes", ErrTooLarge, model.MaxLabels)
		}
		p.series = append(append(append(append(p.series, 0), key...), 0), value...)
	}
	for {
		key, value, err := p.d.NextField()
		if err != nil {
			return err
		}
		if key == nil {
			return p.readTime()
		}
		if p.size+len(key) > model.MaxLabels {
			return fmt.Errorf("%w: a field name is too long (%d bytes)", ErrTooLarge, len(key))
		}
		if v, ok := number(value); ok {
			if p.naming.ValueSuffix || string(key) != "value" {
				p.suffixes = append(append(p.suffixes, '_'), key...)
			}
			p.fields = append(p.fields, field{len(p.suffixes), v})
		} else if p.ignored != nil {
			p.ignored(key)
		}
	}
}

// number returns a field as a float, or false for a string field.
func number(v lineprotocol.Value) (float64, bool) {
	switch v.Kind() {
	case lineprotocol.Float:
		return v.FloatV(), true
	case lineprotocol.Int:
		return float64(v.IntV()), true
	case lineprotocol.Uint:
		return float64(v.UintV()), true
	case lineprotocol.Bool:
		if v.BoolV() {
			return 1, true
		}
		return 0, true
	}
	return 0, false
}

func (p *lineParser) readTime() error {
	raw, err := p.d.TimeBytes()
	if err != nil {
		return err
	}
	if raw == nil {
		p.assignTime()
		return nil
	}

	n, err := strconv.ParseInt(string(raw), 10, 64)
	if err != nil {
		return err
	}
	unit := p.unit
	if unit == autoPrecision {
		unit = time.Second
		for rest := n / autoSeconds; rest != 0 && unit > time.Nanosecond; rest /= 1000 {
			unit /= 1000
		}
	}
	if p.ms, err = toMilliseconds(n, unit, p.plausible); err != nil {
		measurement, _, _ := strings.Cut(string(p.series), "\x00")
		return fmt.Errorf("measurement %.100q: %w", measurement, err)
	}
	p.nanoseconds, p.precise = n*int64(unit), unit < time.Millisecond
	return nil
}

// assignTime gives a point without a timestamp the time of its request. Like InfluxDB, it assumes the precision of the request.
func (p *lineParser) assignTime() {
	p.ms = p.defaultTS
	p.precise = p.check != nil && p.check.arrival != 0 && p.unit < time.Millisecond
	if p.precise {
		p.nanoseconds = p.check.arrival
	}
}

// addPoint adds a sample per field to the batch. Each of them repeats the measurement and the tags.
func (p *lineParser) addPoint() error {
	if err := p.out.budget.expand(int64(len(p.fields)) * int64(p.size+costSample)); err != nil {
		return err
	}
	if len(p.fields) > 0 && string(p.series) != p.template.series {
		p.template.set(string(p.series), p.out)
	}
	start := 0
	for _, f := range p.fields {
		p.out.key, start = p.template.appendKey(p.out.key[:0], p.suffixes[start:f.suffixEnd]), f.suffixEnd
		ok, err := p.out.beginKey()
		if ok {
			if err := p.checkSample(); err != nil {
				return err
			}
			p.out.d.add(p.ms, math.Float64bits(f.value), 0)
			err = p.out.end()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkSample passes a field of the current point to p.check.
func (p *lineParser) checkSample() error {
	if p.check == nil {
		return nil
	}
	return p.check.add(influxSample{key: p.out.key, ms: p.ms, nanoseconds: p.nanoseconds, precise: p.precise})
}

// keyTemplate builds the keys of a point's fields, which differ only in the metric name. Consecutive
// points with the same measurement and tags reuse it.
type keyTemplate struct {
	series      string // see lineParser.series
	measurement string
	key         []byte // with the measurement as the metric name
	// The metric name label is key[nameFrom:nameTo]. Both are 0 if an extra label overrides it.
	nameFrom, nameTo int

	tags    []labels.Label
	builder labels.ScratchBuilder
}

func (k *keyTemplate) set(series string, out *textBatch) {
	var rest string
	k.series, k.tags = series, k.tags[:0]
	for k.measurement, rest, _ = strings.Cut(series, "\x00"); rest != ""; {
		var tag labels.Label
		tag.Name, rest, _ = strings.Cut(rest, "\x00")
		tag.Value, rest, _ = strings.Cut(rest, "\x00")
		k.tags = append(k.tags, tag)
	}
	// If a tag is repeated, its last value is used. A labels.Builder would take quadratic time for that.
	k.tags = append(k.tags, labels.Label{Name: metricName, Value: k.measurement})
	slices.SortStableFunc(k.tags, func(a, b labels.Label) int { return strings.Compare(a.Name, b.Name) })
	k.builder.Reset()
	out.input = 0
	for i, tag := range k.tags {
		if out.collisions != nil {
			out.input += maphash.Comparable(out.collisions.seed, tag)
		}
		if i+1 == len(k.tags) || k.tags[i+1].Name != tag.Name {
			k.builder.Add(tag.Name, tag.Value)
		}
	}
	k.key, k.nameFrom, k.nameTo = out.appendKey(k.key[:0], k.builder.Labels()), 0, 0
	if slices.ContainsFunc(out.extra, func(x extraLabel) bool { return x.Name == metricName && x.override }) {
		return
	}
	for name, _, rest, ok := model.NextKeyLabel(k.key); ok; name, _, rest, ok = model.NextKeyLabel(rest) {
		if k.nameFrom, k.nameTo = k.nameTo, len(k.key)-len(rest); string(name) == metricName {
			break
		}
	}
}

// appendKey appends the key of the metric whose name is the measurement followed by suffix.
func (k *keyTemplate) appendKey(key, suffix []byte) []byte {
	if k.nameTo == 0 {
		return append(key, k.key...)
	}
	key = model.AppendKeyLabel(append(key, k.key[:k.nameFrom]...), metricName, k.measurement+string(suffix))
	return append(key, k.key[k.nameTo:]...)
}
