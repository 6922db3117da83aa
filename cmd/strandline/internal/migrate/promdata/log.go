package promdata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path/filepath"
	"slices"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/tsdb/record"
	"github.com/prometheus/prometheus/tsdb/tombstones"
	"github.com/prometheus/prometheus/tsdb/wlog"

	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// gathered is how many samples of the log are sorted by series at a time.
const gathered = 1_000_000

// log reads what is in no block yet: the write-ahead log, which begins with a checkpoint, and the log
// of samples that came late. A series' samples lie scattered in it, and are gathered before they are
// emitted.
type log struct {
	dir  string
	o    *Options
	minT int64 // older samples of the write-ahead log lie in blocks, or were deleted there

	decoder record.Decoder
	keys    map[chunks.HeadSeriesRef][]byte // of the series that are wanted
	deleted map[chunks.HeadSeriesRef]tombstones.Intervals
	samples []sample
	told    map[string]bool // metrics of which the metadata was emitted
	series  transfer.Series
	damage  damage
	emit    func(*model.Batch) error
}

// sample is a float, a histogram or an exemplar of the log.
type sample struct {
	ref      chunks.HeadSeriesRef
	st, t    int64 // st is the start timestamp of a float, or 0
	v        float64
	hist     *model.HistogramSample
	exemplar *model.Exemplar
}

// segment is a file of a log.
type segment struct {
	path string
	late bool
}

// segments lists the log's files, in order.
func (l *log) segments() ([]segment, error) {
	wal := filepath.Join(l.dir, "wal")
	from := 0
	var out []segment
	add := func(dir string, from int, late bool) error {
		first, last, err := wlog.Segments(dir)
		if err != nil || last < 0 {
			return err
		}
		for i := max(first, from); i <= last; i++ {
			out = append(out, segment{wlog.SegmentName(dir, i), late})
		}
		return nil
	}
	checkpoint, last, err := wlog.LastCheckpoint(wal)
	switch {
	case err == nil:
		from = last + 1
		if !exists(wlog.SegmentName(wal, from)) {
			out = append(out, segment{path: wlog.SegmentName(wal, from)}) // replay reports it as missing
		}
		if err := add(checkpoint, 0, false); err != nil {
			return nil, err
		}
	case !errors.Is(err, record.ErrNotFound):
		return nil, err
	}
	if err := add(wal, from, false); err != nil {
		return nil, err
	}
	if late := filepath.Join(l.dir, "wbl"); exists(late) {
		err = add(late, 0, true)
	} else {
		err = nil
	}
	return out, err
}

// size returns the bytes that read goes through.
func (l *log) size() (size int64) {
	files, _ := l.segments() // read tells the error
	for _, s := range files {
		size += fileSize(s.path)
	}
	return size
}

func (l *log) read(ctx context.Context, emit func(*model.Batch) error, done func(int64)) error {
	files, err := l.segments()
	if err != nil {
		return fmt.Errorf("%w all of the WAL in %s: %w", transfer.ErrDamaged, l.dir, err)
	}
	l.decoder = record.NewDecoder(nil, slog.New(slog.DiscardHandler))
	l.keys, l.deleted, l.told = map[chunks.HeadSeriesRef][]byte{}, map[chunks.HeadSeriesRef]tombstones.Intervals{}, map[string]bool{}
	l.emit = emit
	if cut, ok, err := wlog.ReadMinValidTime(filepath.Join(l.dir, "wal")); err == nil && ok {
		l.minT = max(l.minT, cut)
	}
	// A deletion covers what was written before it.
	for _, s := range files {
		if err := l.replay(ctx, s, l.deletion); err != nil {
			return err
		}
	}
	l.damage = damage{} // it is met again
	for _, s := range files {
		minT := l.minT
		if s.late {
			minT = math.MinInt64
		}
		if err := l.replay(ctx, s, func(rec []byte) error { return l.take(rec, max(minT, l.o.MinT)) }); err != nil {
			return err
		}
		done(fileSize(s.path))
	}
	if l.damage.places > 0 {
		if err := l.headChunks(); err != nil {
			return err
		}
	}
	if err := l.flush(); err != nil {
		return err
	}
	return l.damage.err("the WAL in " + l.dir)
}

// replay gives each record of a segment to take, as far as the segment can be read.
func (l *log) replay(ctx context.Context, s segment, take func([]byte) error) error {
	file, err := wlog.OpenReadSegment(s.path)
	if err != nil {
		l.damage.add(err)
		return nil
	}
	in := wlog.NewSegmentBufReader(file)
	defer in.Close()
	r := wlog.NewReader(in)
	for r.Next() {
		if err := take(r.Record()); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
	}
	if r.Err() != nil {
		l.damage.add(r.Err())
	}
	return nil
}

// deletion notes what a record deletes.
func (l *log) deletion(rec []byte) error {
	if l.decoder.Type(rec) != record.Tombstones {
		return nil
	}
	stones, err := l.decoder.Tombstones(rec, nil)
	if err != nil {
		l.damage.add(err)
	}
	for _, s := range stones {
		ref := chunks.HeadSeriesRef(s.Ref)
		for _, in := range s.Intervals {
			l.deleted[ref] = l.deleted[ref].Add(in)
		}
	}
	return nil
}

// take gathers what a record holds from minT on.
func (l *log) take(rec []byte, minT int64) error {
	var err error
	switch l.decoder.Type(rec) {
	case record.Series:
		err = l.takeSeries(rec)
	case record.Samples, record.SamplesV2:
		var list []record.RefSample
		list, err = l.decoder.Samples(rec, nil)
		for _, s := range list {
			l.gather(sample{ref: s.Ref, st: s.ST, t: s.T, v: s.V}, minT)
		}
	case record.HistogramSamples, record.CustomBucketsHistogramSamples, record.HistogramSamplesV2:
		var list []record.RefHistogramSample
		list, err = l.decoder.HistogramSamples(rec, nil)
		for _, s := range list {
			l.gather(sample{ref: s.Ref, t: s.T, hist: &model.HistogramSample{T: s.T, ST: s.ST, H: s.H}}, minT)
		}
	case record.FloatHistogramSamples, record.CustomBucketsFloatHistogramSamples, record.FloatHistogramSamplesV2:
		var list []record.RefFloatHistogramSample
		list, err = l.decoder.FloatHistogramSamples(rec, nil)
		for _, s := range list {
			l.gather(sample{ref: s.Ref, t: s.T, hist: &model.HistogramSample{T: s.T, ST: s.ST, FH: s.FH}}, minT)
		}
	case record.Exemplars:
		var list []record.RefExemplar
		list, err = l.decoder.Exemplars(rec, nil)
		for _, s := range list {
			l.gather(sample{ref: s.Ref, t: s.T, exemplar: &model.Exemplar{T: s.T, Value: s.V, Labels: model.AppendKey(nil, s.Labels)}}, l.o.MinT)
		}
	case record.Metadata:
		return l.describe(rec)
	}
	if err != nil {
		l.damage.add(err)
	}
	if len(l.samples) < gathered {
		return nil
	}
	return l.flush()
}

// takeSeries notes the series that a record names. A number may come again for another series.
func (l *log) takeSeries(rec []byte) error {
	list, err := l.decoder.Series(rec, nil)
	for _, s := range list {
		key, wanted := l.o.key(s.Labels)
		if old, ok := l.keys[s.Ref]; ok && string(old) != string(key) {
			if err := l.flush(); err != nil {
				return err
			}
		}
		delete(l.keys, s.Ref)
		if wanted {
			l.keys[s.Ref] = key
		}
	}
	return err
}

func (l *log) gather(s sample, minT int64) {
	if _, wanted := l.keys[s.ref]; wanted && s.t >= minT && s.t <= l.o.MaxT && !transfer.Deleted(l.deleted[s.ref], s.t) {
		l.samples = append(l.samples, s)
	}
}

// flush emits what was gathered, series by series.
func (l *log) flush() error {
	slices.SortStableFunc(l.samples, func(a, b sample) int { return cmp.Compare(a.ref, b.ref) })
	for i := range l.samples {
		s := &l.samples[i]
		switch {
		case s.exemplar != nil:
			l.series.AddExemplar(*s.exemplar)
		case s.hist != nil:
			l.series.AddHistogramSample(*s.hist)
		default:
			l.series.AddWithStart(s.st, s.t, s.v)
		}
		if i+1 == len(l.samples) || l.samples[i+1].ref != s.ref {
			l.series.Key = l.keys[s.ref]
			if err := l.series.Emit(l.emit); err != nil {
				return err
			}
		}
	}
	clear(l.samples)
	l.samples = l.samples[:0]
	return nil
}

// describe emits the metadata of metrics, each once.
func (l *log) describe(rec []byte) error {
	list, err := l.decoder.Metadata(rec, nil)
	if err != nil {
		l.damage.add(err)
	}
	var b model.Batch
	for _, m := range list {
		kind := string(record.ToMetricType(m.Type))
		name := ingest.FamilyName(string(model.KeyValue(l.keys[m.Ref], common.MetricNameLabel)), kind)
		if name != "" && !l.told[name] {
			l.told[name] = true
			b.Metadata = append(b.Metadata, model.Metadata{Metric: name, Type: kind, Help: m.Help, Unit: m.Unit})
		}
	}
	return l.emit(&b)
}
