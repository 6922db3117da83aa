package retention

import (
	"context"
	"encoding/json"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// A shard forgets a retention rule once its samples have left the disk. The remaining series then look complete, although
// an aggregation over that period lacks some. This file therefore records how far each list of rules had advanced.

const (
	// formerRulesKey is the record with a JSON array of shard.Cutoffs, oldest first.
	formerRulesKey = "retention-former-rules"
	// The oldest lists are merged above this size.
	maxFormerRulesBytes = 32 << 10
)

var formerRulesTable = recordtable.JSON[[]shard.Cutoffs](formerRulesKey)

// AppliedRules implements engine.DB.AppliedRetentionRules.
func (m *Manager) AppliedRules() []shard.Cutoffs {
	lists := slices.Clone(formerRulesTable.Get(m.env.Records, formerRulesKey).Value)

	// The rules of a shard are recorded only when they are about to be replaced.
	for _, s := range m.env.Shards.All() {
		lists = withRules(lists, selectiveCutoffs(s))
	}
	return lists
}

// selectiveCutoffs returns the rules of a shard, without the cutoffs that have removed the samples of all series alike.
func selectiveCutoffs(s *shard.Shard) shard.Cutoffs {
	rules := slices.Clone(s.RetentionRules())
	if len(rules) == 0 {
		return nil
	}

	common := s.Stats().Cut
	for i := range rules {
		if rules[i].T <= common {
			rules[i].T = math.MinInt64
		}
	}
	return rules
}

// withRules adds rules to lists, or advances the list that has the same matchers. It may modify lists, but not its elements.
func withRules(lists []shard.Cutoffs, rules shard.Cutoffs) []shard.Cutoffs {
	if len(rules) == 0 {
		return lists
	}
	i := slices.IndexFunc(lists, rules.SameMatchers)
	if i < 0 {
		return append(lists, rules)
	}

	merged := slices.Clone(rules)
	for k := range merged {
		merged[k].T = max(merged[k].T, lists[i][k].T)
	}
	lists[i] = merged
	return lists
}

// limitFormerRules makes lists fit in their record. The oldest ones become a single cutoff for all series, because assuming
// that too many samples were removed can be overridden, and a result that was replaced by mistake is lost.
func limitFormerRules(lists []shard.Cutoffs) []shard.Cutoffs {
	for {
		value, _ := json.Marshal(lists) // It has only numbers and strings.
		if len(value) <= maxFormerRulesBytes {
			return lists
		}

		latest := lists[0].Latest()
		if len(lists) > 1 {
			lists = lists[1:]
		}
		lists[0] = shard.Cutoffs{{T: max(latest, lists[0].Latest())}}
	}
}

// recordFormerRules records the rules of the local replicas that a policy replaces. It must succeed before they are replaced.
// Followers do this too, because their leader may run an earlier release.
func (m *Manager) recordFormerRules(ctx context.Context, p *Policy, now time.Time) error {
	recorded := formerRulesTable.Get(m.env.Records, formerRulesKey)
	lists := slices.Clone(recorded.Value)
	target := p.target(now)

	for i, s := range m.env.Shards.All() {
		current := s.RetentionRules()
		switch {
		case !m.env.Holds(i):
		case len(current) == 0 && s.HasHadRetentionRules() && recorded.Rev == 0:
			// An earlier release has removed the rules without a record, so any existing sample can be affected.
			lists = withRules(lists, shard.Cutoffs{{T: now.UnixMilli()}})
		case !target.Covers(current):
			lists = withRules(lists, selectiveCutoffs(s))
		}
	}

	lists = limitFormerRules(lists)
	if slices.EqualFunc(recorded.Value, lists, shard.Cutoffs.Covers) {
		return nil
	}

	put, err := formerRulesTable.Put(formerRulesKey, lists)
	if err != nil {
		return err
	}
	guard := model.Guard{Key: formerRulesKey, Rev: recorded.Rev}
	return m.env.ChangeUrgently(ctx, &model.RecordChange{Guards: []model.Guard{guard}, Changes: []model.Change{put}})
}
