package pushgroups

import (
	"context"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// Apply durably changes the group of a push whose samples are stored, and marks the series that it ends as stale. It fails
// with ErrLimit or with the errors of the storage. Deleting a group that does not exist, or is not the sender's, has no effect.
func (s *Service) Apply(ctx context.Context, p *Push) error {
	if p.tooLarge {
		return errGroupTooLarge()
	}
	if err := s.awaitOpen(ctx); err != nil {
		return err
	}

	lock := &s.applying[p.grouping.Hash()%uint64(len(s.applying))]
	lock.Lock()
	defer lock.Unlock()

	// A node that is behind would find nothing to delete. For a push, the guard of the record detects that.
	if p.mode == DeleteGroup {
		if err := s.sync(ctx); err != nil {
			return err
		}
	}

	keys := s.newKeyMapper()
	var next *group
	var ended [][]byte
	err := recordtable.Retry(ctx, func() (err error) {
		next, ended, err = s.commit(ctx, p, keys)
		return err
	})
	if err != nil {
		return err
	}

	// The repeat for a slot that has begun since the timestamp of the push may have the previous values.
	slot := s.schedule().slotAt(s.now())
	if slot < p.at {
		return nil
	}
	b := markStale(ended, slot+1)
	for i := range p.series {
		if key := keys.storedKey(next, &p.series[i]); key != nil {
			p.series[i].addTo(b, key, slot+1)
		}
	}
	_, err = s.append(ctx, b)
	return err
}

// commit makes one attempt to change the records. It returns the new group, and the stored keys of the series that have ended.
func (s *Service) commit(ctx context.Context, p *Push, keys keyMapper) (next *group, ended [][]byte, _ error) {
	previous := slices.DeleteFunc(s.load(prefixOf(p.grouping)), func(g *group) bool { return !p.mayChange(g, keys) })
	next = p.result(previous)
	if len(previous) == 0 && len(next.series) == 0 {
		return next, nil, nil
	}

	change := &model.RecordChange{}
	endedAt := p.at
	for _, g := range previous {
		endedAt = max(endedAt, g.PushedAt) // The clock of another node can be ahead.
		if g.key == next.key {
			next.rev = g.rev
			continue
		}
		change.Guards = append(change.Guards, g.guard())
		change.Changes = append(change.Changes, model.Change{Key: g.key, Delete: true})
	}

	own, err := next.change()
	if err != nil {
		return nil, nil, err
	}
	if err := s.checkShare(next, previous); err != nil {
		return nil, nil, err
	}
	change.Guards = append(change.Guards, next.guard())
	change.Changes = append(change.Changes, own)

	// The markers come first, because a retry after a crash could not find the ended series in the new record.
	ended = endedKeys(p, previous, next, keys)
	if _, err := s.append(ctx, markStale(ended, endedAt)); err != nil {
		return nil, nil, err
	}
	return next, ended, s.o.Records.ChangeRecords(ctx, change)
}

// endedKeys returns the stored keys that only the previous groups have, except those that the push has sent with timestamps.
func endedKeys(p *Push, previous []*group, next *group, keys keyMapper) (ended [][]byte) {
	seen := map[string]bool{}
	for i := range next.series {
		seen[string(keys.storedKey(next, &next.series[i]))] = true
	}

	for _, g := range previous {
		for i := range g.series {
			key := keys.storedKey(g, &g.series[i])
			if key != nil && !seen[string(key)] && !p.timed[model.HashKey(g.series[i].key)] {
				seen[string(key)] = true
				ended = append(ended, key)
			}
		}
	}
	return ended
}

func markStale(keys [][]byte, t int64) *model.Batch {
	b := &model.Batch{}
	for _, key := range keys {
		staleMarker().addTo(b, key, t)
	}
	return b
}

// append stores a batch unless it is empty.
func (s *Service) append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	if len(b.Series) == 0 {
		return model.AppendResult{}, nil
	}
	return s.o.Appender.Append(ctx, b)
}

// RemoveSeries removes the stored series that match any selector from their groups, if a deletion of their samples from minT to
// maxT includes the present. It must precede that deletion, or a repeat would restore them. The times are Unix milliseconds.
func (s *Service) RemoveSeries(ctx context.Context, selectors [][]*labels.Matcher, minT, maxT int64) error {
	now := s.now()
	if minT > now || maxT < now-s.o.Lookback.Milliseconds() {
		return nil
	}
	if err := s.sync(ctx); err != nil {
		return err
	}

	keys := s.newKeyMapper()
	return recordtable.Retry(ctx, func() error {
		for _, g := range s.load(groupPrefix) {
			before := len(g.series)
			g.series = slices.DeleteFunc(g.series, func(x series) bool { return matchesAny(selectors, keys.storedKey(g, &x)) })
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
	ls := model.UnsortedKeyLabels(key)
	return slices.ContainsFunc(selectors, func(ms []*labels.Matcher) bool { return labels.Selector(ms).Matches(ls) })
}

// save stores a loaded group, unless its record has changed since.
func (s *Service) save(ctx context.Context, g *group) error {
	change, err := g.change()
	if err != nil {
		return err
	}
	return s.o.Records.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{g.guard()}, Changes: []model.Change{change}})
}
