package engine

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
)

// Retention deletes samples permanently, and a retention that is much shorter than the age of the
// stored data may be a mistake: 6m is six minutes. Such a change is therefore logged, and takes effect
// after a grace period. So does any change of the retention rules that has the same effect. A record
// marks the start of the grace period for all nodes of a cluster.
const (
	notice        = time.Hour
	noticeRecords = "retention/" // see noticeKey; the value of each record is a noticed
)

// noticed is the start of a grace period.
type noticed struct {
	Since int64 `json:"since"` // Unix milliseconds
}

// Withheld describes a change of the retention or of the retention rules that would delete much data,
// and is waiting for the end of its grace period.
type Withheld struct {
	Until   time.Time // when it takes effect; zero if the next maintenance run will decide
	Samples int64     // the number of samples on this node that it will delete or downsample
}

// mayBeTooShort reports whether the policy may delete much more than normal aging does. It reads no
// series, so with retention rules it can only rule that out.
func (db *DB) mayBeTooShort(now time.Time) bool {
	overdue := db.policy.Load().overdue(now)
	return slices.ContainsFunc(db.shards(), func(s *shard.Shard) bool {
		return oldestSample(s) < overdue.Latest() && !s.RetentionRules().AtLeast(s.Stats().Cut).Covers(overdue) || db.mayDownsampleAbruptly(s, now)
	})
}

// oldestSample returns a lower bound for the timestamps in a shard.
func oldestSample(s *shard.Shard) int64 {
	st := s.Stats()
	oldest := st.HeadMinT
	for _, b := range s.Blocks() {
		if b.MaxT >= st.Cut {
			oldest = min(oldest, b.MinT)
		}
	}
	return max(oldest, st.Cut)
}

// tooShort reports whether the policy needs a grace period. It compares the policy with the stored
// series, so it makes no difference whether a rule was added, removed, moved or changed.
func (db *DB) tooShort(ctx context.Context, now time.Time) bool {
	if !db.mayBeTooShort(now) {
		return false
	}
	if end, _ := db.noticeEnd(); !end.IsZero() || !db.usesRules() {
		return true
	}
	samples, err := db.countAffected(ctx, now, db.policy.Load().overdue(now))
	return samples > 0 || err != nil
}

// noticeEnd returns when the retention takes effect, by the record, and that. Without one the time
// is zero.
func (db *DB) noticeEnd() (time.Time, model.Record) {
	for _, r := range db.Records(db.noticeKey()) {
		var n noticed
		if r.Key == db.noticeKey() && json.Unmarshal(r.Value, &n) == nil {
			return time.UnixMilli(n.Since).Add(notice), r
		}
	}
	return time.Time{}, model.Record{Key: db.noticeKey()}
}

// noticeKey returns the key of the record for the current policy. Removing all rules has a key of its
// own, so that an earlier grace period for the same retention does not count for it.
func (db *DB) noticeKey() string {
	if db.usesRules() {
		return noticeRecords + "rules-" + db.policy.Load().id()
	}
	return noticeRecords + strconv.FormatInt(db.opts.Retention.Milliseconds(), 10)
}

// holdRetention withholds the retention of an engine that opens until the first upkeep, if it may have to.
func (db *DB) holdRetention() {
	now := db.ages.now(db.opts.Clock.Now())
	if end, _ := db.noticeEnd(); now.Before(end) || end.IsZero() && db.mayBeTooShort(now) {
		db.withheld.Store(&Withheld{Until: end})
	}
}

// heedRetention gives notice of a retention that is too short, and puts it into force after that, or
// at once where room is needed.
func (db *DB) heedRetention(ctx context.Context, now time.Time, full bool) {
	tooShort := db.tooShort(ctx, now)
	if full && tooShort {
		db.endNotice(ctx, now)
	}
	if full || !tooShort {
		db.withheld.Store(nil)
		db.forgetNotices(ctx)
		return
	}
	end, record := db.noticeEnd()
	if end.IsZero() || end.After(now.Add(notice)) { // the clock was ahead then
		end = now.Truncate(time.Millisecond).Add(notice) // as the record has it
		err := db.recordNotice(ctx, record, now)
		if err != nil && !errors.Is(err, model.ErrConflict) { // another node was first
			db.opts.Logger.Warn("the retention is much shorter than the age of the stored data; failed to record the start of the grace period, so it is not applied yet", "err", err)
		}
		if err != nil {
			db.withheld.Store(&Withheld{})
			return
		}
	}
	log := db.opts.Logger.With("retention", db.opts.Retention)
	if !now.Before(end) {
		if was := db.withheld.Swap(nil); was != nil && db.usesRules() {
			log.Warn("the changed retention rules are taking effect; deleting or downsampling older samples")
		} else if was != nil {
			log.Warn("the shorter retention is taking effect; deleting older samples")
		}
		return
	}
	if was := db.withheld.Load(); was != nil && was.Until.Equal(end) && was.Samples > 0 {
		return
	}
	samples, err := db.countAffected(ctx, now, db.policy.Load().exact(now))
	db.withheld.Store(&Withheld{Until: end, Samples: samples})
	log = log.With("samples", samples, "at", end.UTC())
	if err != nil {
		log = log.With("not_all_counted", err)
	}
	if db.usesRules() {
		log.Warn("the changed retention rules delete or downsample stored data and take effect after a grace period; to keep the samples, restore the previous retention-rules and reload")
		return
	}
	log.Warn("the retention is much shorter than the age of the stored data and takes effect after a grace period; to keep the samples, restart with a longer retention")
}

// endNotice records that the notice period is over. A node with a full disk leads no shard, so it
// depends on the other nodes with the same retention to apply it.
func (db *DB) endNotice(ctx context.Context, now time.Time) {
	if end, record := db.noticeEnd(); end.IsZero() || end.After(now) {
		if err := db.recordNotice(ctx, record, now.Add(-notice)); err != nil && !errors.Is(err, model.ErrConflict) {
			db.opts.Logger.Warn("failed to record that the shorter retention applies immediately", "err", err)
		}
	}
}

// recordNotice replaces the record of the notice, in read-only mode too.
func (db *DB) recordNotice(ctx context.Context, old model.Record, since time.Time) error {
	value, err := json.Marshal(&noticed{Since: since.UnixMilli()})
	if err = errors.Join(err, db.claimSpace(0)); err != nil {
		return err
	}
	return db.committer.ChangeRecords(ctx, &model.RecordChange{Guards: []model.Guard{{Key: old.Key, Rev: old.Rev}}, Changes: []model.Change{{Key: old.Key, Value: value}}})
}

// forgetNotices removes the records of other policies, so that returning to one of them starts a new
// grace period. It does so once per policy, because nodes whose settings differ must not keep removing
// each other's records. Without rules, the records of longer retentions are harmless and stay.
func (db *DB) forgetNotices(ctx context.Context) {
	if db.forgotten.Load() || db.writable() != nil {
		return
	}
	c, own, rules := &model.RecordChange{}, db.noticeKey(), len(db.policy.Load().rules) > 0
	for _, r := range db.Records(noticeRecords) {
		ms, err := strconv.ParseInt(strings.TrimPrefix(r.Key, noticeRecords), 10, 64)
		if r.Key != own && (rules || err != nil || db.opts.Retention <= 0 || ms < db.opts.Retention.Milliseconds()) {
			c.Changes = append(c.Changes, model.Change{Key: r.Key, Delete: true})
		}
	}
	if len(c.Changes) > 0 {
		if err := db.ChangeRecords(ctx, c); err != nil {
			return // the next upkeep tries again
		}
	}
	db.forgotten.Store(true)
}

// countAffected counts the samples on this node that are before their cutoff, or that are downsampled
// abruptly. It skips corrupt blocks.
func (db *DB) countAffected(ctx context.Context, now time.Time, cs shard.Cutoffs) (n int64, err error) {
	for i := range db.shards() {
		samples, err := db.countAbruptDownsampling(model.AllowOmissions(ctx), i, now, cs)
		if n += samples; err != nil {
			return n, err
		}
		for rule := range cs {
			_, samples, err := countBefore(model.AllowOmissions(ctx), &part{db: db, shards: db.shards()[i : i+1]}, cs, rule)
			if n += samples; err != nil {
				return n, err
			}
		}
	}
	return n, nil
}
