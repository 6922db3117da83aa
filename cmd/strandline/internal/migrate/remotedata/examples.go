package remotedata

import (
	"context"
	"maps"
	"regexp"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// inferenceExamples is the number of series from which inferExternal derives the external labels.
const inferenceExamples = 5

// ReadRecent emits the newest samples of the series that have all the labels of a result of RecentSeries.
// Their keys include the external labels.
func (s *Server) ReadRecent(ctx context.Context, example labels.Labels, emit func(*model.Batch) error) error {
	recent := s.recent()
	return s.remoteRead(ctx, matchersOf(example), recent.from, recent.to, emit)
}

// matchersOf returns a matcher for each label. Remote read replaces an equality with an external label by a
// match of the series that lack it, so these are regular expressions.
func matchersOf(ls labels.Labels) (matchers []*labels.Matcher) {
	ls.Range(func(l labels.Label) {
		matchers = append(matchers, labels.MustNewMatcher(labels.MatchRegexp, l.Name, regexp.QuoteMeta(l.Value)))
	})
	return matchers
}

// inferExternal finds the external labels of a server whose configuration cannot be read. They are the labels
// that remote read returns, and that the series API does not.
func (s *Server) inferExternal(ctx context.Context) error {
	examples, err := s.RecentSeries(ctx, inferenceExamples)
	if err != nil {
		return err
	}
	external := map[string]string{}
	for _, example := range examples {
		added := map[string]string{}
		err := s.ReadRecent(ctx, example, func(b *model.Batch) error {
			for _, x := range b.Series {
				maps.Copy(added, model.KeyLabels(x.Key).Map())
			}
			return nil
		})
		if err != nil {
			return err
		}
		// The list is requested last, so that it includes a series that was created in between.
		err = s.eachSeries(ctx, matchersOf(example), s.recent(), 0, func(stored labels.Labels) {
			stored.Range(func(l labels.Label) { delete(added, l.Name) })
		})
		if err != nil {
			return err
		}
		maps.Copy(external, added)
	}
	s.external = external
	return nil
}
