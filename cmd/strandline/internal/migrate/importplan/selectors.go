package importplan

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/selector"
	"github.com/strandline-db/strandline/shard/model"
)

const metricName = common.MetricNameLabel

// These limits keep the selectors of one lookup within the server's limits for a request.
const (
	// maxSelectorValue is the length in bytes above which a label value is not used in a selector.
	maxSelectorValue = 128
	// maxListMatchers is the number of labels per selector for which several values are listed.
	maxListMatchers = 2
)

// selectorOf returns a selector for the series that have all the labels. It quotes a name only if necessary, because
// Prometheus 2 and older releases of VictoriaMetrics reject that.
func selectorOf(ls labels.Labels) string {
	var matchers []string
	ls.Range(func(l labels.Label) {
		matchers = append(matchers, labels.MustNewMatcher(labels.MatchEqual, l.Name, l.Value).String())
	})
	return selector.Join(matchers)
}

// selectorsFor returns one selector per metric. Together, they match the series with the keys, and few others.
func selectorsFor(keys [][]byte) (selectors []string) {
	byMetric := map[string][][]byte{}
	for _, key := range keys {
		metric := string(model.KeyValue(key, metricName))
		byMetric[metric] = append(byMetric[metric], key)
	}
	for _, metric := range slices.Sorted(maps.Keys(byMetric)) {
		selectors = append(selectors, metricSelector(metric, byMetric[metric]))
	}
	return selectors
}

func metricSelector(metric string, keys [][]byte) string {
	values := commonLabels(keys)
	delete(values, metricName)
	names := slices.Sorted(maps.Keys(values))
	slices.SortStableFunc(names, func(a, b string) int { return len(values[b]) - len(values[a]) })
	matchers := []string{fmt.Sprintf("%s=%q", metricName, metric)}
	for i, name := range names {
		switch list := values[name]; {
		case len(list) == 1:
			matchers = append(matchers, fmt.Sprintf("%q=%q", name, list[0]))
		case i < maxListMatchers:
			for k := range list {
				list[k] = regexp.QuoteMeta(list[k])
			}
			matchers = append(matchers, fmt.Sprintf("%q=~%q", name, strings.Join(list, "|")))
		}
	}
	return selector.Join(matchers)
}

// commonLabels returns the sorted, distinct values of each label that has a short value in all keys.
func commonLabels(keys [][]byte) map[string][]string {
	values := map[string][]string{}
	for _, key := range keys {
		model.KeyLabels(key).Range(func(l labels.Label) {
			if len(l.Value) <= maxSelectorValue {
				values[l.Name] = append(values[l.Name], l.Value)
			}
		})
	}
	for name, list := range values {
		if len(list) < len(keys) {
			delete(values, name)
			continue
		}
		slices.Sort(list)
		values[name] = slices.Compact(list)
	}
	return values
}
