package app

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/query/querytest"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

func TestDeletionAffectsOnlyTheRulesThatReadItsSeries(t *testing.T) {
	b := &model.Batch{}
	b.Add(labels.FromStrings("__name__", "requests", "instance", "a", "job", "test"), time.UnixMilli(1), 1)
	b.Add(labels.FromStrings("__name__", "up", "instance", "a"), time.UnixMilli(1), 1)
	for i := range 100 {
		b.Add(labels.FromStrings("__name__", fmt.Sprint("node_metric", i), "instance", "b"), time.UnixMilli(1), 1)
	}
	store := querytest.New()
	_, err := store.Append(t.Context(), b)
	require.NoError(t, err)

	parse := func(selector string) []*labels.Matcher {
		matchers, err := query.NewParser(&query.Options{}).ParseMetricSelector(selector)
		require.NoError(t, err)
		return matchers
	}
	for _, c := range []struct {
		deleted, read string
		affected      bool
	}{
		{`{instance="a"}`, `requests`, true},
		{`{instance="a"}`, `up{job=""}`, true},
		{`{instance="a"}`, `requests{job="shop"}`, false},
		{`{instance="a"}`, `errors`, false},
		{`{instance="b"}`, `node_metric7`, true},
		{`{instance="b"}`, `requests`, false},
		{`{instance="c"}`, `requests`, false},
	} {
		narrowed := narrowToStored(t.Context(), store, &api.Deletion{Selectors: [][]*labels.Matcher{parse(c.deleted)}, MaxT: 2})
		recorded, err := scope.FromString(scope.New(narrowed[0]).String())
		require.NoError(t, err)
		require.Equal(t, c.affected, !recorded.Narrow(scope.New(parse(c.read))).IsEmpty(), "%s and %s", c.deleted, c.read)
	}
}
