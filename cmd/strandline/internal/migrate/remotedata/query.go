package remotedata

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"strconv"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/selector"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

// queryRaw reads samples with a range selector, which every Prometheus-compatible server supports. The result has no
// stale markers, and its native histograms have only a count and a sum.
func (s *Server) queryRaw(ctx context.Context, match []*labels.Matcher, minT, maxT int64, emit func(*model.Batch) error) error {
	at := maxT/1000 + 1 // in whole seconds, which every server parses exactly
	form := url.Values{
		"query":            {fmt.Sprintf("%s[%dms] offset %dms", selector.Format(match), maxT-minT+1, at*1000-maxT)},
		"time":             {strconv.FormatInt(at, 10)},
		"partial_response": {"false"}, // for Thanos
	}
	return s.get(ctx, "/api/v1/query", form, func(r io.Reader) error { return readMatrix(r, trimmed(minT, maxT, emit)) })
}

// readMatrix decodes the response to a query that returns a range vector.
func readMatrix(r io.Reader, emit func(*model.Batch) error) error {
	var response struct {
		Status string
		Data   struct {
			Result []struct {
				Metric     map[string]string
				Values     []common.SamplePair
				Histograms []common.SampleHistogramPair
			}
		}
	}
	if err := json.NewDecoder(r).Decode(&response); err != nil {
		return fmt.Errorf("invalid response from /api/v1/query: %w", err)
	}
	if response.Status != "success" {
		return fmt.Errorf("/api/v1/query returned status %q", response.Status)
	}
	var series transfer.Series
	for _, x := range response.Data.Result {
		size := 0
		for name, value := range x.Metric {
			size += len(name) + len(value)
		}
		if size > model.MaxLabels { // labels.FromMap panics on very long labels.
			return fmt.Errorf("/api/v1/query returned a series with %d bytes of labels", size)
		}
		series.Key = model.AppendKey(series.Key[:0], labels.FromMap(x.Metric))
		for _, p := range x.Values {
			series.Add(int64(p.Timestamp), float64(p.Value))
		}
		for _, p := range x.Histograms {
			if h := p.Histogram; h != nil {
				series.AddHistogram(int64(p.Timestamp), nil, &histogram.FloatHistogram{Count: float64(h.Count), Sum: float64(h.Sum)})
			}
		}
		if err := series.Emit(emit); err != nil {
			return err
		}
	}
	return nil
}
