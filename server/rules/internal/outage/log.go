package outage

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// probeInterval is how often Log.Watch checks the storage, and how long one check may take.
	probeInterval = 5 * time.Second
	// recoveryInterval replaces probeInterval between the checks during an outage.
	recoveryInterval = time.Second
	// maxStep is the duration of one step of Log.Watch beyond which the process must have been paused.
	maxStep = 3 * probeInterval
	// maxPeriods limits the ended periods in a History.
	maxPeriods = 16
	// availableFile is an empty file whose modification time is that of the last successful check.
	availableFile = "last-available"
	// interruptedFile is an empty file whose modification time is the start of Log.Interruption. It exists until
	// MaxResumeTime after its end, because the process can restart again before the series have resumed.
	interruptedFile = "interrupted-since"
)

// Log records the outages that this node has observed. The zero value is ready for use, and a nil Log has no outages.
type Log struct {
	mu struct {
		sync.Mutex
		dir       string    // of availableFile and interruptedFile; can be empty
		failedAt  time.Time // the start of the ongoing period; zero while the storage is available
		resumedAt time.Time // the end of the last pause of the process
		startedAt time.Time // of Watch
		// interruptedAt is the start of the first of the ended periods that are less than MaxResumeTime apart. It is zero once
		// the last one is older than that.
		interruptedAt time.Time
		// recordedFrom is the start of the period in the last call of Record.
		recordedFrom time.Time
		// ended has the latest periods, newest first.
		ended []Period
		// step is when Watch began its current step. It has no monotonic reading, because that clock can stop while a
		// machine is suspended.
		step  time.Time
		clock clock.Clock // of Watch; nil if that is not running
		// The first and last of the latest series of successful checks. Both are zero after a failed one.
		first, last time.Time
	}
}

// Resume treats the time since the last successful check of the previous process as an outage. dir can be empty.
func (l *Log) Resume(dir string) {
	if l == nil || dir == "" {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.dir = dir
	if info, err := os.Stat(filepath.Join(dir, availableFile)); err == nil {
		l.recordFailureLocked(info.ModTime())
	}
	if info, err := os.Stat(filepath.Join(dir, interruptedFile)); err == nil {
		l.mu.interruptedAt = info.ModTime()
	}
}

// Watch calls check periodically until ctx ends. An error means that the storage is unavailable. A pause of the process
// is also an outage. peers returns the AvailableFor of the other nodes.
func (l *Log) Watch(ctx context.Context, c clock.Clock, check func(context.Context) error, peers func(context.Context) []time.Duration) {
	defer l.endWatch()
	for {
		l.beginStep(c)
		interval := probeInterval
		if l.History().Ongoing() {
			interval = recoveryInterval
		}
		if !clock.Sleep(ctx, c, interval) {
			return
		}

		start := l.beginStep(c)
		limited, cancel := context.WithTimeout(ctx, probeInterval)
		err := check(limited)
		cancel()
		if err != nil {
			l.recordFailure(start)
			continue
		}

		now := l.beginStep(c)
		if l.History().Ongoing() {
			l.endOutage(recoveryTime(ctx, now, peers))
		}
		if dir, interruptedAt := l.recordSuccess(now); dir != "" {
			save(dir, now, interruptedAt)
		}
	}
}

// save stores the times that the next process needs. It ignores errors, which only make the next downtime seem longer, or
// separate it from the previous one.
func save(dir string, availableAt, interruptedAt time.Time) {
	if file := filepath.Join(dir, interruptedFile); interruptedAt.IsZero() {
		_ = os.Remove(file)
	} else {
		_ = touch(file, interruptedAt)
	}
	_ = touch(filepath.Join(dir, availableFile), availableAt)
}

// recoveryTime returns since when the storage has been available to any node. That node has done the work of this one.
func recoveryTime(ctx context.Context, now time.Time, peers func(context.Context) []time.Duration) time.Time {
	ctx, cancel := context.WithTimeout(ctx, probeInterval)
	defer cancel()

	// The outage can have begun one interval before a check noticed it.
	return now.Add(probeInterval - slices.Max(append(peers(ctx), probeInterval)))
}

// beginStep records that Watch is running, and starts an outage if its previous step included a pause. It returns the
// current time.
func (l *Log) beginStep(c clock.Clock) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()

	now := c.Now()
	if l.pausedLocked() {
		l.recordFailureLocked(l.mu.step)
		l.mu.resumedAt = now
	}
	if len(l.mu.ended) > 0 && l.mu.ended[0].End.After(now) { // The clock was set back.
		l.mu.ended[0].End = now.Round(0)
	}

	if l.mu.startedAt.IsZero() {
		l.mu.startedAt = now
	}
	l.mu.clock = c
	l.mu.step = now.Round(0)
	return now
}

// endWatch stops the detection of pauses.
func (l *Log) endWatch() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.clock = nil
}

// pausedLocked reports whether the process was paused, and Watch has not recorded that yet. Other goroutines can resume first.
func (l *Log) pausedLocked() bool {
	return l.mu.clock != nil && l.mu.clock.Now().Sub(l.mu.step) > maxStep
}

// Record records an outage that Watch cannot detect, such as the time from the failure of another server to its
// replacement by this one.
func (l *Log) Record(start, end time.Time) {
	l.recordFailure(start)
	l.endOutage(end)

	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.recordedFrom = start.Round(0)
}

func (l *Log) recordFailure(t time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recordFailureLocked(t)
}

func (l *Log) recordFailureLocked(t time.Time) {
	l.mu.first = time.Time{}
	l.mu.last = time.Time{}
	if l.mu.failedAt.IsZero() || t.Before(l.mu.failedAt) {
		l.mu.failedAt = t.Round(0)
	}
}

// recordSuccess returns the arguments with which the caller must save t.
func (l *Log) recordSuccess(t time.Time) (dir string, interruptedAt time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.mu.first.IsZero() {
		l.mu.first = t
	}
	l.mu.last = t

	if len(l.mu.ended) == 0 || t.Sub(l.mu.ended[0].End) > MaxResumeTime {
		l.mu.interruptedAt = time.Time{}
	}
	return l.mu.dir, l.mu.interruptedAt
}

// endOutage ends the ongoing period at t. It discards the period if t is not after its start.
func (l *Log) endOutage(t time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()

	p := Period{Start: l.mu.failedAt, End: t.Round(0)}
	l.mu.failedAt = time.Time{}
	if p.Start.IsZero() || !p.End.After(p.Start) {
		return
	}

	if l.mu.interruptedAt.IsZero() || p.Start.Before(l.mu.interruptedAt) {
		l.mu.interruptedAt = p.Start
	}

	list := []Period{p}
	for _, earlier := range l.mu.ended {
		if earlier.End.Before(p.Start) {
			list = append(list, earlier)
		} else if earlier.Start.Before(p.Start) {
			list[0].Start = earlier.Start
		}
	}
	l.mu.ended = list[:min(len(list), maxPeriods)]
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

// History returns the latest periods.
func (l *Log) History() (h History) {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()

	if !l.mu.failedAt.IsZero() {
		h = append(h, Period{Start: l.mu.failedAt})
	} else if l.pausedLocked() {
		h = append(h, Period{Start: l.mu.step})
	}
	return append(h, l.mu.ended...)
}

// Interruption returns the latest period, together with the earlier ones after which series have had no time to resume.
// It ends now if it is ongoing.
func (l *Log) Interruption(now time.Time) (_ Period, ok bool) {
	h := l.History()
	if len(h) == 0 {
		return Period{}, false
	}

	p := h[0]
	if p.Ongoing() {
		p.End = now
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.mu.interruptedAt.IsZero() && l.mu.interruptedAt.Before(p.Start) {
		p.Start = l.mu.interruptedAt
	}
	return p, true
}

// AvailableFor returns how long all checks have succeeded.
func (l *Log) AvailableFor() time.Duration {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.pausedLocked() {
		return 0
	}
	return l.mu.last.Sub(l.mu.first)
}

// OngoingWithoutPause reports whether the storage is unavailable, although the process has been running since t.
func (l *Log) OngoingWithoutPause(t time.Time) bool {
	if !l.History().Ongoing() {
		return false
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.pausedLocked() && t.After(l.mu.resumedAt)
}

// RestartedAt returns when this process has started, or the zero time unless that was during an outage.
func (l *Log) RestartedAt() time.Time {
	h := l.History()
	if len(h) == 0 {
		return time.Time{}
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if oldest := h[len(h)-1]; oldest.Start.After(l.mu.startedAt) {
		return time.Time{}
	}
	return l.mu.startedAt
}

// UnevaluatedSince returns since when an outage has kept the rules from being evaluated. Until the start of a recorded
// period, another server has evaluated them, even if this one was unavailable.
func (l *Log) UnevaluatedSince(o Outage) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.mu.recordedFrom.After(o.Start) {
		return l.mu.recordedFrom
	}
	return o.Start
}
