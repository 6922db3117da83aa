package engine

import (
	"context"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
)

// A replica can apply an entry long after it was acknowledged, so it knows the entry's time only as an interval.
// The backup stores the start of the interval. See Times in internal/bucket/FORMAT.md.

// maxClockOffset, in milliseconds, is how far a node's clock can differ from the cluster's without a correction.
const maxClockOffset = 500

// StalenessReporter is an optional interface of a replicated Committer. Without it, continuous backup assumes
// that a node applies each change before any node acknowledges it.
type StalenessReporter interface {
	// ReplicaStaleness returns a duration d such that the local replica of a shard has applied every change that
	// was acknowledged more than d ago. Shard -1 is the metadata. It must not block, because Apply calls it.
	ReplicaStaleness(shard int) time.Duration
}

// now returns the time of the backup in Unix milliseconds. In a cluster, that is the median of the nodes' clocks.
func (l *logShipper) now() int64 {
	return max(0, bucket.Millis(l.db.opts.Clock.Now())+l.clockOffset.Load())
}

// syncClock measures the difference between this node's clock and the cluster's.
func (l *logShipper) syncClock(ctx context.Context) {
	before := l.db.opts.Clock.Now()
	measured := l.db.committer.Time(ctx, before).Sub(before.Round(0)).Milliseconds()
	took := l.db.opts.Clock.Now().Sub(before).Milliseconds() // The other nodes have read their clocks within it.
	plausible := func(offset int64) bool {
		return measured-took-maxClockOffset <= offset && offset <= measured+maxClockOffset
	}
	if ctx.Err() != nil || plausible(l.clockOffset.Load()) {
		return
	}
	if plausible(0) {
		measured = 0
	}
	l.clockOffset.Store(measured)
	l.clockCorrected.Store(l.now())
}

// interval returns the interval of a stream's next change, if that is applied at the time now.
func (l *logShipper) interval(stream int, now int64) interval {
	var staleness time.Duration
	if l.db.opts.Replicate != nil {
		if !l.started.Load() {
			return interval{latest: now}
		}
		if r := l.db.caps.staleness; r != nil {
			staleness = r.ReplicaStaleness(stream)
		}
	}
	return interval{max(0, now-staleness.Milliseconds()), now}
}

// interval bounds the time of a change, in Unix milliseconds. The change was not acknowledged before earliest,
// which is 0 if that is unknown, and not requested after latest.
type interval struct{ earliest, latest int64 }

// stamper assigns times to consecutive changes of one stream.
type stamper struct {
	last         int64 // none of the remaining changes was acknowledged before it
	clockChanged bool  // whether the clock was set back between two changes
}

// stamp returns the earliest time at which the next change can have been acknowledged.
func (s *stamper) stamp(at interval) int64 {
	switch {
	case at.latest >= s.last-bucket.ClockTolerance:
		s.last = max(s.last, at.earliest)
	case at.earliest == 0:
		s.last, s.clockChanged = at.latest, true
	default:
		s.last, s.clockChanged = at.earliest, true
	}
	return s.last
}

// requestedBy returns a time by which a change had been requested, even if the clock has been corrected since.
func (l *logShipper) requestedBy(at interval) int64 { return max(at.latest, l.clockCorrected.Load()) }
