package ingest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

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
	return fmt.Sprintf("failed to parse %d lines, the rest were stored; first error: %v", e.Count, e.First)
}

// Unwrap makes errors.Is(err, ErrMalformed) true.
func (e *BadLines) Unwrap() error { return ErrMalformed }

func (e *BadLines) add(err error) {
	if e.Count++; e.First == nil {
		e.First = err
	}
}

// ParseLineProtocol is ParseInflux with the default naming and with timestamps in unit.
func ParseLineProtocol(r io.Reader, unit time.Duration, defaultTS int64, emit func(*model.Batch) error) error {
	return ParseInflux(r, TextOptions{Precision: unit, DefaultTimestamp: defaultTS}, InfluxNaming{}, emit)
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
	// truncated, if not nil, is called for each sample whose timestamp is finer than milliseconds.
	truncated func(key []byte, ms, nanoseconds int64)

	d *lineprotocol.Decoder

	// The current point.
	measurement string
	tags        []labels.Label
	size        int // of the measurement and the tags as labels
	fields      []field
	ms          int64
	nanoseconds int64 // valid if precise
	precise     bool
}

type field struct {
	suffix string // of the metric name
	value  float64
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
	p.measurement, p.tags, p.fields = string(raw), p.tags[:0], p.fields[:0]
	p.size = labelSize(metricName, p.measurement)
	for {
		key, value, err := p.d.NextTag()
		if err != nil {
			return err
		}
		if key == nil {
			break
		}
		tag := labels.Label{Name: string(key), Value: string(value)}
		if p.size += labelSize(tag.Name, tag.Value); p.size > model.MaxLabels {
			return fmt.Errorf("%w: tags are longer than %d bytes", ErrTooLarge, model.MaxLabels)
		}
		p.tags = append(p.tags, tag)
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
			f := field{value: v}
			if p.naming.ValueSuffix || string(key) != "value" {
				f.suffix = "_" + string(key)
			}
			p.fields = append(p.fields, f)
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
	p.ms, p.precise = p.defaultTS, false
	raw, err := p.d.TimeBytes()
	if err != nil || raw == nil {
		return err
	}
	n, err := strconv.ParseInt(string(raw), 10, 64)
	if err != nil {
		return err
	}
	if p.ms, err = toMilliseconds(n, p.unit, p.plausible); err != nil {
		return fmt.Errorf("measurement %.100q: %w", p.measurement, err)
	}
	p.nanoseconds, p.precise = n*int64(p.unit), p.unit < time.Millisecond
	return nil
}

// tagLabels returns the tags of the point as labels. If a tag is repeated, its last value is used.
// Setting them one by one in a labels.Builder would take quadratic time.
func (p *lineParser) tagLabels() labels.Labels {
	slices.Reverse(p.tags)
	slices.SortStableFunc(p.tags, func(a, b labels.Label) int { return strings.Compare(a.Name, b.Name) })
	return labels.New(slices.CompactFunc(p.tags, func(a, b labels.Label) bool { return a.Name == b.Name })...)
}

// addPoint adds a sample per field to the batch. Each of them repeats the measurement and the tags.
func (p *lineParser) addPoint() error {
	if err := p.out.budget.expand(int64(len(p.fields)) * int64(p.size+costSample)); err != nil {
		return err
	}
	series := labels.NewBuilder(p.tagLabels())
	for _, f := range p.fields {
		ok, err := p.out.begin(series.Set(metricName, p.measurement+f.suffix).Labels())
		if ok {
			if p.precise && p.truncated != nil {
				p.truncated(p.out.key, p.ms, p.nanoseconds)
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
