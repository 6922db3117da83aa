package ingest

import (
	"bytes"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// requestWithTemporality returns a 2.0 request with a float and a histogram from 1000 to 2000, which have a value in
// temporality.RemoteWriteField.
func requestWithTemporality(t testing.TB, typ writev2.Metadata_MetricType, recorded int64) []byte {
	field := protowire.AppendVarint(protowire.AppendTag(nil, temporality.RemoteWriteField, protowire.VarintType), uint64(recorded))
	h := writev2.FromIntHistogram(1000, 2000, tsdbutil.GenerateTestHistogram(1))
	h.XXX_unrecognized = field
	req := writev2.Request{Symbols: []string{"", "__name__", "m"}, Timeseries: []writev2.TimeSeries{{
		LabelsRefs: []uint32{1, 2},
		Samples:    []writev2.Sample{{Value: 1, Timestamp: 2000, StartTimestamp: 1000, XXX_unrecognized: field}},
		Histograms: []writev2.Histogram{h},
		Metadata:   writev2.Metadata{Type: typ},
	}}}
	body, err := req.Marshal()
	require.NoError(t, err)
	return body
}

func TestTemporalityOfRemoteWrite(t *testing.T) {
	const counter, untyped = writev2.Metadata_METRIC_TYPE_COUNTER, writev2.Metadata_METRIC_TYPE_UNSPECIFIED
	delta := temporality.Delta.Offset()
	for name, c := range map[string]struct {
		typ            writev2.Metadata_MetricType
		recorded, want int64
	}{
		"counter":                 {counter, 0, temporality.Cumulative.Offset() + 1000},
		"untyped":                 {untyped, 0, temporality.Unspecified.Offset() + 1000},
		"delta":                   {untyped, delta + 1000, delta + 1000},
		"delta that starts later": {untyped, delta + 3000, delta + 1999},
		"invalid field":           {counter, -1, temporality.Cumulative.Offset() + 1000},
	} {
		d := newDecoder()
		require.NoError(t, decodeBody(d, protocolV2, requestWithTemporality(t, c.typ, c.recorded)), name)
		require.Equal(t, []int64{c.want}, d.batch.ST, name)
		require.Equal(t, c.want, d.batch.Hist[0].ST, name)
	}
}

func TestTemporalityInJSONLines(t *testing.T) {
	var c model.Columns
	var want []int64
	for i, kind := range []temporality.Kind{temporality.Delta, temporality.Delta, temporality.Unrecorded, temporality.Cumulative, temporality.Unspecified} {
		at := int64(1000 * (i + 1))
		c.T = append(c.T, at)
		c.V = append(c.V, 1)
		c.ST = append(c.ST, temporality.Record(kind, at, 500))
		c.Hist = append(c.Hist, model.HistogramSample{T: at + 1, ST: c.ST[i], H: tsdbutil.GenerateTestHistogram(1)})
		want = append(want, c.ST[i])
	}
	var text bytes.Buffer
	require.NoError(t, WriteJSONLines(&text, labels.FromStrings("__name__", "m"), &c))
	require.Contains(t, text.String(), `"start_timestamps":[500,500]`)
	var floats, histograms []int64
	require.NoError(t, ParseJSONLines(&text, func(b *model.Batch) error {
		floats = append(floats, b.ST...)
		for _, h := range b.Hist {
			histograms = append(histograms, h.ST)
		}
		return nil
	}))
	require.Equal(t, want, floats)
	require.Equal(t, want, histograms)

	for fields, message := range map[string]string{
		`"sample_temporality":"Delta"`: "sample_temporality must be",
		`"sample_temporality":"delta","downsampled":{"dropped":[0],"excess":[0],"before":9}`: "deltas cannot be downsampled",
	} {
		line := `{"metric":{"__name__":"m"},"values":[1],"timestamps":[5],` + fields + "}"
		require.ErrorContains(t, ParseJSONLines(strings.NewReader(line), func(*model.Batch) error { return nil }), message)
	}
}
