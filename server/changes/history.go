package changes

import (
	"context"
	"errors"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// maxProbedSeries limits the number of series that probeHistory reads.
const maxProbedSeries = 1000

// errProbeComplete ends the iteration of probeHistory.
var errProbeComplete = errors.New("the probe is complete")

func allSeries() []*labels.Matcher {
	return []*labels.Matcher{labels.MustNewMatcher(labels.MatchNotEqual, commonmodel.MetricNameLabel, "")}
}

// hasHistory reports whether data that begins in firstStep is long enough for a baseline.
func hasHistory(firstStep int) bool { return firstStep <= baselineSteps-minBaselineSteps }

// probeHistory lowers s.firstStep to the first step in which the scope has a sample, regardless of the filter. That
// distinguishes new series from a new database.
func (s *search) probeHistory(ctx context.Context, r model.Reader) error {
	g := s.grid
	req := &model.SelectRequest{MinT: g.start, MaxT: g.baselineEnd() - 1, Matchers: allSeries(), Limit: maxProbedSeries}
	streams, err := r.SelectStreams(ctx, []*model.SelectRequest{req}, model.StreamOptions{})
	if err != nil {
		return err
	}
	defer model.CloseStreams(streams)
	l := &loader{columns: newColumns(ctx), memory: budget.Meter{Read: s.read}}
	probed := 0
	err = streams[0].EachPiece(ctx, req, func(piece []model.Series) error {
		for _, series := range piece {
			if err := l.read(series); err != nil {
				return err
			}
			if len(l.columns.T) > 0 {
				s.firstStep = min(s.firstStep, g.stepOf(l.columns.T[0]))
			}
			if len(l.columns.Hist) > 0 {
				s.firstStep = min(s.firstStep, g.stepOf(l.columns.Hist[0].T))
			}
			probed++
			if s.firstStep == 0 || probed == maxProbedSeries {
				return errProbeComplete
			}
		}
		return nil
	})
	if errors.Is(err, errProbeComplete) {
		return nil
	}
	return err
}
