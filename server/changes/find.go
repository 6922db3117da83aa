package changes

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// longBefore is how many times the period the time before it is that counts as usual.
	longBefore = 4
	// leastBefore bounds it below: a short spike needs more to be compared with.
	leastBefore = 15 * time.Minute
	// striking is the strength from which a series has changed.
	striking = 3
)

// Change is a metric that left its course, with the series that did so most.
type Change struct {
	Metric   labels.Labels `json:"metric"`
	Before   float64       `json:"before"` // mean value, or rate of a counter
	During   float64       `json:"during"`
	Rate     bool          `json:"rate"`
	Strength float64       `json:"strength"`
	Series   int           `json:"series"` // of the metric, that have changed
}

// period is what a request asks about.
type period struct {
	start, end time.Time
	matchers   []*labels.Matcher
	limit      int
}

// usual returns since when what was before the period counts as usual.
func (p *period) usual() time.Time {
	return p.start.Add(-max(leastBefore, longBefore*p.end.Sub(p.start)))
}

// find reads all series that match, and returns the metrics that changed most.
func find(ctx context.Context, r model.Reader, p *period, maxSeries int) ([]Change, error) {
	sel, err := model.Select(ctx, r, &model.SelectRequest{MinT: p.usual().UnixMilli(), MaxT: p.end.UnixMilli(), Matchers: p.matchers, MaxSeries: maxSeries})
	if err != nil {
		return nil, err
	}
	defer sel.Close()
	best := map[string]*Change{}
	c := model.Columns{Context: ctx}
	var before, during points
	for _, s := range sel.Series {
		if err := ctx.Err(); err != nil {
			return nil, context.Cause(ctx)
		}
		ls := s.Labels()
		name := ls.Get(commonmodel.MetricNameLabel)
		if strings.HasSuffix(name, "_bucket") { // its _count and _sum tell the same
			continue
		}
		c.Reset()
		if err := s.Read(&c); err != nil {
			return nil, err
		}
		counter := counts(name)
		split(&c, p.start.UnixMilli(), counter, &before, &during)
		if len(before.v) < fewest || len(during.v) == 0 {
			continue
		}
		x := strength(&before, &during)
		if x < striking {
			continue
		}
		b := best[name]
		if b == nil {
			b = &Change{}
			best[strings.Clone(name)] = b
		}
		b.Series++
		if x > b.Strength {
			b.Metric, b.Before, b.During, b.Rate, b.Strength = ls.Copy(), mean(before.v), mean(during.v), counter, x
		}
	}
	return strongest(best, p.limit), nil
}

func strongest(best map[string]*Change, limit int) []Change {
	all := make([]Change, 0, len(best))
	for _, c := range best {
		all = append(all, *c)
	}
	slices.SortFunc(all, func(a, b Change) int {
		return cmp.Or(cmp.Compare(b.Strength, a.Strength), labels.Compare(a.Metric, b.Metric))
	})
	return all[:min(limit, len(all))]
}
