package ingest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/dustin/go-humanize/english"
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
	out.keys.setExtra(o.extraLabels(naming, nil))
	return newLineParser(o, naming, out).parse(r)
}

func newLineParser(o TextOptions, naming InfluxNaming, out *textBatch) *lineParser {
	out.keys.keepsLast = true
	return &lineParser{unit: cmp.Or(o.Precision, time.Nanosecond), defaultTS: o.DefaultTimestamp, naming: naming, plausible: plausibleTimes(), out: out}
}

// lineParser converts the points of line protocol to samples.
type lineParser struct {
	unit      time.Duration
	defaultTS int64
	naming    InfluxNaming
	plausible secondsRange
	out       *textBatch
	check     *pointCheck // nil if overwritten points are not detected
	// ignored, if not nil, is called with the name of each string field.
	ignored func(field string)

	scanner pointScanner

	// The current point. It does not refer to the input, because a string field can continue in later lines.
	template    seriesKey // with the measurement as the metric name
	measurement []byte
	suffixes    []byte // of the fields' metric names
	size        int    // of the measurement and the tags as labels
	fields      []field
	ms          int64
	nanoseconds int64 // valid if precise
	precise     bool
	sentTime    int64 // from which these were converted; valid if hasTime
	hasTime     bool
}

type field struct {
	suffixEnd int // in lineParser.suffixes
	value     float64
}

func (p *lineParser) parse(r io.Reader) error {
	in := p.out.lineReader(r)
	p.scanner.in = in
	for p.scanner.nextPoint() {
		err := p.readPoint()
		if in.err() != nil { // The point is incomplete.
			break
		}

		if err != nil {
			p.out.bad.add(err)
			err = p.out.budget.expand(costRejection)
		} else {
			err = p.addPoint()
		}
		if err := cmp.Or(err, in.endRecord()); err != nil {
			return err
		}
	}

	if err := in.err(); err != nil {
		return errors.Join(err, p.out.flush())
	}
	return p.out.finish()
}

func (p *lineParser) readPoint() error {
	ls, err := p.scanner.series()
	if err != nil {
		return err
	}

	// A point that is too large is still read to its end, or the rest of a string field would be taken for other points.
	tooLarge := p.setSeries(ls)
	p.suffixes = p.suffixes[:0]
	p.fields = p.fields[:0]
	for more := true; more; more = p.scanner.skip(',') {
		name, value, isString, err := p.scanner.field()
		switch {
		case err != nil:
			return cmp.Or(tooLarge, err)
		case tooLarge != nil:
		case p.size+len(name) > model.MaxLabels:
			tooLarge = fmt.Errorf("%w: a field name is too long (%d bytes)", ErrTooLarge, len(name))
		case !isString:
			p.addField(name, value)
		case p.ignored != nil:
			p.ignored(name)
		}
	}
	if tooLarge != nil {
		return tooLarge
	}
	return p.readTime()
}

// setSeries sets the labels of the current point, of which the last is the measurement.
func (p *lineParser) setSeries(ls []labels.Label) error {
	p.size = 0
	for _, l := range ls {
		p.size += labelSize(l.Name, l.Value)
	}
	if p.size > model.MaxLabels {
		return fmt.Errorf("%w: tags are longer than %d bytes", ErrTooLarge, model.MaxLabels)
	}

	p.measurement = append(p.measurement[:0], ls[len(ls)-1].Value...)
	p.out.keys.build(&p.template, ls)

	// A metric name does not show where its measurement ends.
	p.template.discarded += uint64(len(p.measurement))
	return nil
}

func (p *lineParser) addField(name string, value float64) {
	if p.naming.ValueSuffix || name != "value" {
		p.suffixes = append(p.suffixes, '_')
		p.suffixes = append(p.suffixes, name...)
	}
	p.fields = append(p.fields, field{len(p.suffixes), value})
}

func (p *lineParser) readTime() error {
	n, found, err := p.scanner.timestamp()
	if err != nil {
		return err
	}
	if !found {
		p.assignTime()
		return nil
	}

	// Consecutive points mostly have the same time, and the conversion divides several times.
	if p.hasTime && n == p.sentTime {
		return nil
	}
	p.hasTime = false

	unit := p.unit
	if unit == autoPrecision {
		unit = time.Second
		for rest := n / autoSeconds; rest != 0 && unit > time.Nanosecond; rest /= 1000 {
			unit /= 1000
		}
	}
	if p.ms, err = toMilliseconds(n, unit, p.plausible); err != nil {
		return fmt.Errorf("measurement %.100q: %w", p.measurement, err)
	}
	p.nanoseconds = n * int64(unit)
	p.precise = unit < time.Millisecond
	p.sentTime = n
	p.hasTime = true
	return nil
}

// assignTime gives a point without a timestamp the time of its request. Like InfluxDB, it assumes the precision of the request.
func (p *lineParser) assignTime() {
	p.hasTime = false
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

	start := 0
	name := p.measurement
	for _, f := range p.fields {
		name = append(name[:len(p.measurement)], p.suffixes[start:f.suffixEnd]...)
		p.measurement = name[:len(p.measurement)] // It keeps the capacity.
		start = f.suffixEnd

		p.out.key.setRenamed(&p.template, view(name))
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

	series := p.out.d.batch.Series
	return p.check.add(influxSample{key: series[len(series)-1].Key, ms: p.ms, nanoseconds: p.nanoseconds, precise: p.precise})
}
