package workload

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/value"
	"google.golang.org/protobuf/encoding/protowire"
)

// HistoryOptions configure a long history of a few scrape targets. All fields must be set.
type HistoryOptions struct {
	Targets  int           // each exports 50 series
	Span     time.Duration // length of the history
	Interval time.Duration // scrape interval
	Lanes    int           // connections
	End      time.Time     // no sample is newer
}

const (
	scrapesPerBody = 240                 // many samples per series make a body cheap to ingest
	meanUptime     = 10 * 24 * time.Hour // between two restarts of a target
)

// History writes the bodies of a long history. Each target has its own scrape offset, one scrape in
// ten is delayed by up to 50 ms, and targets restart at random times, which causes failed scrapes,
// stale markers and counter resets. A few bodies of different ages go to latePath instead of path,
// to be sent after the others have been compacted. The same options give the same bytes.
func History(path, latePath string, o HistoryOptions) (_ Info, err error) {
	w, err := Create(path)
	if err != nil {
		return Info{}, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	late, err := Create(latePath)
	if err != nil {
		return Info{}, err
	}
	defer func() { err = errors.Join(err, late.Close()) }()

	info := Info{Name: "history", Start: o.End.Add(-o.Span).UnixMilli(), End: o.End.UnixMilli()}
	targets := make([]*target, o.Targets)
	for i := range targets {
		targets[i] = newTarget(i, o.Interval)
		info.Series += len(targets[i].labels)
	}
	for _, s := range targetSeries() {
		info.Names = append(info.Names, s.name)
	}
	info.Names = slices.Compact(slices.Sorted(slices.Values(info.Names)))
	lateDays := []int64{2, 12, 25, 45, 80, 400}
	width := scrapesPerBody * o.Interval.Milliseconds()
	var raw, comp []byte
	for from := info.Start; from < info.End; from += width {
		to := min(from+width, info.End)
		delayed := slices.IndexFunc(lateDays, func(days int64) bool {
			at := info.End - days*24*time.Hour.Milliseconds()
			return from <= at && at < to
		})
		for i, t := range targets {
			var samples int
			raw, samples = t.appendScrapes(raw[:0], from, to)
			comp = snappy.Encode(comp[:cap(comp)], raw)
			dst := w
			if delayed >= 0 && delayed%len(targets) == i {
				dst = late
			}
			if err := dst.Add(i%o.Lanes, samples, comp); err != nil {
				return Info{}, err
			}
		}
	}
	info.Samples, info.Bodies, info.Bytes = w.info.Samples+late.info.Samples, w.info.Bodies+late.info.Bodies, w.info.Bytes+late.info.Bytes
	return info, nil
}

// appendScrapes appends a write request with the scrapes that are scheduled in [from, to), and
// returns its number of samples.
func (t *target) appendScrapes(dst []byte, from, to int64) (_ []byte, samples int) {
	const maxDelay = 50
	add := func(series int, ts int64, v float64) {
		t.samples[series] = appendSample(t.samples[series], v, ts)
		samples++
	}
	for at := from + t.offset; at+maxDelay < to; at += t.interval {
		ts := at
		if t.rnd.unit() < 0.1 {
			ts += 1 + int64(t.rnd.next()%maxDelay)
		}
		if t.failing == 0 && t.rnd.unit() < float64(t.interval)/float64(meanUptime.Milliseconds()) {
			t.failing = 1 + int(t.rnd.next()%12)
			t.restart(at)
			for i := reportSeries; i < len(t.labels); i++ {
				add(i, ts, math.Float64frombits(value.StaleNaN))
			}
		}
		row := t.scrape(at)
		for i, v := range row {
			add(i, ts, v)
		}
	}
	for i, encoded := range t.samples {
		if len(encoded) > 0 {
			dst = protowire.AppendTag(dst, 1, protowire.BytesType)
			dst = protowire.AppendVarint(dst, uint64(len(t.labels[i])+len(encoded)))
			dst = append(append(dst, t.labels[i]...), encoded...)
			t.samples[i] = encoded[:0]
		}
	}
	return dst, samples
}
