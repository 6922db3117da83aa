package increments

import (
	"context"
	"slices"
	"sync"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query/internal/footprint"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// period is a time range before the windows. Its series are selected when the first one is needed.
type period struct {
	start, end int64 // exclusive and inclusive

	once      sync.Once
	selection *model.Selection
	err       error
}

// findPrevious returns the sample before the first one in the windows. It is missing if there is none, or if it cannot affect
// the increment. The reads have the context and the kind of estimates of like.
func (r *Reader) findPrevious(series model.Series, first *sample, like *model.Columns) (sample, error) {
	if first.isDelta() {
		return sample{}, nil
	}

	for i := range r.earlier {
		p := &r.earlier[i]
		startsLater := first.startsRecently() && first.start() > p.end
		hasOverflowed := p.start > p.end
		if startsLater || hasOverflowed || first.t-p.end > r.reach {
			break
		}

		earlier, err := r.find(like.Context, p, series.Labels())
		if err != nil {
			return sample{}, err
		}
		if earlier == nil {
			continue
		}

		last, err := lastSample(earlier, like)
		if err != nil || last.exists {
			return last, err
		}
	}
	return sample{}, nil
}

// find returns the series with the given labels in a period, or nil.
func (r *Reader) find(ctx context.Context, p *period, ls labels.Labels) (model.Series, error) {
	p.once.Do(func() {
		req := r.req
		req.MinT = p.start + 1
		req.MaxT = p.end
		p.selection, p.err = model.Select(ctx, r.storage, &req)
	})
	if p.err != nil {
		return nil, p.err
	}

	i, found := slices.BinarySearchFunc(p.selection.Series, ls, func(s model.Series, ls labels.Labels) int {
		return labels.Compare(s.Labels(), ls)
	})
	if !found {
		return nil, nil
	}
	return p.selection.Series[i], nil
}

func lastSample(series model.Series, like *model.Columns) (last sample, _ error) {
	c := model.Columns{Context: like.Context, Fill: like.Fill}
	if err := series.Read(&c); err != nil {
		return last, err
	}

	memory := budget.Meter{Read: budget.Of(like.Context)}
	defer memory.ReleaseTo(0)
	if err := memory.GrowTo(footprint.Columns(&c)); err != nil {
		return last, err
	}

	for s := range samplesOf(&c) {
		last = s
	}
	return last, nil
}
