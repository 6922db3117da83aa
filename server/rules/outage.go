package rules

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// probeInterval is how often Outages.Watch checks the storage, and how long one check may take.
	probeInterval = 5 * time.Second
	// recoveryInterval replaces probeInterval between the checks during an outage.
	recoveryInterval = time.Second
	// briefOutage is the longest outage that counts toward "for". A node also assumes an outage while it starts or takes
	// over from a failed one.
	briefOutage = 3 * probeInterval
	// maxStep is the duration of one step of Outages.Watch beyond which the process must have been paused.
	maxStep = 3 * probeInterval
	// availableFile is an empty file in Options.StateDir. Its modification time is that of the last successful check.
	availableFile = "last-available"
)

// isOutage reports whether an error of a query or a write is caused by the storage, and not by the rule.
func isOutage(err error) bool {
	if err == nil {
		return false
	}
	kind := query.KindOf(err)
	return kind != query.Execution && kind != query.BadData || errors.Is(err, model.ErrReadOnly)
}

// period is a time in which the storage was unavailable.
type period struct {
	start time.Time
	end   time.Time // zero while it lasts
}

func (p period) ongoing() bool { return p.end.IsZero() }

// outage is a series of periods between which senders had no time to catch up.
type outage struct {
	period
	latest time.Time // the start of the last period
}

// delaysAlertsAt reports whether new alerts wait for current samples in a query at t.
func (o outage) delaysAlertsAt(t time.Time) bool { return o.ongoing() || t.Sub(o.end) < maxWait }

// Outages tracks the periods in which the storage was unavailable or this node was not running. It is safe for
// concurrent use.
type Outages struct {
	// Tolerance is the maximum duration for which an outage keeps alerts active.
	Tolerance time.Duration
	// Grace is the maximum duration after an outage for which alerts stay active while their input is incomplete.
	Grace time.Duration
	// Cluster, if set, is used to recognize an outage that has affected only this node.
	Cluster Cluster

	mu struct {
		sync.Mutex
		file      string    // see availableFile; can be empty
		failedAt  time.Time // the start of the ongoing period; zero while the storage is available
		resumedAt time.Time // the end of the last pause of the process
		startedAt time.Time // of Watch
		discovery period    // the wait for discovery, if any target was skipped during it; see discovery.go
		// recordedFrom is the start of the period in the last call of Record.
		recordedFrom time.Time
		// ended has the latest periods, newest first. They do not overlap. An array keeps Outages comparable.
		ended [16]period
		// step is when Watch began its current step. It has no monotonic reading, because that clock can stop while a
		// machine is suspended.
		step  time.Time
		clock clock.Clock // of Watch; nil if that is not running
		// The first and last of the latest series of successful checks. Both are zero after a failed one.
		first, last time.Time
		skipped     *skippedList // nil if there are no skipped targets
	}
}

// resume treats the time since the last successful check of the previous process as an outage.
func (o *Outages) resume(dir string) {
	if o == nil || dir == "" {
		return
	}
	file := filepath.Join(dir, availableFile)
	if info, err := os.Stat(file); err == nil {
		o.recordFailure(info.ModTime())
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.file = file
}

// Watch calls check periodically until ctx ends. An error means that the storage is unavailable.
// A pause of the process is also an outage.
func (o *Outages) Watch(ctx context.Context, c clock.Clock, check func(context.Context) error) {
	defer o.endWatch()
	for {
		o.beginStep(c)
		interval := probeInterval
		if o.ongoing() {
			interval = recoveryInterval
		}
		if !clock.Sleep(ctx, c, interval) {
			return
		}
		start := o.beginStep(c)
		limited, cancel := context.WithTimeout(ctx, probeInterval)
		err := check(limited)
		cancel()
		if err != nil {
			o.recordFailure(start)
			continue
		}
		now := o.beginStep(c)
		if o.ongoing() {
			o.endOutage(o.recoveryTime(ctx, now))
		}
		if file := o.recordSuccess(now); file != "" {
			_ = touch(file, now) // an older time only makes the next downtime seem longer
		}
	}
}

// beginStep records that Watch is running, and starts an outage if its previous step included a pause. It returns the
// current time.
func (o *Outages) beginStep(c clock.Clock) time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := c.Now()
	if o.pausedLocked() {
		o.recordFailureLocked(o.mu.step)
		o.mu.resumedAt = now
	}
	if latest := &o.mu.ended[0]; latest.end.After(now) { // The clock was set back.
		latest.end = now.Round(0)
	}
	if o.mu.startedAt.IsZero() {
		o.mu.startedAt = now
	}
	o.mu.clock = c
	o.mu.step = now.Round(0)
	return now
}

// endWatch stops the detection of pauses.
func (o *Outages) endWatch() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.clock = nil
}

// pausedLocked reports whether the process was paused, and Watch has not recorded that yet. Other goroutines can resume first.
func (o *Outages) pausedLocked() bool {
	return o.mu.clock != nil && o.mu.clock.Now().Sub(o.mu.step) > maxStep
}

// Record records an outage that Watch cannot detect, such as the time from the failure of another server to its
// replacement by this one.
func (o *Outages) Record(start, end time.Time) {
	o.recordFailure(start)
	o.endOutage(end)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.recordedFrom = start.Round(0)
}

// unevaluatedSince returns since when an outage has kept the rules from being evaluated. Until the start of a recorded
// period, another server has evaluated them, even if this one was unavailable.
func (o *Outages) unevaluatedSince(found outage) time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.recordedFrom.After(found.start) {
		return o.mu.recordedFrom
	}
	return found.start
}

func (o *Outages) recordFailure(t time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.recordFailureLocked(t)
}

func (o *Outages) recordFailureLocked(t time.Time) {
	o.mu.first = time.Time{}
	o.mu.last = time.Time{}
	if o.mu.failedAt.IsZero() || t.Before(o.mu.failedAt) {
		o.mu.failedAt = t.Round(0)
	}
}

// recordSuccess returns the file in which the caller must save t.
func (o *Outages) recordSuccess(t time.Time) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.first.IsZero() {
		o.mu.first = t
	}
	o.mu.last = t
	return o.mu.file
}

// recoveryTime returns since when the storage has been available to any node. That node has done the work of this one.
func (o *Outages) recoveryTime(ctx context.Context, now time.Time) time.Time {
	if o.Cluster == nil {
		return now
	}
	ctx, cancel := context.WithTimeout(ctx, probeInterval)
	defer cancel()
	durations, _, _ := callAvailable.OnPeers(ctx, o.Cluster, httpjson.NoQuery{})
	// The outage can have begun one interval before a check noticed it.
	return now.Add(probeInterval - slices.Max(append(durations, probeInterval)))
}

// endOutage ends the ongoing period at t. It discards the period if t is not after its start.
func (o *Outages) endOutage(t time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	p := period{start: o.mu.failedAt, end: t.Round(0)}
	o.mu.failedAt = time.Time{}
	if p.start.IsZero() || !p.end.After(p.start) {
		return
	}
	list := []period{p}
	for _, earlier := range o.mu.ended {
		if earlier.end.Before(p.start) {
			list = append(list, earlier)
		} else if earlier.start.Before(p.start) {
			list[0].start = earlier.start
		}
	}
	clear(o.mu.ended[:])
	copy(o.mu.ended[:], list)
}

// touch sets the modification time of a file, which it creates if necessary.
func touch(file string, t time.Time) error {
	err := os.Chtimes(file, t, t)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		return err
	}
	return os.Chtimes(file, t, t)
}

// availableFor returns how long all checks have succeeded. It returns 0 if o is nil.
func (o *Outages) availableFor() time.Duration {
	if o == nil {
		return 0
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pausedLocked() {
		return 0
	}
	return o.mu.last.Sub(o.mu.first)
}

// periods returns the latest periods, newest first. It returns none if o is nil.
func (o *Outages) periods() (list []period) {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.mu.failedAt.IsZero() {
		list = append(list, period{start: o.mu.failedAt})
	} else if o.pausedLocked() {
		list = append(list, period{start: o.mu.step})
	}
	for _, p := range o.mu.ended {
		if !p.end.IsZero() {
			list = append(list, p)
		}
	}
	return list
}

// ongoing reports whether the storage is unavailable.
func (o *Outages) ongoing() bool {
	list := o.periods()
	return len(list) > 0 && list[0].ongoing()
}

// ongoingWithoutPause reports whether the storage is unavailable, although the process has been running since t.
func (o *Outages) ongoingWithoutPause(t time.Time) bool {
	if !o.ongoing() {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.pausedLocked() && t.After(o.mu.resumedAt)
}

// recentAt returns the outage that may have left a gap for a query at t. There is none once it has lasted for Tolerance,
// or has been over for Grace.
func (o *Outages) recentAt(t time.Time) (_ outage, ok bool) {
	list := o.periods()
	if len(list) == 0 {
		return outage{}, false
	}
	found := outage{period: list[0], latest: list[0].start}
	for _, p := range list[1:] {
		if found.start.Sub(p.end) < maxWait {
			found.start = p.start
		}
	}
	return found, t.Sub(found.start) <= o.Tolerance && (found.ongoing() || t.Sub(found.end) < o.Grace)
}

// recoveredAt returns the end of the last outage that was not brief, or now if it is ongoing. It returns the zero time if there is none.
func (o *Outages) recoveredAt(now time.Time) time.Time {
	for _, p := range o.periods() {
		if p.ongoing() {
			p.end = now
		}
		if p.end.Sub(p.start) > briefOutage {
			return p.end
		}
	}
	return time.Time{}
}

// restartedAt returns when this process has started, or the zero time unless that was during an outage.
func (o *Outages) restartedAt() time.Time {
	list := o.periods()
	if len(list) == 0 {
		return time.Time{}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if oldest := list[len(list)-1]; oldest.start.After(o.mu.startedAt) {
		return time.Time{}
	}
	return o.mu.startedAt
}

// downtime returns for how long the storage was unavailable between two times. It ignores brief outages.
func (o *Outages) downtime(from, to time.Time) (total time.Duration) {
	for _, p := range o.periods() {
		if p.ongoing() {
			p.end = to
		}
		if length := p.end.Sub(p.start); length > briefOutage {
			total += max(0, min(length, to.Sub(from), p.end.Sub(from), to.Sub(p.start)))
		}
	}
	return total
}
