package ingest

import (
	"testing"

	"github.com/prometheus/prometheus/prompb"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
)

func TestHistogramsAreDecodedWithoutAllocations(t *testing.T) {
	const samples = 100
	v1 := prompb.WriteRequest{Timeseries: []prompb.TimeSeries{{Labels: []prompb.Label{{Name: "__name__", Value: "m"}}}}}
	v2 := writev2.Request{Symbols: []string{"", "__name__", "m"}, Timeseries: []writev2.TimeSeries{{LabelsRefs: []uint32{1, 2}}}}
	s1, s2 := &v1.Timeseries[0], &v2.Timeseries[0]
	for i := range int64(samples) {
		h, fh := tsdbutil.GenerateTestHistogram(i*i*i), tsdbutil.GenerateTestCustomBucketsFloatHistogram(i)
		s1.Histograms = append(s1.Histograms, prompb.FromIntHistogram(2*i, h), prompb.FromFloatHistogram(2*i+1, fh))
		s2.Histograms = append(s2.Histograms, writev2.FromIntHistogram(0, 2*i, h), writev2.FromFloatHistogram(0, 2*i+1, fh))
	}
	for name, c := range map[string]struct {
		marshal func() ([]byte, error)
		decode  func(*decoder) error
	}{"1.0": {v1.Marshal, (*decoder).decodeV1}, "2.0": {v2.Marshal, (*decoder).decodeV2}} {
		var err error
		d := newDecoder()
		if d.body, err = c.marshal(); err != nil {
			t.Fatal(err)
		}
		allocations := testing.AllocsPerRun(20, func() {
			d.reset(1 << 20)
			err = c.decode(d)
		})
		if err != nil || allocations > 0 || len(d.batch.Hist) != 2*samples {
			t.Fatalf("%s: %d histograms, %v allocations: %v", name, len(d.batch.Hist), allocations, err)
		}
		for i := range int64(samples) {
			if !d.batch.Hist[2*i].H.Equals(tsdbutil.GenerateTestHistogram(i*i*i)) || !d.batch.Hist[2*i+1].FH.Equals(tsdbutil.GenerateTestCustomBucketsFloatHistogram(i)) {
				t.Fatalf("%s: sample %d differs", name, i)
			}
		}
	}
}
