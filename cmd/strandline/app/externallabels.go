package app

import (
	"context"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// externalLabelsLookback is how far back checkExternalLabels searches for series.
	externalLabelsLookback = 24 * time.Hour
	// externalLabelsRetry is the pause after a failed search, for example while a cluster has no quorum.
	externalLabelsRetry = time.Minute
)

// checkExternalLabels logs a warning if the server takes over a Prometheus configuration whose external labels are
// stored in its series. Remote write adds those labels and scraping does not, so every series would be split.
func (s *services) checkExternalLabels(ctx context.Context) {
	external := labels.NewBuilder(s.env.externalLabels()).Del(s.env.cfg.ReplicaLabel).Labels()
	if s.env.cfg.ConfigFile == "" || external.IsEmpty() {
		return
	}
	matchers := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "up")}
	external.Range(func(l labels.Label) {
		matchers = append(matchers, labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value))
	})
	now := time.Now()
	req := &model.SelectRequest{MinT: now.Add(-externalLabelsLookback).UnixMilli(), MaxT: now.UnixMilli(), Matchers: matchers}
	jobs, err := s.reader.LabelValues(ctx, "job", req)
	for err != nil && clock.Sleep(ctx, clock.Real{}, externalLabelsRetry) {
		jobs, err = s.reader.LabelValues(ctx, "job", req)
	}
	if len(jobs) > 0 {
		s.env.log.Warn("stored series have this server's external labels, but scraping does not add them, so scraped samples may go to "+
			"different series; see `strandline manual import`", "external_labels", external.String(), "jobs", len(jobs), "first_job", jobs[0])
	}
}
