package wiring

import (
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

func TestExpiredBefore(t *testing.T) {
	parse := func(selector string) []*labels.Matcher {
		ms, err := parser.NewParser(parser.Options{}).ParseMetricSelector(selector)
		require.NoError(t, err)
		return ms
	}
	s := engine.RetentionSettings{Retention: 30 * time.Second, Rules: []model.RetentionRule{
		{Matchers: parse("kept"), Keep: 90 * time.Second}, {Matchers: parse(`{env="dev"}`), Keep: 10 * time.Second}}}
	for selector, want := range map[string]int64{"kept": 20_000, "other": 90_000, `other{env="prod"}`: 70_000} {
		require.Equal(t, want, expiredBefore(s, 20_000, parse(selector), time.Unix(100, 0)), selector)
	}
}
