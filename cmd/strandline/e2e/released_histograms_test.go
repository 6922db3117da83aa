package e2e

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"
)

// TestReleasedClusterWithHistogramSums queries native histograms from a node without shards while the
// other nodes are upgraded. The result is always the same, and the sum is always pushed down.
//
//tier:released
func TestReleasedClusterWithHistogramSums(t *testing.T) {
	t.Parallel()
	needRelease(t, *latest)
	c := &trio{dir: t.TempDir(), programs: [3]string{*latest, *latest, *latest}, more: func(string) []string { return []string{"--shards", "4"} }}
	c.place(t)
	c.form(t)
	var req prompb.WriteRequest
	for i := range int32(12) {
		req.Timeseries = append(req.Timeseries, prompb.TimeSeries{
			Labels: []prompb.Label{{Name: "__name__", Value: "h"}, {Name: "i", Value: fmt.Sprint(i)}},
			Histograms: []prompb.Histogram{{Timestamp: 1000, Count: &prompb.Histogram_CountInt{CountInt: 2}, Sum: 3,
				PositiveSpans: []prompb.BucketSpan{{Offset: i % 2, Length: 1}}, PositiveDeltas: []int64{2}}}})
	}
	body, err := req.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	if status, text, err := post(t.Context(), http.DefaultClient, c.nodes[0].base, v1, snappy.Encode(nil, body)); err != nil || status != http.StatusNoContent {
		t.Fatalf("%v %d %s", err, status, text)
	}
	n4 := c.fourth(t)
	for upgraded := 0; upgraded <= len(c.nodes); upgraded++ {
		if i := upgraded - 1; i >= 0 {
			c.nodes[i].terminate(t)
			c.programs[i] = program
			c.launch(t, i)
			c.await(t, i)
		}
		await(t, fmt.Sprint("the sum after ", upgraded, " upgrades"), func() error {
			const want = `{"count":"24","sum":"36","buckets":[[0,"0.5","1","12"],[0,"1","2","12"]]}`
			text, err := get(t.Context(), n4.base+"/api/v1/query?trace=1&time=2&query="+url.QueryEscape("sum(h)"))
			if err != nil {
				return err
			}
			if !strings.Contains(text, want) {
				t.Fatalf("after %d upgrades: %s", upgraded, text)
			}
			if strings.Contains(text, "fell back to reading raw samples") {
				return fmt.Errorf("unexpected trace: %s", text)
			}
			return nil
		})
	}
}
