package wiring

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

// markReporter fails every selection with an error that states whether it is for a rule.
type markReporter struct{ model.Reader }

func (markReporter) Placement() model.Placement { return model.Placement{} }

func (markReporter) SelectStreams(ctx context.Context, _ []*model.SelectRequest, _ model.StreamOptions) ([]*model.Stream, error) {
	return nil, fmt.Errorf("rule: %t", rpc.IsRule(ctx))
}

func TestReadsOfRulesAreMarked(t *testing.T) {
	s := RuleSettings{Prioritize: rpc.WithRule}
	q, err := query.New(markReporter{}, &query.Options{})
	require.NoError(t, err)
	_, err = q.Instant(t.Context(), "sum(up)", time.Unix(1, 0), query.QueryOptions{})
	require.ErrorContains(t, err, "rule: false")
	_, err = s.Query(q, "rules")(t.Context(), "sum(up)", time.Unix(1, 0))
	require.ErrorContains(t, err, "rule: true")

	querier, err := s.queryable(q).Querier(0, 1)
	require.NoError(t, err)
	set := querier.Select(t.Context(), false, nil, labels.MustNewMatcher(labels.MatchEqual, "__name__", "up"))
	require.False(t, set.Next())
	require.ErrorContains(t, errors.Join(set.Err(), querier.Close()), "rule: true")
}
