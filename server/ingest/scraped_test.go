package ingest

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
	"github.com/stretchr/testify/require"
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
