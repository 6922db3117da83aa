package pushgroups

import (
	"context"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// ApplyFailed follows a push that has failed after some of its samples were stored. The series that the sender's own group
// already has get their new values, because a repeat would otherwise restore the previous ones. The group keeps its push time
// and never grows, so that no repeat bypasses a scope or a limit.
func (s *Service) ApplyFailed(ctx context.Context, p *Push) error {
	if err := s.awaitOpen(ctx); err != nil {
		return err
	}
	if !s.keepsGroup(p) {
		return nil
	}

	// A node that is behind could find no group.
	if err := s.o.Node.SyncMetadata(ctx); err != nil {
		return err
	}

	return recordtable.Retry(ctx, func() error {
		records := s.o.Records.Records(p.recordKey())
		if len(records) == 0 {
			return nil
		}

		g := groupOf(records[0])
		if !p.updateValues(g) {
			return nil
		}
		if err := s.save(ctx, g); err != nil {
			return err
		}
		return s.supersedeRepeat(ctx, p.at, g, nil, s.newKeyMapper())
	})
}

// updateValues gives the series of a group their values in the push, and reports whether that has changed any. It removes
// a series whose new value is unknown or needs more space.
func (p *Push) updateValues(g *group) (changed bool) {
	kept := g.series[:0]
	for _, x := range g.series {
		i, isKnown := p.position[string(x.key)]
		mayBeStored := isKnown || p.tooLarge && p.names[model.HashKey(x.name())]
		if !mayBeStored || isPushTime(x) || x.pushedAt > p.at { // A concurrent push can be newer.
			kept = append(kept, x)
			continue
		}

		changed = true
		if isKnown && p.series[i].size() <= x.size() {
			kept = append(kept, p.series[i])
		}
	}

	g.series = kept
	return changed
}
