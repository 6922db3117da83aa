package scrapeloop

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// generator makes random decisions.
type generator struct{ *rand.Rand }

func (g generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func pick[T any](g generator, choices ...T) T { return choices[g.IntN(len(choices))] }

// fixedOptions returns job options that become labels of the targets, so that changing them would replace those.
func (g generator) fixedOptions() string {
	return fmt.Sprintf(`
  scrape_native_histograms: %t
  always_scrape_classic_histograms: %t
  convert_classic_histograms_to_nhcb: %t
  track_timestamps_staleness: %t
  extra_scrape_metrics: %t`, g.oneIn(2), g.oneIn(2), g.oneIn(4), g.oneIn(2), g.oneIn(2))
}

// reloadedOptions returns job options that a reload changes.
func (g generator) reloadedOptions() string {
	options := fmt.Sprintf("\n  honor_labels: %t\n  honor_timestamps: %t\n  enable_compression: %t", g.oneIn(2), !g.oneIn(4), g.oneIn(2))
	options += "\n  scrape_protocols: " + pick(g, "[PrometheusText0.0.4]", "[PrometheusText1.0.0, OpenMetricsText0.0.1]",
		"[OpenMetricsText1.0.0, PrometheusText0.0.4]", "[PrometheusProto, OpenMetricsText1.0.0]")
	options += "\n  body_size_limit: " + pick(g, "1MB", "1MB", "100KB")
	for _, option := range []string{"sample_limit: 60", "sample_limit: 200", "label_limit: 8", "label_name_length_limit: 30",
		"label_value_length_limit: 2000", "native_histogram_bucket_limit: 3", "native_histogram_min_bucket_factor: 1.5",
		"metric_name_validation_scheme: legacy", "fallback_scrape_protocol: PrometheusText0.0.4"} {
		name, _, _ := strings.Cut(option, ":")
		if g.oneIn(5) && !strings.Contains(options, name) {
			options += "\n  " + option
		}
	}
	if g.oneIn(15) {
		options += "\n  target_limit: 1"
	}
	var rules []string
	for _, rule := range []string{
		`{source_labels: [id], regex: "[13]", action: drop}`,
		`{regex: merged, action: labeldrop}`,
		`{source_labels: [__name__], regex: "temperature", target_label: __name__, replacement: renamed}`,
		`{regex: "(id)", action: labelmap, replacement: "copy_$1"}`,
		`{source_labels: [rare], regex: nameless, target_label: __name__, replacement: ""}`,
	} {
		if g.oneIn(3) {
			rules = append(rules, rule)
		}
	}
	return options + "\n  metric_relabel_configs: [" + strings.Join(rules, ", ") + "]"
}

// page generates one response.
type page struct {
	generator           // for the series and the form of the response
	now       time.Time // of the scrape
	calm      bool      // the response is valid
}

func labelPairs(pairs ...string) (out []*dto.LabelPair) {
	for i := 0; i < len(pairs); i += 2 {
		out = append(out, &dto.LabelPair{Name: &pairs[i], Value: &pairs[i+1]})
	}
	return out
}

func (p page) value() *float64 {
	n := float64(p.now.Unix() % 1000)
	return new(pick(p.generator, n, n, -n, n/7, n*1e15, 1<<53+n, 0, math.Copysign(0, -1), math.NaN(), math.Inf(1), math.Inf(-1), 5e-324))
}

// exemplar stays the same for three scrapes.
func (p page) exemplar(value float64) *dto.Exemplar {
	at := p.now.Truncate(3 * interval)
	return &dto.Exemplar{Label: labelPairs("trace_id", fmt.Sprint(at.Unix())), Value: &value, Timestamp: timestamppb.New(at)}
}

// family returns a family in which most of n metrics are present.
func (p page) family(name string, kind dto.MetricType, n int, metric func(id int) *dto.Metric) *dto.MetricFamily {
	f := &dto.MetricFamily{Name: &name, Type: &kind, Help: new(pick(p.generator, "Usual.", "Usual.", "With \"quotes\", \\ and\na newline."))}
	var timestamp *int64
	if p.oneIn(5) || name == "timestamped" && !p.oneIn(5) {
		timestamp = new(p.now.Add(pick(p.generator, -time.Second, -time.Second, 0, time.Hour)).UnixMilli())
	}
	for id := range n {
		if id == 0 || !p.oneIn(6) {
			m := metric(id)
			m.Label = append(m.Label, labelPairs("id", fmt.Sprint(id))...)
			m.TimestampMs = timestamp
			// The conversion gives a histogram the timestamp of the next line, and only Prometheus skips a _created line first.
			if timestamp != nil && m.Histogram != nil {
				m.Histogram.CreatedTimestamp = nil
			}
			f.Metric = append(f.Metric, m)
		}
	}
	return f
}

func (p page) gauges(name string, n int, pairs ...string) *dto.MetricFamily {
	return p.family(name, dto.MetricType_GAUGE, n, func(int) *dto.Metric {
		return &dto.Metric{Label: labelPairs(pairs...), Gauge: &dto.Gauge{Value: p.value()}}
	})
}

// created returns a start that differs between metrics, and changes every ten scrapes. One metric has none.
func (p page) created(id int) *timestamppb.Timestamp {
	if id == 3 {
		return nil
	}
	return timestamppb.New(p.now.Truncate(10 * interval).Add(-time.Minute - time.Duration(id)*250*time.Millisecond))
}

func (p page) counter(id int) *dto.Metric {
	c := &dto.Counter{Value: p.value(), CreatedTimestamp: p.created(id)}
	switch id {
	case 0:
		c.Exemplar = p.exemplar(1)
	case 2:
		c.Exemplar = &dto.Exemplar{Label: labelPairs("trace_id", fmt.Sprint(p.now.Unix())), Value: new(2.0)}
	}
	return &dto.Metric{Counter: c}
}

func (p page) histogram(id int) *dto.Metric {
	n := uint64(p.now.Unix() % 1000)
	h := &dto.Histogram{SampleCount: new(4*n + 6), SampleSum: new(float64(n) / 3), Bucket: []*dto.Bucket{
		{UpperBound: new(0.5), CumulativeCount: new(n), Exemplar: p.exemplar(0.25)},
		{UpperBound: new(1.0), CumulativeCount: new(2 * n)},
	}}
	h.CreatedTimestamp = p.created(id)
	if id == 3 && p.oneIn(4) {
		h.Bucket = append(h.Bucket, &dto.Bucket{UpperBound: new(10.0), CumulativeCount: new(3 * n)})
	}
	if id%2 == 0 {
		h.Schema = new(int32(3))
		h.ZeroThreshold = new(1e-9)
		h.PositiveSpan = []*dto.BucketSpan{{Offset: new(int32(1)), Length: new(uint32(4))}}
		h.PositiveDelta = []int64{int64(n), 1, 1, 1}
		h.Exemplars = []*dto.Exemplar{p.exemplar(0.75), p.exemplar(0.25)}
		if !p.calm && p.oneIn(60) {
			h.SampleCount = new(uint64(1)) // invalid
		}
	}
	return &dto.Metric{Histogram: h}
}

func (p page) summary(id int) *dto.Metric {
	return &dto.Metric{Summary: &dto.Summary{SampleCount: new(uint64(3)), SampleSum: p.value(), CreatedTimestamp: p.created(id),
		Quantile: []*dto.Quantile{{Quantile: new(0.5), Value: p.value()}, {Quantile: new(1.0), Value: p.value()}}}}
}

func (p page) families() []*dto.MetricFamily {
	merged := p.gauges("merged", 3, "merged", "a")
	for _, m := range slices.Clone(merged.Metric) {
		other := &dto.Metric{Label: labelPairs("merged", "b", "id", m.Label[1].GetValue()), Gauge: &dto.Gauge{Value: p.value()}}
		other.TimestampMs = m.TimestampMs
		merged.Metric = append(merged.Metric, other)
	}
	unit := p.gauges("size_bytes", 1)
	unit.Unit = new("bytes")
	all := []*dto.MetricFamily{
		p.family("requests_total", dto.MetricType_COUNTER, 4, p.counter),
		p.family("latency", dto.MetricType_HISTOGRAM, 4, p.histogram),
		p.family("pause", dto.MetricType_SUMMARY, 2, p.summary),
		p.gauges("temperature", 5, "text", "a \"b\" {c} \\ # d\n", "empty", ""),
		p.gauges("timestamped", 3),
		p.gauges("conflict", 2, "instance", "other", "exported_instance", "again", "job", "", "zone", "exposed"),
		p.gauges("churn", 3, "pod", fmt.Sprint(p.IntN(4))),
		merged,
		unit,
	}
	all = slices.DeleteFunc(all, func(*dto.MetricFamily) bool { return p.oneIn(12) })
	for _, rare := range []*dto.MetricFamily{
		p.gauges("utf8.name", 2, "étiquette", "ü"),
		p.gauges("rare", 1, "rare", "nameless"),
		p.gauges("wide", 1, "a", "1", "b", "2", "c", "3", "d", "4", "a_label_name_that_is_rather_long", "5"),
		p.gauges("long", 1, "value", strings.Repeat("x", 70_000)),
		p.gauges("large", 120, "value", strings.Repeat("y", 1000+p.IntN(2))),
	} {
		if p.oneIn(10) {
			all = append(all, rare)
		}
	}
	if p.oneIn(3) {
		p.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	}
	return all
}

// body encodes the families. It also writes text that client libraries do not.
func (p page) body(format expfmt.Format) []byte {
	var out bytes.Buffer
	for _, f := range p.families() {
		if p.oneIn(4) {
			p.Shuffle(len(f.Metric), func(i, j int) { f.Metric[i], f.Metric[j] = f.Metric[j], f.Metric[i] })
		}
		if p.oneIn(6) && f.GetType() != dto.MetricType_HISTOGRAM {
			f.Metric = append(f.Metric, f.Metric[0])
		}
		if err := expfmt.NewEncoder(&out, format, expfmt.WithCreatedLines()).Encode(f); err != nil {
			panic(err)
		}
		if format.FormatType() != expfmt.TypeProtoDelim {
			out.WriteString(p.irregularLines(format.FormatType() == expfmt.TypeOpenMetrics))
		}
	}
	if format.FormatType() == expfmt.TypeOpenMetrics {
		out.WriteString("# EOF\n")
	}
	if !p.calm && p.oneIn(20) {
		return bytes.TrimRight(out.Bytes()[:p.IntN(out.Len()+1)], "0123456789") // a truncated timestamp would be out of order
	}
	return out.Bytes()
}

func (p page) irregularLines(openMetrics bool) string {
	switch {
	case !p.calm && p.oneIn(100):
		return pick(p.generator, "bare one\n", "bare\n", "bare 1 2 3\n", "bare 0x1p3\n", "bare 1_0\n", "bare 1e999\n", "a{b=\"\n", "a{b=c} 1\n",
			"a{b=\"\xff\"} 1\n", "a{b=\"1\",b=\"2\"} 1\n", "# TYPE a b\n", "# EOF\n", "\x00\n", "\n", "spaced { a = \"1\" } 1\n")
	case !p.oneIn(3):
		return ""
	case openMetrics || p.oneIn(2):
		return pick(p.generator, "bare 1\n", "bare{} 2\n", "bare +3.e0\n", `order{a="1",b="2"} 1`+"\n", `order{b="2",a="1",} 2`+"\n", "# HELP unused Text.\n")
	}
	return pick(p.generator, "\n", "# comment\n", "#\n", "bare\t4\n", "bare  5 \n", "spaced { a = \"1\" } 1\n", "multiple{lines=\"a\nb\"} 1\n")
}

// serve writes the response.
func (p page) serve(w http.ResponseWriter, r *http.Request) {
	format := expfmt.NegotiateAccept(r.Header, expfmt.DefaultOpenMetricsAcceptedFormats()...)
	if p.oneIn(10) {
		format = expfmt.NewFormat(pick(p.generator, expfmt.TypeTextPlain, expfmt.TypeOpenMetrics, expfmt.TypeProtoDelim))
	}
	body := p.body(format)
	w.Header().Set("Content-Type", string(format))
	failure := -1
	if !p.calm && len(body) < 50_000 { // Prometheus continues to read after body_size_limit
		failure = p.IntN(70)
	}
	switch failure {
	case 0:
		w.WriteHeader(http.StatusServiceUnavailable)
	case 1:
		body = nil
	case 2:
		w.Header().Set("Content-Type", pick(p.generator, "", "text/html", ";"))
	}
	if r.Header.Get("Accept-Encoding") == "gzip" {
		w.Header().Set("Content-Encoding", "gzip")
		body = compress(body)
	}
	if failure == 3 || failure == 4 {
		_, _ = w.Write(body[:len(body)/2])
		w.(http.Flusher).Flush()
		if failure == 4 {
			<-r.Context().Done()
		}
		panic(http.ErrAbortHandler)
	}
	_, _ = w.Write(body) // the client can have closed the connection
}

func compress(body []byte) []byte {
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, gzip.StatelessCompression) // the level is valid
	_, _ = w.Write(body)                                         // writes to memory
	_ = w.Close()
	return out.Bytes()
}
