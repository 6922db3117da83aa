package remotedata

import (
	"context"
	"fmt"
	"net/url"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/selector"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

// findExemplars adds a reader for exemplars, if the server has that API.
func (s *Server) findExemplars(ctx context.Context) {
	if err := s.exemplars(ctx, s.o.Match, 0, 1, discard); err == nil {
		s.readers = append(s.readers, s.exemplars)
	} else if client.IsTemporary(err) {
		s.skipped = append(s.skipped, fmt.Errorf("exemplars were skipped: %w", err))
	}
}

// exemplars reads those of a time. Their series get the external labels, which remote read has added
// to the same series' samples.
func (s *Server) exemplars(ctx context.Context, match []*labels.Matcher, minT, maxT int64, emit func(*model.Batch) error) error {
	var a struct {
		Data []struct {
			SeriesLabels labels.Labels
			Exemplars    []struct {
				Labels    labels.Labels
				Value     common.SampleValue
				Timestamp common.Time
			}
		}
	}
	form := url.Values{"query": {selector.Format(match)}, "start": {seconds(minT)}, "end": {seconds(maxT)}}
	if err := s.getJSON(ctx, "/api/v1/query_exemplars", form, &a); err != nil {
		return err
	}
	var series transfer.Series
	for _, x := range a.Data {
		series.Key = model.AppendKey(series.Key[:0], s.withExternal(x.SeriesLabels))
		for _, e := range x.Exemplars {
			series.AddExemplar(model.Exemplar{T: int64(e.Timestamp), Value: float64(e.Value), Labels: model.AppendKey(nil, e.Labels)})
		}
		if err := series.Emit(emit); err != nil {
			return err
		}
	}
	return nil
}
