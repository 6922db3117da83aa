package ingest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// parseStarts returns the name, the timestamp and the start of each sample in a text, and the number of batches.
func parseStarts(t *testing.T, f Format, text string) (samples []string, batches int) {
	require.NoError(t, Parse(f, strings.NewReader(text), 9000, func(b *model.Batch) error {
		batches++
		for _, s := range b.Series {
			for i := s.From; i < s.To; i++ {
				start := b.StartAt(i)
				require.True(t, start == 0 || temporality.Of(start) == temporality.Cumulative)
				samples = append(samples, fmt.Sprintf("%s %d %d", model.KeyValue(s.Key, metricName), b.T[i], temporality.Start(start)))
			}
		}
		return nil
	}))
	return samples, batches
}

func TestCreatedLinesBecomeStarts(t *testing.T) {
	const text = `# TYPE c counter
c_total{id="none"} 1
c_total{id="restarted"} 5 20
c_created{id="restarted"} 10 20
c_total{id="restarted"} 1 40
c_created{id="restarted"} 30 40
c_total{id="restarted"} 2 50
c_created{id="before"} 2
c_total{id="before"} 1
# TYPE h histogram
h_bucket{le="+Inf"} 1 60
h_count 1 60
h_created 3
# TYPE kube_pod_created gauge
kube_pod_created 4
# EOF
`
	got, _ := parseStarts(t, OpenMetrics, text)
	require.Equal(t, []string{"c_total 9000 0", "c_total 20000 10000", "c_total 40000 30000", "c_total 50000 0", "c_total 9000 2000",
		"h_bucket 60000 3000", "h_count 60000 3000", "kube_pod_created 9000 0"}, got)

	got, _ = parseStarts(t, Prometheus, "# TYPE h histogram\nh_count 1\nh_created 3\n")
	require.Equal(t, []string{"h_count 9000 0", "h_created 9000 0"}, got, "only OpenMetrics declares starts")
}

func TestStartsSurviveTheEndOfABatch(t *testing.T) {
	const metrics = batchSamples / 2
	var text strings.Builder
	var want []string
	text.WriteString("# TYPE h histogram\n")
	for i := range metrics {
		for _, series := range []string{`h_bucket{le="+Inf",`, "h_count{", "h_sum{", "h_created{"} {
			fmt.Fprintf(&text, "%sid=\"%020d\"} %d\n", series, i, i+1)
		}
		for _, name := range []string{"h_bucket", "h_count", "h_sum"} {
			want = append(want, fmt.Sprintf("%s 9000 %d", name, 1000*(i+1)))
		}
	}

	got, batches := parseStarts(t, OpenMetrics, text.String()+"# EOF\n")
	require.Greater(t, batches, 1)
	require.Equal(t, want, got)
}
