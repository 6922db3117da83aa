package retention

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// Policy decides which samples are deleted. It is immutable; see newPolicy. The rules in
// effect are those in each shard's log, which its leader derives from the recorded policy.
type Policy struct {
	rules    []model.RetentionRule
	fallback time.Duration // for series that match no rule; negative: forever
	bytes    int64         // the size limit of a node's blocks; negative: none
	id       policyID
}

// Settings returns the policy with all fields set. The caller must not modify the rules.
func (p *Policy) Settings() Settings { return Settings{p.fallback, p.rules, p.bytes} }

// MaxBytes returns the size limit of a node's blocks, or 0 if there is none.
func (p *Policy) MaxBytes() int64 { return max(0, p.bytes) }

// keep returns the retention of rule i, or the fallback for i == len(p.rules). Negative: forever.
func (p *Policy) keep(i int) time.Duration {
	if i < len(p.rules) && p.rules[i].Keep != 0 {
		return p.rules[i].Keep
	}
	return p.fallback
}

// Longest returns the maximum retention of any series. Negative: forever.
func (p *Policy) Longest() (d time.Duration) {
	for i := range len(p.rules) + 1 {
		if p.keep(i) < 0 {
			return -1
		}
		d = max(d, p.keep(i))
	}
	return d
}

// retentionsOfMinutes returns the number of retentions that are shorter than an hour.
func (p *Policy) retentionsOfMinutes() (n int) {
	for i := range len(p.rules) + 1 {
		if keep := p.keep(i); keep > 0 && keep < time.Hour {
			n++
		}
	}
	return n
}

// slack returns the minimum slack of all limited retentions.
func (p *Policy) slack() time.Duration {
	shortest := p.fallback
	for i := range p.rules {
		if keep := p.keep(i); keep > 0 && (shortest < 0 || keep < shortest) {
			shortest = keep
		}
	}
	return slackOf(shortest)
}

// slackOf returns how far the cutoff of a retention can move before that counts as more than normal aging.
func slackOf(keep time.Duration) time.Duration { return max(timing.MaxJump, keep/10) }

// cutoffs returns a cutoff for each rule, and a last one for all other series. oldest returns the
// time from which samples are kept under a limited retention.
func (p *Policy) cutoffs(oldest func(keep time.Duration) time.Time) shard.Cutoffs {
	cs := make(shard.Cutoffs, len(p.rules)+1)
	for i := range cs {
		if cs[i].T = math.MinInt64; p.keep(i) > 0 {
			cs[i].T = oldest(p.keep(i)).UnixMilli()
		}
		if i < len(p.rules) {
			cs[i].Match = p.rules[i].Matchers
		}
	}
	return cs
}

// exact returns the cutoffs at a time, to the millisecond.
func (p *Policy) exact(now time.Time) shard.Cutoffs {
	return p.cutoffs(func(keep time.Duration) time.Time { return now.Add(-keep) })
}

// hourly returns the cutoffs that go into the log. They move once per hour.
func (p *Policy) hourly(now time.Time) shard.Cutoffs {
	return p.cutoffs(func(keep time.Duration) time.Time { return now.Add(-keep).Truncate(time.Hour) })
}

// overdue returns the cutoffs before which normal aging would have left no samples.
func (p *Policy) overdue(now time.Time) shard.Cutoffs {
	return p.cutoffs(func(keep time.Duration) time.Time { return now.Add(-keep).Add(-slackOf(keep)) })
}

// target returns the rules that the shards should have. Without rules, their cutoff is sufficient.
func (p *Policy) target(now time.Time) shard.Cutoffs {
	if len(p.rules) == 0 {
		return nil
	}
	return p.hourly(now)
}

// RulesPending reports whether the rules of a local replica differ from the configured ones.
func (m *Manager) RulesPending() bool {
	p := m.Policy().with(m.Settings())
	target, margin := p.target(m.env.Ages.Now(m.env.Clock.Now())), timing.MaxJump.Milliseconds()
	near := func(a, b shard.Cutoff) bool { return a.T <= b.T+margin && b.T <= a.T+margin }
	for i, s := range m.env.Shards.All() {
		if current := s.RetentionRules(); m.env.Holds(i) && !(current.SameMatchers(target) && slices.EqualFunc(current, target, near)) {
			return true
		}
	}
	return p.id.Rules != m.Policy().id.Rules
}

// ruleOps returns, by shard, the operations that bring the retention rules up to date in the shards
// that this node leads. cut is the cutoff for all series.
func (m *Manager) ruleOps(ctx context.Context, p *Policy, now time.Time, cut int64) map[int][]byte {
	if err := m.recordFormerRules(ctx, p, now); err != nil {
		m.warnUnlessConflict(ctx, "failed to record the previous retention rules; they stay in effect until this succeeds", err)
		return nil
	}

	target, ops := p.target(now), map[int][]byte{}
	for i, s := range m.env.Shards.All() {
		if !m.env.Leads(i) {
			continue
		}
		if op := ruleOp(s.RetentionRules(), s.Stats().Cut, target, cut); op != nil {
			ops[i] = op
		}
	}
	return ops
}

// ruleOp returns the operation that takes a shard from its current rules and cutoff to the target, or
// nil if the rules are up to date.
func ruleOp(current shard.Cutoffs, currentCut int64, target shard.Cutoffs, cut int64) []byte {
	if !current.SameMatchers(target) {
		return shard.AppendRetentionOp(nil, cut, target)
	}
	// Moving a cutoff back can cost a rewrite of blocks, which a leader with a slower clock must not cause.
	target = slices.Clone(target)
	for i, c := range current {
		if c.T <= target[i].T+timing.MaxJump.Milliseconds() {
			target[i].T = max(target[i].T, c.T)
		}
	}
	switch {
	case !target.Covers(current):
		return shard.AppendRetentionOp(nil, cut, target)
	case !current.Covers(target):
		return shard.AppendRetentionOp(nil, max(cut, currentCut), target)
	}
	return nil
}
