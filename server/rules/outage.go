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

// Outages tracks the periods in which samples may be missing because the storage was unavailable or this node was
// not running. A period continues after the recovery, because scrapes must refill the ranges of queries, and senders
// must catch up. It is safe for concurrent use.
type Outages struct {
	// Tolerance is the maximum duration for which an outage keeps alerts active.
	Tolerance time.Duration
	// Grace is the maximum duration for which alerts stay active after an outage.
	Grace time.Duration
	// Cluster, if set, is used to recognize an outage that has affected only this node.
	Cluster Cluster

	mu struct {
		sync.Mutex
		file    string    // see availableFile; can be empty
		ongoing bool      // the storage is unavailable
		latest  time.Time // when it last became unavailable
		start   time.Time // of the first of several outages with overlapping periods
		until   time.Time // when the samples should be complete again
		// step is when Watch began its current step. It has no monotonic reading, because that clock can stop while a
		// machine is suspended.
		step  time.Time
		clock clock.Clock // of Watch; nil if that is not running
		// The first and last of the latest series of successful checks. Both are zero after a failed one.
		first, last time.Time
		skipped     *skippedTargets // nil if there are none; a pointer keeps Outages comparable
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
		if !clock.Sleep(ctx, c, probeInterval) {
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
		o.mu.latest = o.mu.latest.Round(0) // An ongoing outage includes the pause.
	}
	if now.Before(o.mu.step) { // The clock was set back, so a gap can end too far in the future.
		limit := now.Add(min(now.Sub(o.mu.start), o.Grace))
		if o.mu.until.Round(0).After(limit) {
			o.mu.until = limit
		}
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
}

func (o *Outages) recordFailure(t time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.recordFailureLocked(t)
}

func (o *Outages) recordFailureLocked(t time.Time) {
	o.mu.first = time.Time{}
	o.mu.last = time.Time{}
	if o.mu.ongoing {
		return
	}
	o.mu.ongoing = true
	o.mu.latest = t
	if t.After(o.mu.until) {
		o.mu.start = t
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

// endOutage starts the time for catching up at t. It is as long as the outage, but at most Grace.
func (o *Outages) endOutage(t time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.mu.ongoing = false
	until := t.Add(min(t.Sub(o.mu.latest), o.Grace))
	if t.After(o.mu.latest) && until.After(o.mu.until) {
		o.mu.until = until
	}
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

// ongoing reports whether the storage is unavailable.
func (o *Outages) ongoing() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.ongoing
}

// gapsAt returns the gap that an outage may have left for a query at t. There is none if o is nil, or once the period has
// lasted for Tolerance.
func (o *Outages) gapsAt(t time.Time) []gap {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.mu.ongoing && o.pausedLocked() && t.Sub(o.mu.step) <= o.Tolerance {
		return []gap{{since: o.mu.step}}
	}
	if !o.mu.ongoing && !t.Before(o.mu.until) || t.Sub(o.mu.start) > o.Tolerance {
		return nil
	}
	return []gap{{since: o.mu.latest}}
}
