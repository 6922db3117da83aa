package workload

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
)

// readSeries returns the samples in a file by series, in the order in which they are sent.
func readSeries(t *testing.T, path string) (series map[string][]prompb.Sample, samples int64) {
	t.Helper()
	f, err := Open(path, 1)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	series = map[string][]prompb.Sample{}
	for _, b := range f.Lane(0) {
		body, err := f.Read(b, nil)
		if err == nil {
			body, err = snappy.Decode(nil, body)
		}
		var req prompb.WriteRequest
		if err == nil {
			err = req.Unmarshal(body)
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, ts := range req.Timeseries {
			var key string
			for _, l := range ts.Labels {
				if l.Name != "env" && l.Name != "job" && l.Name != "region" {
					key += l.Value + " "
				}
			}
			series[key] = append(series[key], ts.Samples...)
			samples += int64(len(ts.Samples))
		}
	}
	return series, samples
}

func TestHistory(t *testing.T) {
	path, latePath := filepath.Join(t.TempDir(), "bodies"), filepath.Join(t.TempDir(), "late")
	const interval = 10 * time.Minute
	info, err := History(path, latePath, HistoryOptions{Targets: 2, Span: 40 * 24 * time.Hour, Interval: interval, Lanes: 1, End: time.Unix(1_700_000_000, 0)})
	if err != nil {
		t.Fatal(err)
	}
	series, samples := readSeries(t, path)
	_, late := readSeries(t, latePath)
	if len(series) != 100 || info.Series != 100 || late == 0 || samples+late != info.Samples {
		t.Fatalf("got %d series with %d samples and %d late samples, described as %+v", len(series), samples, late, info)
	}
	const host = " host-00000.example.net:9100 "
	for name, want := range map[string]float64{"node_memory_MemTotal_bytes": 16 << 30, "process_max_fds": 65536, "up": 1} {
		if got := series[name+host][0].Value; got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
	var stale, resets, delayed int
	counter := series["http_request_duration_seconds_count"+host]
	for i, s := range counter[1:] {
		prev := counter[i]
		switch {
		case s.Timestamp <= prev.Timestamp || s.Timestamp > info.End:
			t.Fatalf("timestamp %d follows %d", s.Timestamp, prev.Timestamp)
		case value.IsStaleNaN(s.Value):
			stale++
		case value.IsStaleNaN(prev.Value) && s.Value < counter[i-1].Value:
			resets++
		case s.Value < prev.Value:
			t.Fatalf("the counter decreases without a restart at %d", s.Timestamp)
		case (s.Timestamp-prev.Timestamp)%interval.Milliseconds() != 0:
			delayed++
		}
	}
	if stale == 0 || resets == 0 || delayed == 0 {
		t.Errorf("got %d stale markers, %d resets and %d delayed scrapes, want some of each", stale, resets, delayed)
	}
}
