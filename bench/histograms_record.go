package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/prometheus/prompb"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

// recordedInstances is the number of instances among which the scrapes of a recording are divided.
// Identical copies of one instance would compress unrealistically well.
const recordedInstances = 10

// recordHistograms runs Prometheus, sends it API requests, and records the native histograms in which
// it measures them and itself. Histograms without observations are omitted.
func recordHistograms(ctx context.Context, spec peers.Spec, dir string) (_ []workload.HistogramSeries, err error) {
	p, err := peers.Start(ctx, spec, dir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, p.Kill()) }()
	paths := []string{"/-/healthy", "/-/ready", "/api/v1/query?query=1", "/api/v1/query_range?query=time()&start=0&end=600&step=1", "/api/v1/labels",
		"/api/v1/label/job/values", "/api/v1/series?match[]=up", "/api/v1/status/flags", "/api/v1/status/config", "/api/v1/status/buildinfo",
		"/api/v1/rules", "/api/v1/alerts", "/api/v1/targets", "/api/v1/metadata", "/api/v1/format_query?query=sum(up)"}
	var series []workload.HistogramSeries
	type key struct {
		service  string
		instance int
	}
	samples := map[key]*[]prompb.Histogram{}
	for scrape := range histogramScrapes * recordedInstances {
		for i, path := range paths {
			if scrape%(i+1) == 0 { // each handler has its own request rate
				if _, err := get(ctx, p.Base+path); err != nil {
					return nil, fmt.Errorf("%s: %w", path, err)
				}
			}
		}
		histograms, err := scrapeHistograms(ctx, p.Base+"/metrics")
		if err != nil {
			return nil, err
		}
		for service, h := range histograms {
			k := key{service, scrape % recordedInstances}
			if scrape < recordedInstances {
				rest := new([]prompb.Histogram)
				samples[k] = rest
				series = append(series, workload.HistogramSeries{Service: service, Instance: fmt.Sprint("host-", k.instance), Next: func() prompb.Histogram {
					next := (*rest)[0]
					*rest = (*rest)[1:]
					return next
				}})
			}
			if list := samples[k]; list != nil {
				*list = append(*list, h)
			}
		}
	}
	for k, list := range samples {
		if len(*list) != histogramScrapes {
			return nil, fmt.Errorf("%s was in only %d of %d scrapes", k.service, len(*list), histogramScrapes)
		}
	}
	return series, nil
}

// scrapeHistograms returns the non-empty native histograms of a target, by metric name and label values.
func scrapeHistograms(ctx context.Context, u string) (map[string]prompb.Histogram, error) {
	format := expfmt.NewFormat(expfmt.TypeProtoDelim)
	header := http.Header{"Accept": {string(format)}, "Accept-Encoding": {"identity"}}
	var histograms map[string]prompb.Histogram
	err := roundTrip(ctx, http.DefaultClient, http.MethodGet, u, header, func(res *http.Response) (err error) {
		histograms, err = decodeHistograms(expfmt.NewDecoder(res.Body, format))
		return err
	})
	return histograms, err
}

func decodeHistograms(decoder expfmt.Decoder) (map[string]prompb.Histogram, error) {
	histograms := map[string]prompb.Histogram{}
	for {
		var family dto.MetricFamily
		if err := decoder.Decode(&family); errors.Is(err, io.EOF) {
			return histograms, nil
		} else if err != nil {
			return nil, err
		}
		for _, m := range family.Metric {
			h := m.GetHistogram()
			if len(h.GetPositiveDelta()) == 0 || len(h.GetNegativeDelta()) > 0 {
				continue
			}
			name := []string{family.GetName()}
			for _, label := range m.Label {
				name = append(name, label.GetValue())
			}
			sample := prompb.Histogram{Count: &prompb.Histogram_CountInt{CountInt: h.GetSampleCount()}, Sum: h.GetSampleSum(), Schema: h.GetSchema(),
				ZeroThreshold: h.GetZeroThreshold(), ZeroCount: &prompb.Histogram_ZeroCountInt{ZeroCountInt: h.GetZeroCount()}, PositiveDeltas: h.PositiveDelta}
			for _, span := range h.PositiveSpan {
				sample.PositiveSpans = append(sample.PositiveSpans, prompb.BucketSpan{Offset: span.GetOffset(), Length: span.GetLength()})
			}
			histograms[strings.Join(name, " ")] = sample
		}
	}
}
