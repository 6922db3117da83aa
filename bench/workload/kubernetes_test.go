package workload

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
	"github.com/stretchr/testify/require"
)

func TestKubernetes(t *testing.T) {
	const pods, scrapes, seriesPerPod = 60, 300, 16
	path := filepath.Join(t.TempDir(), "bodies")
	info, err := Kubernetes(path, KubernetesOptions{Pods: pods, Lifetime: 30 * time.Minute, Span: scrapes * time.Minute,
		Interval: time.Minute, ScrapesPerBody: 7, Lanes: 1, End: time.Unix(1_700_000_000, 0)})
	require.NoError(t, err)
	f, err := Open(path, 1)
	require.NoError(t, err)
	defer f.Close()

	last, samples := map[string]prompb.Sample{}, 0
	for _, b := range f.Lane(0) {
		body, err := f.Read(b, nil)
		require.NoError(t, err)
		raw, err := snappy.Decode(nil, body)
		require.NoError(t, err)
		var req prompb.WriteRequest
		require.NoError(t, req.Unmarshal(raw))
		for _, ts := range req.Timeseries {
			ls := ts.ToLabels(&labels.ScratchBuilder{}, nil)
			key := ls.String()
			if name, has := ls.HasDuplicateLabelNames(); has {
				t.Fatalf("%s has the label %s twice", key, name)
			}
			for _, s := range ts.Samples {
				if s.Timestamp <= last[key].Timestamp || s.Timestamp < info.Start || s.Timestamp > info.End {
					t.Fatalf("%s: the sample at %d is out of order or out of range", key, s.Timestamp)
				}
				last[key] = s
				samples++
			}
		}
	}
	require.Equal(t, pods*scrapes*seriesPerPod, samples)
	require.EqualValues(t, samples, info.Samples)
	require.Len(t, last, info.Series)
	require.InEpsilon(t, pods*seriesPerPod*(1+scrapes/30), info.Series, 0.15, "the mean lifetime is wrong")
	for key, s := range last {
		if s.Timestamp < info.End-time.Minute.Milliseconds() && !value.IsStaleNaN(s.Value) {
			t.Fatalf("%s ends without a stale marker", key)
		}
	}
}
