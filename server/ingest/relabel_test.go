package ingest

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/golang/snappy"
	"github.com/prometheus/client_golang/prometheus/testutil"
	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/relabel"
	writev2 "github.com/prometheus/prometheus/prompb/io/prometheus/write/v2"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"

	"github.com/strandline-db/strandline/shard/model"
)

func TestDroppedSamplesCountAsWritten(t *testing.T) {
	s := &store{hook: func(context.Context) { t.Error("nothing is left to store") }}
	h, err := New(s, nil)
	require.NoError(t, err)
	h.SetRelabeling([]*relabel.Config{{SourceLabels: commonmodel.LabelNames{"__name__"}, Regex: relabel.MustNewRegexp("debug"), Action: relabel.Drop}}, 1<<20)
	req := writev2.Request{Symbols: []string{"", "__name__", "debug", "old"}, Timeseries: []writev2.TimeSeries{{
		LabelsRefs: []uint32{1, 2}, Samples: []writev2.Sample{{Timestamp: 1}, {Timestamp: 2}}, Exemplars: []writev2.Exemplar{{Timestamp: 1}},
		Histograms: []writev2.Histogram{writev2.FromIntHistogram(0, 3, &histogram.Histogram{})},
		Metadata:   writev2.Metadata{Type: writev2.Metadata_METRIC_TYPE_GAUGE},
	}}}
	send := func() *fasthttp.Response {
		body, err := req.Marshal()
		require.NoError(t, err)
		var rc fasthttp.RequestCtx
		rc.Request.Header.SetMethod(fasthttp.MethodPost)
		rc.Request.Header.SetContentType(typeV2)
		rc.Request.SetBody(snappy.Encode(nil, body))
		h.Handle(&rc)
		return &rc.Response
	}
	res := send()
	require.Equal(t, fasthttp.StatusNoContent, res.StatusCode())
	for name, want := range map[string]string{headerSamples: "2", headerHistograms: "1", headerExemplars: "1", headerDropped: "3"} {
		require.Equal(t, want, string(res.Header.Peek(name)), name)
	}
	require.Zero(t, testutil.ToFloat64(h.metrics.samples))

	// The storage rejects its first series, which is the second of the request.
	s.hook, s.rejected = nil, []model.Rejection{{Series: 0, Err: model.ErrTooOld}}
	req.Timeseries = append(req.Timeseries, writev2.TimeSeries{LabelsRefs: []uint32{1, 3}, Samples: []writev2.Sample{{Timestamp: 1}}})
	res = send()
	require.Equal(t, fasthttp.StatusBadRequest, res.StatusCode())
	require.Contains(t, string(res.Body()), `{__name__="old"}`)
}

func TestLabelMapIsCharged(t *testing.T) {
	s := &recorder{}
	h := newHandler(t, s, nil)
	h.SetRelabeling([]*relabel.Config{{Regex: relabel.MustNewRegexp("l(.*)"), Replacement: "m$1", Action: relabel.LabelMap}}, 1<<20)
	encode := func(series, labels uint32) []byte {
		req, refs := writev2.Request{Symbols: []string{"", "__name__"}}, []uint32{}
		for i := range max(series, labels) {
			req.Symbols = append(req.Symbols, fmt.Sprintf("l%04d", i))
		}
		for i := range labels {
			refs = append(refs, 2+i, 2)
		}
		for i := range series {
			req.Timeseries = append(req.Timeseries, writev2.TimeSeries{LabelsRefs: append([]uint32{1, 2 + i}, refs...), Samples: []writev2.Sample{{Timestamp: 1}}})
		}
		body, err := req.Marshal()
		require.NoError(t, err)
		return snappy.Encode(nil, body)
	}
	costly, ordinary := encode(200, 990), encode(2000, 40)
	require.ErrorIs(t, h.newRequest(t.Context(), costly).StoreRemoteWrite(costly), ErrTooLarge)
	_, err := h.WriteMessages(t.Context(), func(w *MessageWriter) error {
		for _, body := range [][]byte{costly, ordinary} {
			invalid, err := w.Write(body, func(r *Request) error { return r.StoreRemoteWrite(body) })
			require.NoError(t, err, "a retry would fail again")
			require.Equal(t, len(body) == len(costly), strings.Contains(fmt.Sprint(invalid), "labelmap"), invalid)
		}
		return nil
	})
	require.NoError(t, err)
	require.Len(t, s.series(), 2000)
}

func TestCostlyLabelMapStreamIsRejectedEarly(t *testing.T) {
	s := &recorder{}
	h := newHandler(t, s, &Options{MaxBodyBytes: 4 << 20})
	h.SetRelabeling([]*relabel.Config{{Regex: relabel.MustNewRegexp("l(.*)"), Replacement: "m$1", Action: relabel.LabelMap}}, 1<<20)
	code, text := send(h, "/api/v1/import/prometheus", numbered(300, "m%d{"+numbered(990, `l%04d="x",`)+"} 1\n"))
	require.Equal(t, 413, code, text)
	require.Contains(t, text, "labelmap")
	require.Less(t, len(s.series()), 100)
}
