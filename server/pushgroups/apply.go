package pushgroups

import (
	"context"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// Apply durably changes the group of a push whose samples are stored, and marks the series that it ends as stale. It fails
// with ErrLimit or with the errors of the storage. Deleting a group that does not exist, or is not the sender's, has no effect.
// Nor has any push until all members of a cluster support groups.
func (s *Service) Apply(ctx context.Context, p *Push) error {
	if err := s.awaitOpen(ctx); err != nil {
		return err
	}
	if !s.keepsGroup(p) {
		return nil
	}
	if p.tooLarge {
		return errGroupTooLarge()
	}

	lock := &s.applying[p.grouping.Hash()%uint64(len(s.applying))]
	lock.Lock()
	defer lock.Unlock()

	// A node that is behind would find nothing to delete. For a push, the guard of the record detects that.
	if p.mode == DeleteGroup {
		if err := s.o.Node.SyncMetadata(ctx); err != nil {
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
	return s.supersedeRepeat(ctx, p.at, next, ended, keys)
}

// supersedeRepeat stores the values that a group got at some time, and the ends of some series, again. That is necessary
// if a slot has begun since then, because its repeat may have the previous values.
func (s *Service) supersedeRepeat(ctx context.Context, pushedAt int64, g *group, ended [][]byte, keys keyMapper) error {
	slot := s.schedule().slotAt(s.now())
	if slot < pushedAt {
		return nil
	}

	b := markStale(ended, slot+1)
	for i := range g.series {
		x := &g.series[i]
		if x.pushedAt != pushedAt {
			continue
		}
		if key := keys.storedKey(g, x); key != nil {
			x.addTo(b, key, slot+1)
		}
	}

	_, err := s.append(ctx, b)
	return err
}

// commit makes one attempt to change the records. It returns the new group, and the stored keys of the series that have ended.
func (s *Service) commit(ctx context.Context, p *Push, keys keyMapper) (next *group, ended [][]byte, _ error) {
	previous := slices.DeleteFunc(s.load(p.grouping), func(g *group) bool { return !p.mayChange(g, keys) })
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
	return next, ended, s.changeRecords(ctx, change)
}

// changeRecords commits a change of groups, and updates their usage.
func (s *Service) changeRecords(ctx context.Context, change *model.RecordChange) error {
	if err := s.o.Records.ChangeRecords(ctx, change); err != nil {
		return err
	}
	s.usage.update(change.Changes)
	return nil
}

// endedKeys returns the stored keys that only the previous groups have, except those that the push has sent with timestamps.
func endedKeys(p *Push, previous []*group, next *group, keys keyMapper) (ended [][]byte) {
	var seen map[string]bool // Most pushes repeat all series, and never need it.
	for _, g := range previous {
		for i := range g.series {
			x := &g.series[i]
			if g.Scope == next.Scope && p.has(x.key) {
				continue
			}
			if seen == nil {
				seen = storedKeys(next, keys)
			}

			key := keys.storedKey(g, x)
			if key != nil && !seen[string(key)] && !p.timed[model.HashKey(x.key)] {
				seen[string(key)] = true
				ended = append(ended, key)
			}
		}
	}
	return ended
}

func storedKeys(g *group, keys keyMapper) map[string]bool {
	stored := make(map[string]bool, len(g.series))
	for i := range g.series {
		stored[string(keys.storedKey(g, &g.series[i]))] = true
	}
	return stored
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
