package exec

import (
	"context"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// Two series of one metric can differ only in __type__ or __unit__, and then collide when those labels are
// dropped with the metric name. Such labels are rare, so an evaluation first assumes that there are none,
// which saves the checks for duplicates. It restarts without that assumption when it finds one.

// typedSeries restarts the evaluation with evaluation.typed set.
const typedSeries reason = "series with __type__ or __unit__ labels"

// typeProbes returns requests for the typed series that the matchers of narrowing could have hidden.
func (ev *evaluation) typeProbes() []*model.SelectRequest {
	var reqs requestSet
	for _, s := range ev.selectors {
		if !s.assumesUntyped || len(s.addedMatchers()) == 0 || s.stream.Untyped {
			continue
		}
		metric := labels.MustNewMatcher(labels.MatchEqual, commonmodel.MetricNameLabel, oneMetric(s.of.LabelMatchers))
		for _, name := range []string{commonmodel.MetricTypeLabel, commonmodel.MetricUnitLabel} {
			matchers := []*labels.Matcher{labels.MustNewMatcher(labels.MatchNotEqual, name, ""), metric}
			reqs.add(&model.SelectRequest{MinT: s.req.MinT, MaxT: s.req.MaxT, Matchers: matchers, Limit: 1})
		}
	}
	return reqs.list
}

// checkHiddenTypes returns typedSeries if any of the probes selects a series.
func (ev *evaluation) checkHiddenTypes(ctx context.Context) error {
	reqs := ev.typeProbes()
	if len(reqs) == 0 {
		return nil
	}
	probes, err := ev.q.Reader.SelectStreams(ctx, reqs, model.StreamOptions{})
	if err != nil {
		return expandingError(ctx, err)
	}
	defer model.CloseStreams(probes)
	for _, stream := range probes {
		for i := range stream.Pieces {
			list, err := stream.Piece(ctx, i)
			if err != nil {
				return expandingError(ctx, err)
			}
			if len(list) > 0 {
				return typedSeries
			}
		}
	}
	return nil
}
