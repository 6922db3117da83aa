package ingest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"
)

func TestScrapedText(t *testing.T) {
	for _, tc := range []struct {
		line string
		open bool
	}{
		{`a{b="c"} 1`, false}, {`a{b="\""} 1`, false}, {`a{b="\\"} 1`, false}, {`# HELP a 5" disks`, false}, {`# HELP "a" 5" disks`, false}, {`# "a`, false},
		{`a{b="c`, true}, {`a{b="\"`, true}, {"a{b=\"\\\x00\"", true}, {`a{b="\\","`, true}, {`# HELP "a`, true}, {`# TYPE "a\"`, true},
	} {
		body := tc.line + "\n" + strings.Repeat("#\n", 1<<19)
		_, err := CheckScraped(t.Context(), []byte(body), int64(len(body)), 32<<20, false, false)
		require.Equal(t, tc.open, err != nil, tc.line)
	}
	bounds := map[string]bool{}
	addBounds(bounds, []byte(`h_bucket{le="1",table="2", le = "3","le"="4",a="le=",le="5"} 1`))
	require.Subset(t, bounds, map[string]bool{"1": true, "3": true, "4": true, "5": true})
	require.NotContains(t, bounds, "2")
}

// BenchmarkCheckScraped checks a response of 100 histograms with 14 series each.
func BenchmarkCheckScraped(b *testing.B) {
	h := prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "http_request_duration_seconds"}, []string{"handler", "id", "method"})
	for i := range 100 {
		h.WithLabelValues(fmt.Sprint("/api/v1/query/", i), `/system.slice/a\x2db.service`, "GET").Observe(1)
	}
	reg := prometheus.NewRegistry()
	reg.MustRegister(h)
	families, err := reg.Gather()
	require.NoError(b, err)
	for name, format := range map[string]expfmt.FormatType{"text": expfmt.TypeTextPlain, "nhcb": expfmt.TypeTextPlain, "protobuf": expfmt.TypeProtoDelim} {
		var body bytes.Buffer
		require.NoError(b, expfmt.NewEncoder(&body, expfmt.NewFormat(format)).Encode(families[0]))
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := CheckScraped(b.Context(), body.Bytes(), int64(body.Len()), 32<<20, name == "protobuf", name == "nhcb"); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*1400), "ns/sample")
		})
	}
}

func TestScrapedNativeHistograms(t *testing.T) {
	message := func(num protowire.Number, b []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, num, protowire.BytesType), b)
	}
	one, zero := binary.LittleEndian.AppendUint64(nil, math.Float64bits(1)), make([]byte, 8)
	for name, c := range map[string]struct {
		histograms int
		buckets    []byte
		ok         bool
	}{
		"full":            {100, append([]byte{13 << 3, 2}, bytes.Repeat([]byte{13 << 3, 0}, 1999)...), true},
		"some empty":      {100, message(13, bytes.Repeat([]byte{2, 0, 0, 1}, 500)), true},
		"full floats":     {100, message(14, bytes.Repeat(one, 2000)), true},
		"sparse":          {1, bytes.Repeat([]byte{13 << 3, 2, 13 << 3, 1}, 50_000), false},
		"sparse negative": {1, append(message(13, []byte{2}), message(10, bytes.Repeat([]byte{2, 1}, 50_000))...), false},
		"sparse floats":   {1, message(14, bytes.Repeat(append(zero, one...), 50_000)), false},
	} {
		body := protowire.AppendBytes(nil, bytes.Repeat(message(familyMetric, message(7, c.buckets)), c.histograms))
		_, err := CheckScraped(t.Context(), body, 1000, 32<<20, true, false)
		require.Equal(t, c.ok, err == nil, "%s: %v", name, err)
	}
}
