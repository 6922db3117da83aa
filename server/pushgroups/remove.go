package pushgroups

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// RemoveSeries removes the stored series that match any selector from their groups, if a deletion of their samples from minT to
// maxT includes their newest one. It must precede that deletion, or a repeat would restore them. The times are Unix milliseconds.
func (s *Service) RemoveSeries(ctx context.Context, selectors [][]*labels.Matcher, minT, maxT int64) error {
	if err := s.o.Node.SyncMetadata(ctx); err != nil {
		return err
	}

	c := s.schedule()
	done := progressTable.Get(s.o.Records, progressKey).Value
	now := s.now()
	keys := s.newKeyMapper()
	isDeleted := func(g *group, x series) bool {
		newest := c.newestSample(x.pushedAt, done, now)
		return minT <= newest && newest <= maxT && matchesAny(selectors, keys.storedKey(g, &x))
	}
	return s.removeWhere(ctx, s.records, isDeleted)
}

// RemovePushTime removes TimeMetric from the group of an applied push. If the storage has rejected that series, a repeat
// would otherwise bypass the limit of its sender.
func (s *Service) RemovePushTime(ctx context.Context, p *Push) error {
	// This node may not have applied the push yet.
	if err := s.o.Node.SyncMetadata(ctx); err != nil {
		return err
	}

	own := func() []model.Record { return s.o.Records.Records(p.recordKey()) }
	return s.removeWhere(ctx, own, func(_ *group, x series) bool { return isPushTime(x) })
}

// removeWhere removes some series from the groups in some records, which it reads again after a conflict.
func (s *Service) removeWhere(ctx context.Context, records func() []model.Record, isRemoved func(*group, series) bool) error {
	return recordtable.Retry(ctx, func() error {
		for _, r := range records() {
			g := groupOf(r)
			before := len(g.series)
			g.series = slices.DeleteFunc(g.series, func(x series) bool { return isRemoved(g, x) })
			if len(g.series) == before {
				continue
			}
			if err := s.save(ctx, g); err != nil {
				return err
			}
		}
		return nil
	})
}

func matchesAny(selectors [][]*labels.Matcher, key []byte) bool {
	if key == nil {
		return false
	}
	ls := model.KeyLabels(key)
	return slices.ContainsFunc(selectors, func(ms []*labels.Matcher) bool { return labels.Selector(ms).Matches(ls) })
}

// save stores a loaded group, unless its record has changed since.
func (s *Service) save(ctx context.Context, g *group) error {
	change, err := g.change()
	if err != nil {
		return err
	}
	return s.changeRecords(ctx, &model.RecordChange{Guards: []model.Guard{g.guard()}, Changes: []model.Change{change}})
}
