package diskdata

import (
	"encoding/binary"
	"errors"
	"math"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/bench/workload"
)

// Digest summarizes a set of samples, independently of their order. Digests can be compared with ==.
type Digest struct {
	Samples int64
	NaNs    int64  // including stale markers; part of Samples
	Sum     uint64 // of a hash of each sample's labels, timestamp and value bits
}

// Add adds the samples of a series, whose labels must be sorted.
func (d *Digest) Add(s *prompb.TimeSeries) {
	var buf [24]byte
	binary.LittleEndian.PutUint64(buf[:], xxhash.Sum64String(seriesKey(s.Labels)))
	for _, sample := range s.Samples {
		binary.LittleEndian.PutUint64(buf[8:], uint64(sample.Timestamp))
		binary.LittleEndian.PutUint64(buf[16:], math.Float64bits(sample.Value))
		d.Sum += xxhash.Sum64(buf[:])
		if math.IsNaN(sample.Value) {
			d.NaNs++
		}
	}
	d.Samples += int64(len(s.Samples))
}

// seriesKey identifies a series. A label with an empty value is the same as none.
func seriesKey(labels []prompb.Label) string {
	var key strings.Builder
	for _, l := range labels {
		if l.Value != "" {
			key.WriteString(l.Name)
			key.WriteByte(0xff)
			key.WriteString(l.Value)
			key.WriteByte(0xff)
		}
	}
	return key.String()
}

// Summary describes a workload file.
type Summary struct {
	Digest
	Series     int
	MinT, MaxT int64 // milliseconds, inclusive
}

// Summarize reads workload files with one lane.
func Summarize(paths ...string) (Summary, error) {
	sum := Summary{MinT: math.MaxInt64, MaxT: math.MinInt64}
	keys := map[string]bool{}
	add := func(s *prompb.TimeSeries) {
		keys[seriesKey(s.Labels)] = true
		sum.Add(s)
		sum.MinT = min(sum.MinT, s.Samples[0].Timestamp)
		sum.MaxT = max(sum.MaxT, s.Samples[len(s.Samples)-1].Timestamp)
	}
	for _, path := range paths {
		if err := eachSeries(path, add); err != nil {
			return sum, err
		}
	}

	sum.Series = len(keys)
	return sum, nil
}

// eachSeries calls fn for each series with samples in each request of a workload file with one lane. The series
// is valid only during the call.
func eachSeries(path string, fn func(*prompb.TimeSeries)) (err error) {
	file, err := workload.Open(path, 1)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	var compressed, raw []byte
	for _, body := range file.Lane(0) {
		if compressed, err = file.Read(body, compressed); err != nil {
			return err
		}
		if raw, err = snappy.Decode(raw[:cap(raw)], compressed); err != nil {
			return err
		}
		if err := eachSeriesInRequest(raw, fn); err != nil {
			return err
		}
	}
	return nil
}

// eachSeriesInRequest decodes one series at a time, because allocating all samples is several times slower.
func eachSeriesInRequest(request []byte, fn func(*prompb.TimeSeries)) error {
	const seriesField = 1
	var s prompb.TimeSeries
	for len(request) > 0 {
		field, _, size := protowire.ConsumeField(request)
		if size < 0 {
			return protowire.ParseError(size)
		}
		message, _ := protowire.ConsumeBytes(request[protowire.SizeTag(field):size])
		request = request[size:]
		if field != seriesField {
			continue
		}
		s = prompb.TimeSeries{Labels: s.Labels[:0], Samples: s.Samples[:0]}
		if err := s.Unmarshal(message); err != nil {
			return err
		}
		if len(s.Samples) > 0 {
			fn(&s)
		}
	}
	return nil
}
