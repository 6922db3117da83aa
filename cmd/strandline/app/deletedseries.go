package app

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	// maxNarrowingBytes limits the patterns for one label in all selectors of a deletion, because its record is small.
	maxNarrowingBytes = 512
	narrowingTimeout  = 5 * time.Second
)

// narrowToStored returns the selectors of a deletion, restricted to the metrics and jobs that it is about to delete. Otherwise,
// {instance="a"} would seem to affect every rule that does not select another instance. It keeps a selector that it cannot check.
func narrowToStored(ctx context.Context, r model.Reader, d *api.Deletion) (narrowed [][]*labels.Matcher) {
	ctx, cancel := context.WithTimeout(ctx, narrowingTimeout)
	defer cancel()

	for _, selector := range d.Selectors {
		request := &model.SelectRequest{MinT: d.MinT, MaxT: d.MaxT, Matchers: selector}
		for _, name := range []string{commonmodel.MetricNameLabel, commonmodel.JobLabel} {
			isFixed := slices.ContainsFunc(selector, func(m *labels.Matcher) bool { return m.Name == name && m.Type == labels.MatchEqual })
			if isFixed {
				continue
			}

			values, err := r.LabelValues(ctx, name, request)
			if err != nil {
				break
			}
			if m := matcherFor(name, values, maxNarrowingBytes/len(d.Selectors)); m != nil {
				selector = append(slices.Clip(selector), m)
			}
		}
		narrowed = append(narrowed, selector)
	}
	return narrowed
}

// matcherFor returns a matcher that accepts some sorted values and series without the label, or nil if that is too large.
func matcherFor(name string, values []string, maxBytes int) *labels.Matcher {
	var exact, prefixes []string
	for _, v := range values {
		exact = append(exact, regexp.QuoteMeta(v))
		prefix, _, _ := strings.Cut(v, "_")
		prefixes = append(prefixes, regexp.QuoteMeta(prefix)+".*")
	}

	for _, alternatives := range [][]string{exact, slices.Compact(prefixes)} {
		if pattern := strings.Join(append(alternatives, ""), "|"); len(pattern) <= maxBytes {
			m, _ := labels.NewMatcher(labels.MatchRegexp, name, pattern) // It is nil for invalid UTF-8.
			return m
		}
	}
	return nil
}
