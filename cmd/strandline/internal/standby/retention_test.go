package standby

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

func TestOnlySamplesThatTheSenderKeepsAreGaps(t *testing.T) {
	keptLonger := model.RetentionRule{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "__name__", "b")}, Keep: -1}
	for name, test := range map[string]struct {
		sender   []retentionRule
		rejected []int
	}{
		"the same retention":  {sender: retentionRulesOf(engine.RetentionSettings{Retention: time.Hour})},
		"a shorter retention": {sender: retentionRulesOf(engine.RetentionSettings{Retention: time.Minute})},
		"a longer retention":  {sender: retentionRulesOf(engine.RetentionSettings{Retention: 3 * time.Hour}), rejected: []int{0, 1}},
		"a rule": {
			sender:   retentionRulesOf(engine.RetentionSettings{Retention: time.Hour, Rules: []model.RetentionRule{keptLonger}}),
			rejected: []int{1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newManualPair(t).standby
			require.NoError(t, s.o.DB.SetRetention(t.Context(), engine.RetentionSettings{Retention: time.Hour}))
			s.contact.Store(&contact{peer: report{identity: identity{ID: s.view.Load().Peer}, Retention: test.sender}})
			now := time.Now()
			b := model.Batch{T: []int64{now.Add(-2 * time.Hour).UnixMilli(), now.UnixMilli()}, V: []float64{1, 2}}
			for _, metric := range []string{"a", "b"} {
				b.Series = append(b.Series, model.BatchSeries{Key: model.AppendKey(nil, labels.FromStrings("__name__", metric)), To: 2})
			}

			res, err := sampleReceiver{Service: s}.Append(t.Context(), &b)
			require.NoError(t, err)
			var rejected []int
			for _, r := range res.Rejected {
				rejected = append(rejected, r.Series)
			}
			require.ElementsMatch(t, test.rejected, rejected)
		})
	}
}
