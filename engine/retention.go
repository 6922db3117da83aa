package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/engine/internal/retention"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// RetentionSettings are the retention settings of one node. A zero field is not set, and keeps the value that the
// store has recorded. It has these fields:
//
//   - Retention (time.Duration) is how long samples are kept. Negative: forever.
//   - Rules ([]model.RetentionRule) override it for matching series. Empty but not nil: none.
//   - Bytes (int64) limits the size of the blocks. Negative: no limit.
type RetentionSettings = retention.Settings

// RetentionReport is what the other members of a cluster need to know about a node's retention settings. It is
// exchanged as JSON. The zero value represents a node that has set nothing. It has these fields:
//
//   - Settings (opaque) identifies the node's settings, or Proposed (opaque) does while they may require a confirmation.
//   - Harmless (opaque) identifies an agreed policy that needs no confirmation for the node's samples.
//   - Share (float64) is the fraction of the node's samples that this policy removes.
//   - Overdue (bool) reports that the node withholds the deletion of overdue samples.
//   - New (bool) reports that the node started empty, and knows of no member that did not.
//   - FitsIn (int64) is the suspended size limit if the node's blocks are within it, and otherwise 0.
//   - Bytes (int64) is the size of the blocks that counted against the size limit at the node's last maintenance run.
//   - DiskLimit (int64) is the size limit that follows from Options.RetentionDiskPercent, or 0.
//   - Starts (opaque) has the oldest sample and the cutoff of each replica at that run.
//
// Cluster only.
type RetentionReport = retention.Report

// Withheld describes a large deletion that waits for DB.ConfirmRetention. It has these fields:
//
//   - Samples (int64) counts the samples on this node that it would delete or downsample, and Downsampled (int64) the latter.
//   - OverLimit (bool) reports that Samples includes the oldest ones because a node exceeds a lower retention-bytes.
//   - Overdue (bool) reports that the settings are unchanged, and that no samples expire by age meanwhile.
//   - Incomplete (bool) reports that the count has failed, so that Samples and Downsampled may be too low.
type Withheld = retention.Withheld

// RetentionEffect is the result of a dry run for one retention rule. It has these fields:
//
//   - Rule (model.RetentionRule) is the rule, with Keep set to its effective retention. The last effect is that of the
//     default retention, and has no matchers.
//   - Cutoff (int64) is the time before which samples would be removed, in milliseconds, or math.MinInt64 if none would.
//   - Matched (int) counts the stored series to which the rule applies.
//   - Series (int) counts the series that would lose samples, and Samples (int64) these samples.
//   - Bytes (int64) estimates the disk space of these samples in one replica.
//   - Downsampled (int64) counts the remaining float samples that are due for downsampling.
type RetentionEffect = retention.Effect

// RetentionReduction describes the deletion that a confirmation causes. It has these fields:
//
//   - ID (string) identifies it. It is empty if there is nothing to confirm.
//   - From (string) summarizes the policy before the confirmation, and To (string) the one after it.
//   - Applied (bool) reports that the reduction has been confirmed.
//
// Server only.
type RetentionReduction = retention.Reduction

// ErrBadRule is returned by PreviewRetention for an invalid retention rule.
var ErrBadRule = errors.New("invalid retention rule")

// ErrRetentionNotAgreed means that a reduction cannot be confirmed, because a member is down or has other settings.
var ErrRetentionNotAgreed = retention.ErrNotAgreed

// RetentionReport returns this node's report for Peers.RetentionReports. The caller must not modify it.
func (r *Replicas) RetentionReport() *RetentionReport { return r.db.retention.Report() }

// SizeCutoff returns the time, in milliseconds, before which a size limit would delete the samples of the
// shards that this node leads, or math.MinInt64 if its blocks fit.
func (r *Replicas) SizeCutoff(limit int64) int64 { return r.db.retention.SizeCutoff(limit) }

// RetentionBytes returns the limit on the size of a node's blocks, or 0 if there is none. Without a recorded
// limit, it returns this node's setting, which nodes with an older version may be enforcing.
func (r *Replicas) RetentionBytes() int64 {
	return cmp.Or(r.db.retention.Policy().MaxBytes(), max(r.db.retention.Settings().Bytes, 0))
}

// SuspendSizeLimit keeps the size limit from deleting samples until every member is within it, or until
// DB.ConfirmRetention. Only a Committer that has not started yet, and that is the only member,
// may call it.
func (r *Replicas) SuspendSizeLimit() error {
	_, err := r.ChangeRecords(0, []model.RecordChange{{Changes: []model.Change{retention.Suspension()}}})
	return err
}

// Retention returns the recorded policy, which decides what is deleted. All of its fields are set.
// The caller must not modify the rules.
func (db *DB) Retention() RetentionSettings { return db.retention.Policy().Settings() }

// AppliedRetentionRules returns the lists of retention rules that are or were in effect, each with the cutoffs up to which it
// has removed samples. A cutoff that applied to all series alike is math.MinInt64. The caller must not modify the lists.
//
// Server only.
func (db *DB) AppliedRetentionRules() []shard.Cutoffs { return db.retention.AppliedRules() }

// RetentionWarnings describes, as of the last maintenance run, the settings that are missing or not in
// effect. Each warning says what to do. The caller must not modify them.
func (db *DB) RetentionWarnings() []string { return db.retention.Warnings().All() }

// RetentionWarningsByKind divides RetentionWarnings into those about settings that are absent, and that are not in
// effect. The caller must not modify them.
//
// Server only.
func (db *DB) RetentionWarningsByKind() (unset, blocked []string) {
	w := db.retention.Warnings()
	return w.Unset, w.Blocked
}

// IncompletePeriod returns the time range, in milliseconds and inclusive, that retention has deleted from some shards
// but not from others. It can include a period that all shards have deleted within the last two minutes.
// ok is false if there is none.
//
// Server only.
func (db *DB) IncompletePeriod() (minT, maxT int64, ok bool) { return db.retention.IncompletePeriod() }

// CheckRetentionRules returns the error that SetRetentionRules would return, and changes nothing.
func (db *DB) CheckRetentionRules(rules []model.RetentionRule) error {
	if db.calls.Err() != nil {
		return ErrClosed
	}
	if err := model.ValidateRetentionRules(rules, db.opts.PairLabel); err != nil {
		return err
	}
	return model.ValidateRetentionRules(rules, db.set.PairLabel)
}

// SetRetention replaces Options.Retention, RetentionRules and RetentionBytes together. If a rule is
// invalid, it returns an error and changes nothing. The caller must not modify the matchers afterwards.
//
// The change is applied before it returns, to the shards that this node leads, unless it must wait for
// ConfirmRetention (see Stats.Withheld) or for other nodes (see RetentionWarnings).
func (db *DB) SetRetention(ctx context.Context, s RetentionSettings) error {
	return db.changeSettings(ctx, s.Rules, func(old *RetentionSettings) { old.Retention, old.Bytes = s.Retention, s.Bytes })
}

// SetRetentionRules is like SetRetention, but replaces only the rules. Unlike in Options, nil
// explicitly removes all rules.
func (db *DB) SetRetentionRules(ctx context.Context, rules []model.RetentionRule) error {
	return db.changeSettings(ctx, append([]model.RetentionRule{}, rules...), func(*RetentionSettings) {})
}

func (db *DB) changeSettings(ctx context.Context, rules []model.RetentionRule, change func(*RetentionSettings)) (err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return err
	}
	defer end(&err)
	if err := db.CheckRetentionRules(rules); err != nil {
		return err
	}
	db.proposing.Lock()
	s := db.retention.Settings()
	s.Rules = slices.Clone(rules)
	change(&s)
	changed := db.retention.SetSettings(s)
	db.proposing.Unlock()
	if changed {
		db.tryUpkeep(ctx)
	}
	return nil
}

// PreviewRetention is like PreviewRetentionSettings for the given rules, where nil means no rules.
// retention is like Options.Retention, except that 0 selects the configured value.
func (db *DB) PreviewRetention(ctx context.Context, r model.Reader, retention time.Duration, rules []model.RetentionRule) ([]RetentionEffect, error) {
	s := db.retention.Settings()
	s.Retention, s.Rules = cmp.Or(retention, s.Retention), append([]model.RetentionRule{}, rules...)
	effects, _, err := db.PreviewRetentionSettings(ctx, r, s)
	return effects, err
}

// PreviewRetentionSettings counts what SetRetention would remove now if every member called it, and
// changes nothing. r is DB.Reader, or in a cluster a reader of all shards. Samples that have already
// expired are not counted. The warnings correspond to those of RetentionWarnings after a call on this node only.
func (db *DB) PreviewRetentionSettings(ctx context.Context, r model.Reader, s RetentionSettings) (_ []RetentionEffect, warnings []string, err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer end(&err)
	if err := db.CheckRetentionRules(s.Rules); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", ErrBadRule, err)
	}
	sampleBytes := db.SampleBytes()
	if sampleBytes == 0 { // there are no blocks yet
		st := db.Stats()
		sampleBytes = ratio(st.Memory.Samples, st.HeadSamples)
	}
	return db.retention.Preview(ctx, r, s, sampleBytes)
}

// ConfirmRetention applies retention settings that wait because they delete or downsample more than a tenth of the
// samples; see Stats.Withheld. After a restore, it also deletes the overdue samples, and those above the size limit.
// It does nothing if nothing waits, and works on a full disk. The deletion is permanent.
func (db *DB) ConfirmRetention(ctx context.Context) error {
	waiting, err := db.ConfirmReduction(ctx, "")
	if err != nil || waiting.ID == "" {
		return err
	}

	_, err = db.ConfirmReduction(ctx, waiting.ID)
	return err
}

// ConfirmReduction describes what ConfirmRetention would apply. If id is not empty, it also applies that, or fails with
// model.ErrConflict if it has another ID. The shards that other nodes lead follow at their next maintenance run.
//
// Server only.
func (db *DB) ConfirmReduction(ctx context.Context, id string) (_ *RetentionReduction, err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end(&err)

	reduction, err := db.retention.ConfirmReduction(ctx, id)
	if err == nil && reduction.Applied {
		db.tryUpkeep(ctx)
	}
	return reduction, err
}

// initRetention publishes the settings. It must run before any write reaches the WAL.
func (db *DB) initRetention() {
	s := RetentionSettings{Retention: db.opts.Retention, Rules: slices.Clone(db.opts.RetentionRules), Bytes: db.opts.RetentionBytes}
	env := &retention.Env{
		Clock:             db.opts.Clock,
		Ages:              db.ages,
		Logger:            db.opts.Logger,
		Jobs:              db.opts.Jobs,
		Shards:            db.set,
		Records:           db.meta,
		Replicated:        db.opts.Replicate != nil,
		Attended:          db.opts.LongRunning || db.opts.Replicate != nil,
		Holds:             db.holds,
		LocalReader:       func(i int) model.Reader { return &part{db: db, shards: db.shards()[i : i+1]} },
		ChangeUrgently:    db.changeRecordsUrgently,
		ReadOnly:          db.disk.ReadOnly,
		Failed:            db.failed,
		BackupKeepUnknown: db.backupKeepUnknown,
		Leads:             db.leads,
		Time:              db.clusterTime,
		Peers:             func() retention.Peers { return db.committer.Peers() },
	}
	db.retention = retention.New(env, s, db.hasNoWrites())
	db.retention.SetDiskLimit(db.opts.diskLimit(db.dir))
}

func (db *DB) backupKeepUnknown() (unknown bool) {
	if db.replicator != nil {
		_, unknown = db.replicator.Garbage()
	}
	return unknown
}

// startRetention examines the settings of an engine that is opening. Senders discard samples that are
// rejected as too old, so this does not wait for the first regular maintenance.
func (db *DB) startRetention(ctx context.Context) {
	if db.opts.Passive {
		return
	}
	switch slow := db.retention.Start(); {
	case db.opts.Replicate != nil:
		db.wg.Go(func() {
			ctx, done := context.WithCancel(ctx)
			defer done()
			db.each(ctx, tick, func(ctx context.Context) error {
				if db.examinePolicy(ctx) == nil && !db.retention.Report().New {
					done()
				}
				return nil
			})
		})
	case slow && db.Stats().Objects.Blocks > 0: // counting the affected samples can read the object store
		db.wg.Go(func() { db.upkeepAtStart(ctx) })
	default:
		db.upkeepAtStart(ctx)
	}
}

// examinePolicy updates the recorded policy without deleting anything.
func (db *DB) examinePolicy(ctx context.Context) error {
	db.proposing.Lock()
	defer db.proposing.Unlock()
	now, err := db.retention.Now(ctx)
	if err != nil {
		return db.fail(err)
	}
	return db.retention.Examine(ctx, now)
}

// upkeepAtStart updates the policy of a standalone engine. It also runs upkeep if the retention rules have
// changed, or if the cutoff rejects samples that the policy keeps.
func (db *DB) upkeepAtStart(ctx context.Context) {
	err := db.examinePolicy(ctx)
	if st := db.Stats(); err != nil || st.RulesPending || db.retention.KeepsBefore(st.Cut) {
		db.tryUpkeep(ctx)
	}
}
