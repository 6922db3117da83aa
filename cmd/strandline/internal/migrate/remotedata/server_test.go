package remotedata

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"testing"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/prompb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

const (
	first = 480_000*hour + 100_000 // of the samples that the servers have
	count = 2000
	step  = 60_000
)

// selected returns the times of the samples between two times.
func selected(minT, maxT int64) (out []int64) {
	for t := int64(first); t < first+count*step; t += step {
		if t >= minT && t <= maxT {
			out = append(out, t)
		}
	}
	return out
}

// series answers /api/v1/series.
func series(w http.ResponseWriter, r *http.Request) {
	start, err1 := strconv.ParseFloat(r.FormValue("start"), 64)
	end, err2 := strconv.ParseFloat(r.FormValue("end"), 64)
	if err1 != nil || err2 != nil || r.FormValue("match[]") != `{__name__!=""}` {
		http.Error(w, "bad parameters", http.StatusBadRequest)
		return
	}
	data := []any{}
	if len(selected(int64(start*1000), int64(end*1000))) > 0 {
		data = append(data, map[string]string{"__name__": "a"})
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"status": "success", "data": data})
}

// collect reads all parts.
func collect(t *testing.T, url string) (times []int64, values map[uint64]bool, described int) {
	t.Helper()
	s, err := Open(t.Context(), &Options{Client: &client.Client{URL: url}, MinT: math.MinInt64 / 4, MaxT: first + 10_000*step})
	require.NoError(t, err)
	values = map[uint64]bool{}
	for _, p := range s.Parts() {
		require.NoError(t, p.Read(t.Context(), func(b *model.Batch) error {
			described += len(b.Metadata)
			for _, x := range b.Series {
				require.Equal(t, `{__name__="a", b="c"}`, model.KeyLabels(x.Key).String())
			}
			times = append(times, b.T...)
			for _, v := range b.V {
				values[math.Float64bits(v)] = true
			}
			return nil
		}, func(int64) {}), p.Name)
	}
	return times, values, described
}

// TestSamples: a server that answers with samples, not too many at a time and not at each request,
// is read whole.
func TestSamples(t *testing.T) {
	mux, asked := http.NewServeMux(), 0
	mux.HandleFunc("/sub/api/v1/series", series)
	mux.HandleFunc("/sub/api/v1/metadata", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"status":"success","data":{"a":[{"type":"gauge","help":"h","unit":""}]}}`)
	})
	mux.HandleFunc("/sub/api/v1/read", func(w http.ResponseWriter, r *http.Request) {
		packed, _ := io.ReadAll(r.Body)
		raw, _ := snappy.Decode(nil, packed)
		var q prompb.ReadRequest
		if err := q.Unmarshal(raw); err != nil {
			t.Error(err)
		}
		asked++
		times := selected(q.Queries[0].StartTimestampMs, q.Queries[0].EndTimestampMs)
		if len(times) > 100 {
			http.Error(w, "exceeded sample limit", http.StatusBadRequest)
			return
		}
		if asked%5 == 0 {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		x := &prompb.TimeSeries{Labels: []prompb.Label{{Name: "b", Value: "c"}, {Name: "__name__", Value: "a"}}}
		for _, at := range times {
			x.Samples = append(x.Samples, prompb.Sample{Timestamp: at, Value: 1})
		}
		raw, _ = (&prompb.ReadResponse{Results: []*prompb.QueryResult{{Timeseries: []*prompb.TimeSeries{x}}}}).Marshal()
		_, _ = w.Write(snappy.Encode(nil, raw))
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	times, _, described := collect(t, server.URL+"/sub/")
	require.Equal(t, selected(0, math.MaxInt64), times)
	require.Equal(t, 1, described)
}

// TestExport: VictoriaMetrics has no remote read, and writes a stale marker as null.
func TestExport(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/api/v1/series", series)
	mux.HandleFunc("/api/v1/export", func(w http.ResponseWriter, r *http.Request) {
		start, _ := strconv.ParseFloat(r.FormValue("start"), 64)
		end, _ := strconv.ParseFloat(r.FormValue("end"), 64)
		for _, at := range selected(int64(math.Round(start*1000)), int64(math.Round(end*1000))) {
			fmt.Fprintf(w, `{"metric":{"__name__":"a","b":"c"},"values":[%s],"timestamps":[%d]}`+"\n", []string{"null", "+Inf", "0.5"}[at/step%3], at)
		}
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	times, values, _ := collect(t, server.URL)
	require.Equal(t, selected(0, math.MaxInt64), times)
	require.Equal(t, []uint64{math.Float64bits(0.5), math.Float64bits(math.Inf(1)), value.StaleNaN}, slices.Sorted(maps.Keys(values)))
}

// TestExemplars: they come once, and to the series that remote read names, with the external labels.
func TestExemplars(t *testing.T) {
	for _, config := range []string{"global:\n  external_labels: {site: here, b: other}\n", "external-labels: 'site=here, b=other'\n"} {
		mux := http.NewServeMux()
		mux.HandleFunc("/api/v1/series", series)
		mux.HandleFunc("/api/v1/read", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(snappy.Encode(nil, nil)) })
		mux.HandleFunc("/api/v1/status/config", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"data":{"yaml":%q}}`, config) })
		mux.HandleFunc("/api/v1/query_exemplars", func(w http.ResponseWriter, r *http.Request) {
			at, data := seconds(first+7*hour+1), ""
			if r.FormValue("query") == `{__name__!=""}` && r.FormValue("start") <= at && at <= r.FormValue("end") {
				data = `{"seriesLabels":{"__name__":"a","b":"c"},"exemplars":[{"labels":{"trace":"x"},"value":"+Inf","timestamp":` + at + `}]}`
			}
			fmt.Fprintf(w, `{"data":[%s]}`, data)
		})
		server := httptest.NewServer(mux)
		defer server.Close()
		s, err := Open(t.Context(), &Options{Client: &client.Client{URL: server.URL}, MaxT: first + count*step})
		require.NoError(t, err)
		var got []model.Exemplar
		for _, p := range s.Parts() {
			require.NoError(t, p.Read(t.Context(), func(b *model.Batch) error {
				require.Equal(t, `{__name__="a", b="c", site="here"}`, model.KeyLabels(b.Series[0].Key).String())
				got = append(got, b.Exemplars...)
				return nil
			}, func(int64) {}))
		}
		require.Equal(t, []model.Exemplar{{T: first + 7*hour + 1, Value: math.Inf(1), Labels: model.AppendKeyLabel(nil, "trace", "x")}}, got)
	}
}

// TestMatchExternal: series are found by a label that the server only adds on the way.
func TestMatchExternal(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/api/v1/read", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(snappy.Encode(nil, nil)) })
	mux.HandleFunc("/api/v1/status/config", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"data":{"yaml":"global: {external_labels: {site: here}}"}}`)
	})
	mux.HandleFunc("/api/v1/series", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"data":[%s]}`, map[string]string{`{site=~"|here",__name__!=""}`: "{}"}[r.FormValue("match[]")])
	})
	server := httptest.NewServer(mux)
	defer server.Close()
	for site, some := range map[string]bool{"here": true, "there": false} {
		s, err := Open(t.Context(), &Options{Client: &client.Client{URL: server.URL}, MaxT: hour, Match: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "site", site)}})
		require.NoError(t, err)
		require.Equal(t, some, len(s.Parts()) > 0, site)
	}
}

// TestOpen: a server that is none of these says so, and one without samples has no parts.
func TestOpen(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("/api/v1/series", series)
	mux.HandleFunc("/api/v1/export", func(http.ResponseWriter, *http.Request) {})
	server := httptest.NewServer(mux)
	defer server.Close()
	_, err := Open(t.Context(), &Options{Client: &client.Client{URL: server.URL + "/elsewhere"}, MaxT: first})
	require.ErrorIs(t, err, ErrNoWay)
	s, err := Open(t.Context(), &Options{Client: &client.Client{URL: server.URL}, MaxT: first - 2*hour})
	require.NoError(t, err)
	require.Empty(t, s.Parts())
}

// streamed is a frame with one series of three samples.
func streamed(t testing.TB) []byte {
	c := chunkenc.NewXORChunk()
	app, err := c.Appender()
	require.NoError(t, err)
	for at := range int64(3) {
		app.Append(0, at*1000, float64(at))
	}
	m := prompb.ChunkedReadResponse{ChunkedSeries: []*prompb.ChunkedSeries{{
		Labels: []prompb.Label{{Name: "__name__", Value: "a"}},
		Chunks: []prompb.Chunk{{Type: prompb.Chunk_XOR, Data: c.Bytes()}},
	}}}
	data, err := m.Marshal()
	require.NoError(t, err)
	frame := binary.AppendUvarint(nil, uint64(len(data)))
	return append(binary.BigEndian.AppendUint32(frame, crc32.Checksum(data, castagnoli)), data...)
}

// TestStream: samples outside of the time are left out, and a frame that is cut or changed is refused.
func TestStream(t *testing.T) {
	good := streamed(t)
	var times []int64
	emit := func(b *model.Batch) error { times = append(times, b.T...); return nil }
	require.NoError(t, readStream(bytes.NewReader(append(slices.Clone(good), good...)), 1000, 1999, emit))
	require.Equal(t, []int64{1000, 1000}, times)
	require.ErrorIs(t, readStream(bytes.NewReader(good[:len(good)-1]), 0, 9000, emit), errFrame)
	good[len(good)-1]++
	require.ErrorIs(t, readStream(bytes.NewReader(good), 0, 9000, emit), errFrame)
}

func FuzzStream(f *testing.F) {
	f.Add(streamed(f))
	f.Fuzz(func(t *testing.T, b []byte) {
		err := readStream(bytes.NewReader(b), math.MinInt64, math.MaxInt64, func(b *model.Batch) error { return model.CheckKey(b.Series[0].Key) })
		if err == nil && len(b) > 0 && len(b) < 5 {
			t.Error("a frame without a checksum was taken")
		}
	})
}

// In a scope, the ordinary metadata has no entry for a classic histogram of deltas.
func TestMetadataKeepsDeltasWithoutAnOrdinaryEntry(t *testing.T) {
	key := temporality.DeltaKey("latency")
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		data := map[string]any{}
		if r.FormValue("metric") == temporality.DeltaKey("") {
			data[key] = []map[string]string{{"type": "histogram"}}
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"status": "success", "data": data})
	}))
	defer source.Close()
	s := &Server{o: &Options{Client: &client.Client{URL: source.URL}}}
	var got []model.Metadata
	require.NoError(t, s.metadata(t.Context(), func(b *model.Batch) error {
		got = append(got, b.Metadata...)
		return nil
	}, nil))
	require.Equal(t, []model.Metadata{{Metric: key, Type: "histogram"}}, got)
}
