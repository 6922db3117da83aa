package api

import (
	"context"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	common "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// The storage returns all exemplars of a request together, so an export requests them in batches of
// metrics and in windows of time. It expects at most one exemplar per sample.
const (
	batchMetrics = 250 // the index looks up this many names directly, instead of matching all names
	batchSeries  = 8192
	batchSamples = 50_000
	// minWindowSamples is the number of samples per series that justifies selecting the series again.
	minWindowSamples = 32
)

// extent describes exported series.
type extent struct {
	series, samples int
	first, last     int64 // times of the samples, if there are any
	hasExemplars    bool  // false if the storage has reported that none of the series has any
}

func extentOf(c *model.Columns) extent {
	x := extent{series: 1, hasExemplars: !c.NoExemplars}
	if n := len(c.T); n > 0 {
		x.add(extent{samples: n, first: c.T[0], last: c.T[n-1]})
	}
	if n := len(c.Hist); n > 0 {
		x.add(extent{samples: n, first: c.Hist[0].T, last: c.Hist[n-1].T})
	}
	return x
}

func (x *extent) add(y extent) {
	if x.samples == 0 {
		x.first, x.last = y.first, y.last
	} else if y.samples > 0 {
		x.first, x.last = min(x.first, y.first), max(x.last, y.last)
	}

	x.series += y.series
	x.samples += y.samples
	x.hasExemplars = x.hasExemplars || y.hasExemplars
}

// exemplars writes the exemplars of the metrics that a selector has matched, except those of series
// that match an earlier selector.
func (e *exporter) exemplars(ctx context.Context, selector []*labels.Matcher, earlier [][]*labels.Matcher, metrics map[string]*extent) error {
	// The names are known to match. Matching all stored names again for each batch would take quadratic time.
	others := slices.DeleteFunc(slices.Clone(selector), func(m *labels.Matcher) bool { return m.Name == common.MetricNameLabel })
	for names := slices.Sorted(maps.Keys(metrics)); len(names) > 0; {
		var batch extent
		var quoted []string
		for n := 0; len(names) > 0 && n < batchMetrics; n++ {
			next := metrics[names[0]]
			if n > 0 && (batch.series+next.series > batchSeries || batch.samples+next.samples > batchSamples) {
				break
			}
			batch.add(*next)
			if next.hasExemplars {
				quoted = append(quoted, regexp.QuoteMeta(names[0]))
			}
			names = names[1:]
		}
		if len(quoted) == 0 {
			continue
		}

		m, err := labels.NewMatcher(labels.MatchRegexp, common.MetricNameLabel, strings.Join(quoted, "|"))
		if err == nil {
			err = e.batch(ctx, append([]*labels.Matcher{m}, others...), earlier, batch)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// batch writes the exemplars of one batch. It widens the window while there are few, and narrows it
// if they do not fit in the memory budget.
func (e *exporter) batch(ctx context.Context, ms []*labels.Matcher, earlier [][]*labels.Matcher, x extent) error {
	windows := 1 + x.samples/max(batchSamples, minWindowSamples*x.series)
	width := (x.last-x.first)/int64(windows) + 1
	for from := e.minT; ; {
		to := e.maxT
		if start := max(from, x.first); x.last-start >= width {
			to = start + width - 1
		}
		n, err := e.window(ctx, &model.SelectRequest{MinT: from, MaxT: to, Matchers: ms}, earlier)
		switch {
		case n == 0 && errors.Is(err, model.ErrLimit) && width >= 4:
			width /= 4
			continue
		case err != nil || to == e.maxT:
			return err
		case n < batchSamples/4:
			width *= 2
		}
		from = to + 1
	}
}

// window writes the exemplars of one request and returns their number.
func (e *exporter) window(ctx context.Context, req *model.SelectRequest, earlier [][]*labels.Matcher) (n int, err error) {
	ctx, read := budget.Part(ctx)
	defer read.Close()
	list, err := e.r.Exemplars(ctx, req)
	for i := 0; err == nil && i < len(list); i++ {
		if n += len(list[i].Exemplars); !listed(earlier, list[i].Labels) {
			err = e.encode(list[i].Labels, &model.Columns{}, list[i].Exemplars)
		}
	}
	return n, err
}
