package live

import (
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// noticeInterval is the minimum time between two notices of an evaluation. Each can make every
// subscriber run a range query.
const noticeInterval = 10 * time.Second

// notices collects the published steps that may have changed and will not be corrected.
type notices struct {
	pending   span
	published time.Time
}

// reportsChanges is false before the first refresh, in samples mode, and if corrections are disabled.
func (e *evaluation) reportsChanges() bool { return e.watching.Load() && e.hub.opts.horizon() > 0 }

// markChanged adds the published steps in s to the next notice.
func (e *evaluation) markChanged(s span) {
	if !e.reportsChanges() {
		return
	}
	step := e.key.step
	from := ceil(s.from, step)
	to := floor(min(s.to, e.next-step), step)
	if from <= to {
		e.notices.pending.add(from, to)
	}
}

// publishNotice publishes the pending notice if it is due. A notice is an entry of the ring, so it
// follows every outdated version of its steps, also for a later subscriber that starts from the ring.
func (e *evaluation) publishNotice(now time.Time) {
	changed := e.notices.pending
	if changed.empty() || now.Sub(e.notices.published).Abs() < noticeInterval {
		return
	}
	e.notices = notices{pending: none, published: now}
	e.publish(entry{changed: &changed}, e.next-e.key.step)
}

// correctable returns the times that are currently within the horizon or in the future.
func (e *evaluation) correctable() span {
	return span{e.hub.opts.Clock.Now().UnixMilli() - e.hub.opts.horizon(), always.to}
}

// skipTo moves the cursor past events that have left the ring. If they included a correction or a
// notice, any step may have changed. The caller holds the evaluation's lock for reading.
func (s *Subscription) skipTo(seq uint64) {
	if s.seq <= s.e.mu.ring.lastChange {
		s.changed = always
	}
	s.seq = seq
}

// TakeChanged returns the first and last of the steps that may have changed since the previous call
// and are too old for a correction (see Options.Horizon), or nil if there are none. Call it after
// processing the events of Poll, and replace these steps with the result of a range query.
//
// The range can include unchanged steps. After Request.After, it can also start before the first step
// that the caller has, as early as 0. It is always nil in samples mode, or if corrections are disabled.
func (s *Subscription) TakeChanged() *model.TimeRange {
	e := s.e
	if s.changed.empty() || s.fill != nil || !e.reportsChanges() {
		return nil
	}
	// Steps within the horizon are omitted, so that a range query cannot overwrite a newer correction.
	from := max(s.changed.from, s.oldest)
	to := floor(min(s.changed.to, s.since, e.correctable().from-1), e.key.step)
	s.changed = none
	if from > to {
		return nil
	}
	return &model.TimeRange{MinT: from, MaxT: to}
}
