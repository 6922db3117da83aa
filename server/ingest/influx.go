package ingest

import (
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/influxdata/line-protocol/v2/lineprotocol"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// LineProtocol is what InfluxDB takes, and Telegraf and many scripts write. It is never guessed.
const LineProtocol Format = "influx"

// precisionOf returns the unit of times by its name in a request to InfluxDB.
func precisionOf(name string) (time.Duration, error) {
	switch strings.ToLower(name) {
	case "", "ns", "n":
		return time.Nanosecond, nil
	case "us", "u", "µ":
		return time.Microsecond, nil
	case "ms":
		return time.Millisecond, nil
	case "s":
		return time.Second, nil
	case "m":
		return time.Minute, nil
	case "h":
		return time.Hour, nil
	}
	return 0, fmt.Errorf("%w: precision: want ns, us, ms, s, m or h, got %.100q", ErrMalformed, name)
}

// BadLines tells of lines that could not be read; all others were.
type BadLines struct {
	Count int
	First error // it names the line
}

// Error implements error.
func (e *BadLines) Error() string {
	return fmt.Sprintf("%d lines can't be read, the others are stored; the first: %v", e.Count, e.First)
}

// Unwrap makes errors.Is(err, ErrMalformed) true.
func (e *BadLines) Unwrap() error { return ErrMalformed }

// ParseLineProtocol reads InfluxDB's line protocol, with times in unit, and hands the samples to
// emit batch by batch; a batch is valid until emit returns. A field of a measurement becomes the
// metric measurement_field, and a field called value the metric measurement. Booleans are 1 and 0;
// texts are passed over. Lines that can't be read are too, and a *BadLines tells of them at the
// end. An error of emit ends the reading and is returned.
func ParseLineProtocol(r io.Reader, unit time.Duration, defaultTS int64, emit func(*model.Batch) error) error {
	p := lines{d: lineprotocol.NewDecoder(r), unit: unit, defaultTS: defaultTS, out: newTextBatch(emit)}
	bad := &BadLines{}
	for p.d.Next() {
		err := p.point()
		if p.d.Err() != nil { // the line may be cut amid a number
			break
		}
		if err != nil {
			if bad.Count++; bad.First == nil {
				bad.First = err
			}
			continue
		}
		if err := p.store(); err != nil {
			return err
		}
	}
	if err := errors.Join(p.d.Err(), p.out.flush()); err != nil || bad.Count == 0 {
		return err
	}
	return bad
}

// lines is the state of reading, and one point.
type lines struct {
	d         *lineprotocol.Decoder
	unit      time.Duration
	defaultTS int64
	out       *textBatch

	tags   labels.Labels
	fields []field
	t      int64
}

type field struct {
	metric string
	value  float64
}

// point reads a line.
func (p *lines) point() error {
	raw, err := p.d.Measurement()
	if err != nil {
		return err
	}
	measurement, size := string(raw), len(raw)
	tags := labels.NewBuilder(labels.EmptyLabels())
	for {
		key, value, err := p.d.NextTag()
		if err != nil {
			return err
		}
		if key == nil {
			break
		}
		if size += len(key) + len(value); size > model.MaxLabels {
			return fmt.Errorf("%w: its tags have more than %d bytes", ErrTooLarge, model.MaxLabels)
		}
		tags.Set(string(key), string(value))
	}
	p.fields = p.fields[:0]
	for {
		key, value, err := p.d.NextField()
		if err != nil {
			return err
		}
		if key == nil {
			break
		}
		if size+len(key) > model.MaxLabels {
			return fmt.Errorf("%w: a field has a name of %d bytes", ErrTooLarge, len(key))
		}
		name := measurement
		if string(key) != "value" {
			name += "_" + string(key)
		}
		if v, is := number(value); is {
			p.fields = append(p.fields, field{name, v})
		}
	}
	p.tags = tags.Labels()
	p.t, err = p.time()
	return err
}

// number returns a field as a float; false for texts.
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

// time returns the point's time in milliseconds.
func (p *lines) time() (int64, error) {
	raw, err := p.d.TimeBytes()
	if err != nil || raw == nil {
		return p.defaultTS, err
	}
	n, err := strconv.ParseInt(string(raw), 10, 64)
	switch {
	case err != nil:
		return 0, err
	case p.unit < time.Millisecond:
		return n / int64(time.Millisecond/p.unit), nil
	}
	each := int64(p.unit / time.Millisecond)
	if n > farthest/each || n < -farthest/each {
		return 0, fmt.Errorf("the time %d is too far away: is it in %s?", n, p.unit)
	}
	return n * each, nil
}

// store adds the fields of the point to the batch.
func (p *lines) store() error {
	all := labels.NewBuilder(p.tags)
	for _, f := range p.fields {
		p.out.begin(all.Set(metricName, f.metric).Labels())
		p.out.d.add(p.t, math.Float64bits(f.value), 0)
		if err := p.out.end(); err != nil {
			return err
		}
	}
	return nil
}
