package retention

import (
	"context"
	"slices"
	"time"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// Retention deletes samples permanently, and a deletion that goes far beyond normal aging may be a mistake: 6m is six
// minutes. Such a deletion is withheld until it is confirmed.
const (
	// maxUnconfirmedShare is the largest impact.share that needs no confirmation.
	maxUnconfirmedShare = 0.1

	// unconfirmedKey is the record with the sum of the shares of all reductions since the last confirmation, so that a
	// chain of small steps requires one too.
	unconfirmedKey = "retention/unconfirmed-share"

	// ordinaryDowntime is how long a server can be stopped without a confirmation. After a longer time, it is more likely
	// that its clock is wrong.
	ordinaryDowntime = 30 * 24 * time.Hour

	// assessmentLifetime is how long a count is used that has failed, or that permits a deletion.
	assessmentLifetime = 5 * time.Minute
)

var unconfirmedTable = recordtable.JSON[float64](unconfirmedKey)

func (m *Manager) unconfirmedShare() float64 {
	return unconfirmedTable.Get(m.env.Records, unconfirmedKey).Value
}

// Withheld describes a large deletion that waits for a confirmation.
type Withheld struct {
	Samples int64 // the number of samples on this node that it would delete or downsample
	// Downsampled is the part of Samples that would be downsampled.
	Downsampled int64
	// OverLimit reports that Samples includes the oldest ones because a node exceeds a lower retention-bytes.
	OverLimit bool
	// Overdue reports that the settings are unchanged, and that no samples expire by age meanwhile. Samples is then a minimum.
	Overdue bool
	// Incomplete reports that the count has failed, so that Samples and Downsampled may be too low.
	Incomplete bool
}

// assessment caches an impact, because a count can read much of the history. The zero value is empty.
type assessment struct {
	key    assessmentKey
	held   []bool // see heldShards
	at     time.Time
	impact impact
}

// assessmentKey has the inputs of an assessment, except for the samples.
type assessmentKey struct {
	from, to     policyID
	confirmedRev uint64
	behind       bool
}

// isValid reports whether the impact can be used again. decisive reports that a small one leads to a deletion now.
func (a *assessment) isValid(key assessmentKey, held []bool, now time.Time, decisive bool) bool {
	if a.key != key || !slices.Equal(a.held, held) {
		return false
	}

	expires := a.impact.err != nil || decisive && !a.impact.large
	return !expires || now.Sub(a.at).Abs() < assessmentLifetime
}

// assessChange returns the impact of the reduction that this node's settings propose, unless a member has other settings.
// behind reports that the replicas could not be brought up to date first.
func (m *Manager) assessChange(ctx context.Context, a *agreement, now time.Time) (_ impact, behind bool) {
	if !a.reduces() || len(a.differing) > 0 {
		m.lastChange = assessment{}
		return impact{}, false
	}

	// After a restart, the samples that a change would delete may still be in the Raft log. A replica that arrives
	// during the synchronization may not be up to date, so the held shards are read first.
	held := m.heldShards()
	if !a.wanted.keepsAllOf(a.extended) {
		_, err := m.env.Peers().RetentionReports(ctx, true)
		behind = err != nil
	}

	key := assessmentKey{from: a.extended.id, to: a.wanted.id, behind: behind}
	if !m.lastChange.isValid(key, held, now, a.agreed()) {
		m.lastChange = assessment{key, held, now, m.measureChange(ctx, a.extended, a.wanted, now)}
	}
	return m.lastChange.impact, behind
}

// mayRemoveSamples reports whether going from one policy to another may delete or downsample stored samples. It reads no series.
func (m *Manager) mayRemoveSamples(from, to *Policy, now time.Time) bool {
	if m.lowersLimit(from, to) {
		return true
	}

	latest := max(to.exact(now).Latest(), to.DownsamplingAt(now).Latest())
	hasOlder := func(s *shard.Shard) bool { return s.OldestSample() < latest }
	return !to.keepsAllOf(from) && slices.ContainsFunc(m.env.Shards.All(), hasOlder)
}

// lowersLimit reports whether a change lowers the size limit. A suspended limit deletes nothing without a confirmation anyway.
func (m *Manager) lowersLimit(from, to *Policy) bool {
	return larger(from.bytes, to.bytes) != to.bytes && !m.isSuspended(to.bytes)
}

// setsMinutes reports whether a change introduces a retention of less than an hour, which was probably meant in months.
// It would delete all samples that arrive later, even if none is stored yet. A Go program specifies no units, and has no operator.
func (m *Manager) setsMinutes(from, to *Policy) bool {
	return m.env.Attended && to.retentionsOfMinutes() > from.retentionsOfMinutes()
}

// measureChange compares two policies with the stored series, so it makes no difference whether a rule was added, removed,
// moved or changed.
func (m *Manager) measureChange(ctx context.Context, from, to *Policy, now time.Time) impact {
	inMinutes := m.setsMinutes(from, to)
	if !m.mayRemoveSamples(from, to, now) {
		return impact{large: inMinutes}
	}

	byAge := to.exact(now)
	rm := removal{
		now: now.UnixMilli(), from: from.exact(now), to: byAge,
		downsampleFrom: []shard.Cutoffs{from.DownsamplingAt(now)}, downsampleTo: to.DownsamplingAt(now),
	}
	var excess float64
	if m.lowersLimit(from, to) {
		kept, _ := m.predictSizeLimit(ctx, to.bytes, now)
		rm.to = byAge.AtLeast(kept.minT)
		// The prediction omits blocks that are too recent or not merged yet, which the limit would delete a little later.
		excess = max(0, 1-float64(to.bytes)/float64(max(1, m.RetainedBytes())))
	}

	result := m.measure(ctx, func(*shard.Shard) removal { return rm })
	result.share = max(result.share, excess)
	result.overLimit = excess > 0 || !byAge.Covers(rm.to)
	result.large = inMinutes || result.err != nil || result.share > 0 && m.unconfirmedShare()+result.share > maxUnconfirmedShare
	return result
}

// mayBeOverdue reports whether the recorded policy may have to wait for a confirmation. It reads no series.
//
// A restored backup is usually older than the retention, and a downtime cannot be distinguished from a clock that is ahead.
// A program without an operator waits only after a restore, because it may regularly be stopped for long.
func (m *Manager) mayBeOverdue(p *Policy, now time.Time) bool {
	if !m.env.Attended && m.env.Records.Record(RestoredKey).Rev == 0 {
		return false
	}

	due := m.overdueAt(now)
	overdue := p.overdue(due)
	return slices.ContainsFunc(m.env.Shards.All(), func(s *shard.Shard) bool {
		expiryLags := s.OldestSample() < overdue.Latest() && !s.RetentionRules().AtLeast(s.Stats().Cut).Covers(overdue)
		return expiryLags || s.OldestSample() < m.laggingDownsampling(p, s, due).Latest()
	})
}

// overdueAt returns the time at which a sample must have been overdue to count.
func (m *Manager) overdueAt(now time.Time) time.Time {
	if m.env.Records.Record(RestoredKey).Rev != 0 {
		return now
	}
	return now.Add(-ordinaryDowntime)
}

// assessOverdue returns the impact of the samples that normal aging would have removed long ago under the recorded policy.
func (m *Manager) assessOverdue(ctx context.Context, p *Policy, now time.Time) impact {
	confirmed := confirmedTable.Get(m.env.Records, confirmedKey)
	key := assessmentKey{to: p.id, confirmedRev: confirmed.Rev}
	held := m.heldShards()

	switch {
	case !m.mayBeOverdue(p, now):
		m.lastOverdue = assessment{}
	case !m.lastOverdue.isValid(key, held, now, true):
		m.lastOverdue = assessment{key, held, now, m.measureOverdue(ctx, p, confirmed.Value, now)}
	}

	if !m.lastOverdue.impact.large {
		m.forgetRestore(ctx)
	}
	return m.lastOverdue.impact
}

// measureOverdue counts the overdue samples, except those whose removal has been confirmed.
func (m *Manager) measureOverdue(ctx context.Context, p *Policy, confirmed confirmation, now time.Time) impact {
	var expired, downsampled shard.Cutoffs
	if confirmed.Policy == p.id {
		at := time.UnixMilli(confirmed.At)
		expired = p.exact(at)
		downsampled = p.DownsamplingAt(at)
	}

	due := m.overdueAt(now)
	result := m.measure(ctx, func(s *shard.Shard) removal {
		return removal{
			now: now.UnixMilli(), from: expired, to: p.overdue(due),
			downsampleFrom: []shard.Cutoffs{downsampled, s.DownsamplingRules()}, downsampleTo: m.laggingDownsampling(p, s, due),
		}
	})
	result.large = result.err != nil || result.share > maxUnconfirmedShare
	return result
}

// forgetRestore removes the record of a restore, if there is one.
func (m *Manager) forgetRestore(ctx context.Context) {
	if m.env.Records.Record(RestoredKey).Rev == 0 {
		return
	}

	err := m.env.ChangeUrgently(ctx, &model.RecordChange{Changes: []model.Change{{Key: RestoredKey, Delete: true}}})
	if err != nil {
		m.warnUnlessConflict(ctx, "failed to record that the restored samples have been checked against the retention", err)
	}
}

// reportWithheld publishes the deletion that waits for a confirmation, and logs it if it is new.
func (m *Manager) reportWithheld(d *policyDecision, change, overdue impact) {
	if !change.large && !overdue.large {
		m.withheld.Store(nil)
		return
	}

	waiting := change
	policy := d.wanted
	message := "the changed retention settings would delete or downsample a large share of the samples, so the previous ones stay in effect; " +
		"restore them and reload, or run `strandline retention confirm` (in a Go program, call ConfirmRetention)"
	if !change.large {
		waiting = overdue
		policy = d.policy
		message = "a large share of the samples is overdue after a restore, a downtime or a jump of the clock, so no samples expire by age; " +
			"set a longer retention and reload, or run `strandline retention confirm` (in a Go program, call ConfirmRetention)"
	}

	w := &Withheld{
		Samples: waiting.deleted + waiting.downsampled, Downsampled: waiting.downsampled,
		OverLimit: waiting.overLimit, Overdue: !change.large, Incomplete: waiting.err != nil,
	}
	previous := m.withheld.Swap(w)
	if previous != nil && *previous == *w {
		return
	}

	log := m.env.Logger.With("policy", policy.String(), "samples", w.Samples)
	if waiting.err != nil {
		log = log.With("not_all_counted", waiting.err)
	}
	log.Warn(message)
}
