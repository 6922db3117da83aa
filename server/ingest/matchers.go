package ingest

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// MatchersFor returns matchers that select the series with some canonical keys, and few others. There must be at least one key.
func MatchersFor(keys []string) (matchers []*labels.Matcher, _ error) {
	for name := range model.LabelsOf(keys[0]).Map() {
		values := map[string]bool{}
		for _, key := range keys {
			values[string(model.KeyValue(model.KeyBytes(key), name))] = true
		}
		if len(values) > 256 && name != metricName { // a long expression costs more than it saves
			continue
		}
		m, err := matchAny(name, slices.Sorted(maps.Keys(values)))
		if err != nil {
			return nil, err
		}
		matchers = append(matchers, m)
	}
	return matchers, nil
}

func matchAny(name string, values []string) (*labels.Matcher, error) {
	if len(values) == 1 {
		return labels.NewMatcher(labels.MatchEqual, name, values[0])
	}
	quoted := make([]string, len(values))
	for i, value := range values {
		quoted[i] = regexp.QuoteMeta(value)
	}
	return labels.NewMatcher(labels.MatchRegexp, name, strings.Join(quoted, "|"))
}
