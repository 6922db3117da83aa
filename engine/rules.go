package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// retentionPolicy decides which samples are deleted. It is immutable; see newPolicy. The rules in
// effect are those in each shard's log, which its leader derives from the recorded policy.
type retentionPolicy struct {
	rules    []model.RetentionRule
	fallback time.Duration // for series that match no rule; negative: forever
	bytes    int64         // the size limit of a node's blocks; negative: none
	id       policyID
}

// keep returns the retention of rule i, or the fallback for i == len(p.rules). Negative: forever.
func (p *retentionPolicy) keep(i int) time.Duration {
	if i < len(p.rules) && p.rules[i].Keep != 0 {
		return p.rules[i].Keep
	}
	return p.fallback
}

// longest returns the maximum retention of any series. Negative: forever.
func (p *retentionPolicy) longest() (d time.Duration) {
	for i := range len(p.rules) + 1 {
		if p.keep(i) < 0 {
			return -1
		}
		d = max(d, p.keep(i))
	}
	return d
}

// slack returns the minimum slack of all limited retentions.
func (p *retentionPolicy) slack() time.Duration {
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
func (p *retentionPolicy) cutoffs(oldest func(keep time.Duration) time.Time) shard.Cutoffs {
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
func (p *retentionPolicy) exact(now time.Time) shard.Cutoffs {
	return p.cutoffs(func(keep time.Duration) time.Time { return now.Add(-keep) })
}

// hourly returns the cutoffs that go into the log. They move once per hour.
func (p *retentionPolicy) hourly(now time.Time) shard.Cutoffs {
	return p.cutoffs(func(keep time.Duration) time.Time { return now.Add(-keep).Truncate(time.Hour) })
}

// overdue returns the cutoffs before which normal aging would have left no samples.
func (p *retentionPolicy) overdue(now time.Time) shard.Cutoffs {
	return p.cutoffs(func(keep time.Duration) time.Time { return now.Add(-keep).Add(-slackOf(keep)) })
}

// target returns the rules that the shards should have. Without rules, their cutoff is sufficient.
func (p *retentionPolicy) target(now time.Time) shard.Cutoffs {
	if len(p.rules) == 0 {
		return nil
	}
	return p.hourly(now)
}

// CheckRetentionRules returns the error that SetRetentionRules would return, and changes nothing.
func (db *DB) CheckRetentionRules(rules []model.RetentionRule) error {
	if err := model.ValidateRetentionRules(rules, db.opts.PairLabel); err != nil {
		return err
	}
	return model.ValidateRetentionRules(rules, db.pairLabel)
}

// rulesPending reports whether the rules of a local replica differ from the configured ones.
func (db *DB) rulesPending() bool {
	p := db.policy().with(*db.retention.settings.Load())
	target, margin := p.target(db.ages.Now(db.opts.Clock.Now())), timing.MaxJump.Milliseconds()
	near := func(a, b shard.Cutoff) bool { return a.T <= b.T+margin && b.T <= a.T+margin }
	for i, s := range db.shards() {
		if current := s.RetentionRules(); db.holds(i) && !(current.SameMatchers(target) && slices.EqualFunc(current, target, near)) {
			return true
		}
	}
	return p.id.Rules != db.policy().id.Rules
}

// ruleOps returns, by shard, the operations that bring the retention rules up to date in the shards
// that this node leads. cut is the cutoff for all series.
func (db *DB) ruleOps(ctx context.Context, p *retentionPolicy, now time.Time, cut int64) map[int][]byte {
	target, ops := p.target(now), map[int][]byte{}
	for i, s := range db.shards() {
		if !db.committer.Leads(i) {
			continue
		}
		if op := ruleOp(s.RetentionRules(), s.Stats().Cut, target, cut); op != nil {
			ops[i] = op
		}
	}
	if len(ops) == 0 {
		return nil
	}
	if err := db.requireLevel(ctx, LevelRules); err != nil {
		db.opts.Logger.Warn("the retention rules cannot be applied yet; all series are kept for the longest configured retention", "err", err)
		return nil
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

// ErrBadRule is returned by PreviewRetention for an invalid retention rule.
var ErrBadRule = errors.New("invalid retention rule")

// RetentionEffect is the result of a dry run for one retention rule.
type RetentionEffect struct {
	// Rule is the rule, with Keep set to its effective retention. The last effect is that of the
	// default retention, and has no matchers.
	Rule model.RetentionRule
	// Cutoff is the time before which samples would be removed, in milliseconds; math.MinInt64 if
	// they are kept forever.
	Cutoff int64
	// Matched is the number of stored series to which the rule applies.
	Matched int
	// Series is the number of series that would lose samples, and Samples the number of these samples.
	Series  int
	Samples int64
	// Bytes estimates the disk space of the samples in one replica, from the average size of a sample.
	Bytes int64
	// Downsampled counts the remaining float samples that are older than Rule.DownsampleAfter and not
	// downsampled yet. Most of them would be dropped.
	Downsampled int64
}

// PreviewRetention is like PreviewRetentionSettings for the given rules, where nil means no rules.
// retention is like Options.Retention, except that 0 selects the configured value.
func (db *DB) PreviewRetention(ctx context.Context, r model.Reader, retention time.Duration, rules []model.RetentionRule) ([]RetentionEffect, error) {
	s := *db.retention.settings.Load()
	s.Retention, s.Rules = cmp.Or(retention, s.Retention), append([]model.RetentionRule{}, rules...)
	effects, _, err := db.PreviewRetentionSettings(ctx, r, s)
	return effects, err
}

// PreviewRetentionSettings counts what SetRetention would remove now if every member called it, and
// changes nothing. r is the DB itself, or in a cluster a reader of all shards. Samples that have already
// expired are not counted. The warnings are those of RetentionWarnings after a call on this node only.
func (db *DB) PreviewRetentionSettings(ctx context.Context, r model.Reader, s RetentionSettings) (_ []RetentionEffect, warnings []string, _ error) {
	if err := db.CheckRetentionRules(s.Rules); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrBadRule, err)
	}
	peers, err := db.peerReports(ctx, false)
	if err != nil {
		return nil, nil, err
	}
	p, now := db.policy().with(s), db.ages.Now(db.opts.Clock.Now())
	a, cs := compareSettings(db.policy(), s, peers), p.hourly(now)
	warnings = a.warnings(s)
	kept, unknown := db.predictSizeLimit(ctx, p.bytes, now)
	if len(unknown) > 0 {
		warnings = append(warnings, fmt.Sprintf("retention-bytes may delete more samples than shown, because these nodes did not report the size of their blocks: %s.", strings.Join(unknown, ", ")))
	}
	if limited := cs.AtLeast(kept.minT); !cs.Covers(limited) || kept.maxT < math.MaxInt64 {
		cs, warnings = limited, append(warnings, "The blocks of a node exceed retention-bytes. The counts include the oldest samples that the limit would delete, but no samples in the future.")
	}
	effects, err := db.effectsOf(ctx, r, p, cs, now)
	return effects, warnings, err
}

func (db *DB) effectsOf(ctx context.Context, r model.Reader, p *retentionPolicy, cs shard.Cutoffs, now time.Time) ([]RetentionEffect, error) {
	downsampling := p.downsamplingAt(now)
	effects, sampleBytes := make([]RetentionEffect, len(cs)), db.SampleBytes()
	if sampleBytes == 0 { // there are no blocks yet
		st := db.Stats()
		sampleBytes = ratio(st.Memory.Samples, st.HeadSamples)
	}
	for i := range effects {
		e := &effects[i]
		if i < len(p.rules) {
			e.Rule = p.rules[i]
		}
		e.Rule.Keep, e.Cutoff = p.keep(i), cs[i].T
		err := eachSeriesOfRule(ctx, r, cs, i, span{-maxTime, maxTime}, func(model.Series) error { e.Matched++; return nil })
		if err == nil {
			e.Series, e.Samples, err = countBefore(ctx, r, cs, i)
		}
		if err == nil && i < len(downsampling) {
			e.Downsampled, err = countRaw(ctx, r, downsampling, i, e.Cutoff, nil)
		}
		if err != nil {
			return nil, err
		}
		e.Bytes = int64(float64(e.Samples) * sampleBytes)
	}
	return effects, nil
}

// countBefore counts the samples before the cutoff of rule i, and the series that have them.
func countBefore(ctx context.Context, r model.Reader, cs shard.Cutoffs, i int) (series int, samples int64, err error) {
	if cs[i].T == math.MinInt64 {
		return 0, 0, nil
	}
	return countWithin(ctx, r, cs, i, span{-maxTime, cs[i].T - 1})
}

// countWithin counts the samples of rule i in a time range, and the series that have them.
func countWithin(ctx context.Context, r model.Reader, cs shard.Cutoffs, i int, within span) (series int, samples int64, err error) {
	var c model.Columns
	err = eachSeriesOfRule(ctx, r, cs, i, within, func(s model.Series) error {
		err := readCounts(ctx, &c, s, within.minT, within.maxT)
		n := int64(len(c.Hist)) + countFloats(&c, 0)
		if samples += n; n > 0 {
			series++
		}
		return err
	})
	return series, samples, err
}

// readCounts reads as little of a series as is needed to count its samples in a time range.
func readCounts(ctx context.Context, c *model.Columns, s model.Series, minT, maxT int64) error {
	c.Reset()
	c.Context = model.OmitNothing(ctx) // an outage of the object store must not hide samples that would be lost
	if w, ok := s.(model.WindowedSeries); ok {
		return w.ReadWindows(c, &model.Windows{First: maxT, Width: maxT - minT + 1, Count: 1, Need: model.NeedEnds})
	}
	return s.Read(c)
}

// countFloats returns the number of samples that the entries from an index on represent.
func countFloats(c *model.Columns, from int) (n int64) {
	if len(c.N) == 0 {
		return int64(len(c.T) - from)
	}
	for _, represented := range c.N[from:] {
		n += int64(represented)
	}
	return n
}

// eachSeriesOfRule calls fn with the series that rule i applies to and that have samples in a time range.
func eachSeriesOfRule(ctx context.Context, r model.Reader, cs shard.Cutoffs, i int, within span, fn func(model.Series) error) error {
	streams, err := model.SelectStreams(ctx, r, []*model.SelectRequest{{MinT: within.minT, MaxT: within.maxT, Matchers: cs[i].Match}}, "")
	if err != nil {
		return err
	}
	defer model.CloseStreams(streams)
	var key []byte
	for k := range streams[0].Pieces {
		series, err := streams[0].Piece(ctx, k)
		if err != nil {
			return err
		}
		for _, s := range series {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if key = model.AppendKey(key[:0], s.Labels()); cs[:i].Find(key) >= 0 {
				continue
			}
			if err := fn(s); err != nil {
				return err
			}
		}
	}
	return nil
}
