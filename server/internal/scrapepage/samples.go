package scrapepage

import (
	"fmt"
	"hash/maphash"
	"math"
	"time"

	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// maxAhead is how far the timestamp of a sample can be after that of its scrape, in milliseconds.
const maxAhead = int64(10 * time.Minute / time.Millisecond)

// sample is a sample of a Result. It has no pointers, so the garbage collector skips it.
type sample struct {
	time    int64
	start   int64 // as stored; 0 if there is none
	value   float64
	line    int32 // position in Page.lines after the scrape
	extra   int32 // position in Result.extras plus 1; 0 for a float without exemplars
	tracked bool  // its series gets a stale marker when it disappears
	isNew   bool  // it has added its line
}

// extra is the histogram and the exemplars of a sample.
type extra struct {
	h           *histogram.Histogram
	fh          *histogram.FloatHistogram
	from, to    int    // in Result.exemplars
	fingerprint uint32 // of the exemplars; 0 if there are none
}

// addKnown processes a sample of the line at a position. d may be nil.
func (s *scan) addKnown(position int, p point, d *details) error {
	r := s.result
	r.scraped++
	repeated := s.page.lines.visit(position)
	l := &s.page.lines.lines[position]
	if l.value == nil {
		return nil
	}
	p = s.withTime(p)
	if repeated && !p.hasTime {
		r.RepeatedLines++
		r.kept++
		return nil
	}
	admitted, err := s.admit(p, d)
	if err != nil {
		return err
	}
	r.kept++
	if !admitted || s.limitErr != nil {
		return nil
	}
	if repeated {
		if err := s.growRepeated(l.value); err != nil {
			return err
		}
	}
	return s.store(l.rank, p, d)
}

// addNew processes a sample of a line that is not in the table. d may be nil.
func (s *scan) addNew(id lineID, metric uint32, exposed labels.Labels, p point, d *details) error {
	r := s.result
	r.scraped++
	lines := &s.page.lines
	ls, err := s.page.rules.apply(s.builder, exposed, s.page.targetLabels)
	if err != nil {
		return err
	}
	if ls.IsEmpty() {
		lines.add(id, metric, nil)
		return s.growLines(droppedLineBytes)
	}
	p = s.withTime(p)
	admitted, err := s.admit(p, d)
	if err != nil {
		return err
	}
	if name, repeated := ls.HasDuplicateLabelNames(); admitted && repeated {
		return fmt.Errorf("label name %q is not unique: invalid sample", name)
	}
	r.kept++
	if !admitted || s.limitErr != nil {
		return s.growTemporary(seriesLineBytes) // limits the time for lines that are only counted
	}
	r.added++
	s.key = model.AppendKey(s.key[:0], ls)
	s.newKeyBytes += int64(len(s.key))
	if err := s.checkKeyBytes(s.newKeyBytes); err != nil {
		return err
	}
	position := lines.add(id, metric, s.keys.newSeries(s.key))
	if err := s.growLines(seriesLineBytes); err != nil {
		return err
	}
	err = s.store(lines.lines[position].rank, p, d)
	r.samples[len(r.samples)-1].isNew = true
	return err
}

// withTime gives a point the time of the scrape, unless it has a timestamp that is honored.
func (s *scan) withTime(p point) point {
	if !p.hasTime || !s.page.job.HonorTimestamps {
		p.time = s.result.Time
		p.hasTime = false
	}
	return p
}

// admit applies the limits to a sample. A scrape that exceeds one continues, so that it reports the number of all samples.
func (s *scan) admit(p point, d *details) (admitted bool, err error) {
	job := s.page.job
	if d.isHistogram() {
		fits, err := d.reduce(maxSchema(job.NativeHistogramMinBucketFactor), int(job.NativeHistogramBucketLimit))
		if err != nil {
			return false, err
		}
		if !fits {
			s.exceed(ErrBucketLimit)
			return false, nil
		}
	}
	s.admitted++
	if job.SampleLimit > 0 && s.admitted > job.SampleLimit {
		s.exceed(ErrSampleLimit)
		return false, nil
	}
	if p.time > s.result.Time+maxAhead {
		s.result.TooNew++
		return false, nil
	}
	if d.isHistogram() {
		return true, d.validate()
	}
	return true, nil
}

// exceed records that a limit is exceeded. The sample limit takes precedence.
func (s *scan) exceed(limit error) {
	if s.limitErr != ErrSampleLimit {
		s.limitErr = limit
	}
}

// store adds a sample to the result. rank is that of its line.
func (s *scan) store(rank uint32, p point, d *details) error {
	r := s.result
	x := sample{time: p.time, start: p.start, value: p.value, line: int32(rank - 1), tracked: !p.hasTime || s.page.job.TrackTimestampsStaleness}
	if d == nil {
		r.samples = append(r.samples, x)
		return nil
	}
	size := int64(extraBytes + 8*d.buckets())
	from := len(r.exemplars)
	for _, e := range d.exemplars {
		stored := model.Exemplar{T: p.time, Value: e.Value, Labels: model.AppendKey(nil, e.Labels)}
		if e.HasTs {
			stored.T = e.Ts
		}
		r.exemplars = append(r.exemplars, stored)
		size += exemplarBytes + int64(cap(stored.Labels))
	}
	r.extras = append(r.extras, extra{d.h, d.fh, from, len(r.exemplars), fingerprint(s.hasher.low, d.exemplars)})
	x.extra = int32(len(r.extras))
	r.samples = append(r.samples, x)
	return s.growTemporary(size)
}

// fingerprint identifies the exemplars of a sample, so that they are stored once, however long the target exposes them.
func fingerprint(seed maphash.Seed, exemplars []exemplar.Exemplar) (sum uint32) {
	for _, e := range exemplars {
		sum = uint32(maphash.Comparable(seed, [4]uint64{uint64(sum), e.Labels.Hash(), math.Float64bits(e.Value), uint64(e.Ts)})) | 1
	}
	return sum
}
