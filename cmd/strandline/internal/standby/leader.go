package standby

import (
	"context"
	"errors"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// roundTimeout limits a round, which can include a deletion on the peer.
	roundTimeout = 2 * time.Minute
	// sealDelay is the time within which all nodes of a side learn of its demotion, from the record or from the peer.
	sealDelay = 2 * (interval + pollTimeout)
	// receivedInterval is how often a standby records the progress of its primary.
	receivedInterval = 5 * time.Second
	// reportedFailures is the number of consecutive rounds that must fail. Fewer are normal when a role or a leader changes.
	reportedFailures = 3
)

// leader does the work that one node does for its side. One goroutine uses it.
type leader struct {
	*Service
	digests      digestCache
	synchronized documentsVersion // at which the peer last had all documents
	demotion     stopwatch        // of the term
	lastDeletion stopwatch        // of the number of an unfinished deletion
	failures     int              // of consecutive rounds
	warnings     rate.Sometimes
}

func newLeader(s *Service) *leader {
	return &leader{Service: s, warnings: rate.Sometimes{Interval: time.Minute}}
}

// stopwatch measures how long a value has not changed, without comparing the clocks of nodes.
type stopwatch struct {
	value uint64
	since time.Time
}

func (w *stopwatch) elapsed(value uint64) time.Duration {
	if w.since.IsZero() || w.value != value {
		*w = stopwatch{value, time.Now()}
	}
	return time.Since(w.since)
}

func (l *leader) round(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	if err := l.step(limited); ctx.Err() == nil {
		l.recordOutcome(err)
	}
}

// recordOutcome reports the error of a round if it persists.
func (l *leader) recordOutcome(err error) {
	if err == nil || errors.Is(err, model.ErrConflict) {
		l.failures = 0
		l.failure.Store(nil)
		return
	}
	l.failures++
	if l.failures >= reportedFailures {
		l.failure.Store(&err)
		l.warnings.Do(func() { l.o.Logger.Warn("failed to synchronize the standby pair; retrying", "err", err) })
	}
}

func (l *leader) step(ctx context.Context) error {
	if !l.o.Node.LeadsMetadata() {
		return nil
	}
	v := l.refresh()
	last := l.contact.Load()
	switch {
	case v.Role == Demoted && len(v.deletions) > 0:
		return l.discardDeletions(ctx, v)
	case v.Role == Demoted && !v.Sealed:
		return l.seal(ctx, v)
	case last.err != nil || !v.isPairedWith(last.peer.identity) || last.peer.accepts(v.identity) != nil:
		return nil
	case v.Role == Standby:
		return errors.Join(l.recordReceived(ctx, v, last.peer.Sent), l.sendLosses(ctx))
	case v.Role == Demoted:
		return l.finishDemotion(ctx, v)
	}
	_, err := l.sendDocuments(ctx, v)
	return errors.Join(err, l.sendDeletions(ctx, v), l.sendLosses(ctx), l.replaceOmittedResults(ctx, last.peer))
}

// seal ends the backlog of a demoted side.
func (l *leader) seal(ctx context.Context, v *view) error {
	if l.demotion.elapsed(v.Term) < sealDelay {
		return nil
	}
	next := v.state
	next.Sealed = true
	next.Demotions++
	outdated := model.Change{Key: receivedKey, Delete: true} // from before this side was promoted
	return l.save(ctx, v, next, model.RecordChange{Changes: []model.Change{outdated}})
}

// finishDemotion makes this side the standby once the primary has its backlog.
func (l *leader) finishDemotion(ctx context.Context, v *view) error {
	sent, err := l.sendDocuments(ctx, v)
	if err != nil || sent > 0 || !l.progress(v).Drained {
		return err
	}
	next := v.state
	next.Role = Standby
	return l.save(ctx, v, next, model.RecordChange{Changes: []model.Change{put(receivedKey, l.contact.Load().peer.Sent)}})
}

// recordReceived saves the primary's progress, so that a promotion can use it when the primary is lost.
func (l *leader) recordReceived(ctx context.Context, v *view, r received) error {
	if time.UnixMilli(r.At).Sub(time.UnixMilli(v.received.At)).Abs() < receivedInterval {
		return nil
	}
	return l.o.DB.ChangeRecords(ctx, &model.RecordChange{Changes: []model.Change{put(receivedKey, r)}})
}
