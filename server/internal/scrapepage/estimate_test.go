package scrapepage

import (
	"bytes"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/textparse"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/strandline-db/strandline/server/ingest"
)

// FuzzScrapedBody checks that Prometheus' parsers do not panic on a response that passes the check,
// and that the estimated memory covers the series that they produce.
func FuzzScrapedBody(f *testing.F) {
	types := []string{"text/plain", "application/openmetrics-text", "application/vnd.google.protobuf"}
	label := []*dto.LabelPair{{Name: new("a"), Value: new("b")}}
	histogram := &dto.Metric{Label: label, Histogram: &dto.Histogram{SampleCount: new(uint64(2)),
		Bucket:       []*dto.Bucket{{UpperBound: new(1.0), Exemplar: &dto.Exemplar{Label: label}}, {UpperBound: new(2.0)}},
		PositiveSpan: []*dto.BucketSpan{{Offset: new(int32(1)), Length: new(uint32(3))}}, PositiveDelta: []int64{1, -1, 1}}}
	var families bytes.Buffer
	for _, family := range []*dto.MetricFamily{
		{Name: new("h"), Type: dto.MetricType_HISTOGRAM.Enum(), Metric: []*dto.Metric{histogram, histogram}},
		{Name: new("s"), Type: dto.MetricType_SUMMARY.Enum(), Metric: []*dto.Metric{{Summary: &dto.Summary{Quantile: []*dto.Quantile{{}}}}}},
		{Name: new("empty")},
	} {
		_, err := protodelim.MarshalTo(&families, family)
		require.NoError(f, err)
	}
	for options := range uint8(8) {
		f.Add([]byte("# TYPE h histogram\nh_bucket{le=\"1\"} 1\nh_count 1\n# HELP \"a\nb\" c\na{b=\"\\\"\n#\"} 1\n"), uint8(0), options)
		f.Add([]byte("# TYPE a counter\na_total{b=\"c\"} 1 # {d=\"e\"} 1\n# EOF\n"), uint8(1), options)
		f.Add(families.Bytes(), uint8(2), options)
	}
	f.Fuzz(func(t *testing.T, body []byte, format, options uint8) {
		o := textparse.ParserOptions{ConvertClassicHistogramsToNHCB: options&1 != 0, IgnoreNativeHistograms: options&2 != 0,
			KeepClassicOnClassicAndNativeHistograms: options&4 != 0}
		memory, err := ingest.CheckScraped(t.Context(), body, int64(len(body)), 1<<20, format%3 == 2, o.ConvertClassicHistogramsToNHCB)
		if err != nil {
			return
		}
		p, err := textparse.New(bytes.Clone(body), types[format%3], nil, o)
		require.NoError(t, err)
		for entry, err := p.Next(); err == nil; entry, err = p.Next() {
			switch entry {
			case textparse.EntrySeries:
				p.Series()
			case textparse.EntryHistogram:
				p.Histogram()
			default:
				continue
			}
			var ls labels.Labels
			p.Labels(&ls)
			for p.Exemplar(&exemplar.Exemplar{}) {
				memory--
			}
			memory -= int64(ls.ByteSize())
			require.GreaterOrEqual(t, memory, int64(0))
		}
	})
}
