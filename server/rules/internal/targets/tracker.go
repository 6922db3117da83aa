package targets

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// readInterval is the time between two periodic reads. The usual scrape intervals are far from its multiples, so that
	// some read closely follows the arrival of a sample.
	readInterval = 4140 * time.Millisecond
	// maxAge is the age up to which Tracker.Current returns the previous Table.
	maxAge = time.Second
	// A read is followed by a pause of restFactor times its duration, up to maxRest. That limits the cost of many targets.
	restFactor = 50
	maxRest    = 30 * time.Second
	// readTimeout limits the time for which an evaluation can wait for a read.
	readTimeout = 5 * time.Second
	// maxLag is the longest lag of a sender whose silence is recognized for the whole grace period.
	maxLag = 6 * time.Minute
	// maxTargets limits the memory of a Table to about 100 MiB.
	maxTargets = 200_000
)

// errTooManyTargets ends a read at maxTargets.
var errTooManyTargets = errors.New("too many targets")

// SelectFunc calls f for each series of a selector that has samples in a time range, until f returns an error.
type SelectFunc func(ctx context.Context, matchers []*labels.Matcher, from, to time.Time, f func(storage.Series) error) error

// Options configure a Tracker. All fields are required.
type Options struct {
	// Select reads the series of all teams.
	Select SelectFunc
	// Grace is the maximum duration for which a target is silent.
	Grace  time.Duration
	Clock  clock.Clock
	Logger *slog.Logger
}

// Tracker keeps a Table up to date.
type Tracker struct {
	o     Options
	table atomic.Pointer[Table]

	// reading has an element during a read, and guards the fields below. Unlike a mutex, it can be awaited with a context.
	reading   chan struct{}
	attempted time.Time     // the start of the last read
	rest      time.Duration // after it
	failures  int           // consecutive
}

// New returns a Tracker without targets.
func New(o Options) *Tracker {
	t := &Tracker{o: o, reading: make(chan struct{}, 1)}
	t.table.Store(newTable(time.Time{}, nil))
	return t
}

// Run reads the targets periodically while needed returns true, until ctx ends.
func (t *Tracker) Run(ctx context.Context, needed func() bool) {
	for clock.Sleep(ctx, t.o.Clock, readInterval) {
		if needed() {
			t.refresh(ctx, readInterval/2)
		}
	}
}

// Current returns a recent Table, or the previous one if the targets cannot be read.
func (t *Tracker) Current(ctx context.Context) *Table {
	t.refresh(ctx, maxAge)
	return t.table.Load()
}

// Recent is like Current, but adds no reads to the periodic ones.
func (t *Tracker) Recent(ctx context.Context) *Table {
	t.refresh(ctx, readInterval+maxAge)
	return t.table.Load()
}

// refresh reads the targets, unless that was attempted within an interval.
func (t *Tracker) refresh(ctx context.Context, interval time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	select {
	case t.reading <- struct{}{}:
		defer func() { <-t.reading }()
	case <-ctx.Done():
		return
	}

	now := t.o.Clock.Now()
	if now.Sub(t.attempted).Abs() < max(interval, t.rest) {
		return
	}

	table, err := t.read(ctx, now.Round(0))
	t.attempted = now
	t.rest = min(restFactor*t.o.Clock.Now().Sub(now), maxRest)
	if err != nil {
		t.noteFailure(err)
		return
	}
	t.table.Store(table)
	t.failures = 0
}

// noteFailure logs a lasting failure about every five minutes. A brief one is usually an election.
func (t *Tracker) noteFailure(err error) {
	const first, period = 10, 70
	t.failures++
	if t.failures%period == first {
		t.o.Logger.Warn("failed to read the series up, so silent senders are not reported", "err", err)
	}
}

func (t *Tracker) read(ctx context.Context, now time.Time) (*Table, error) {
	previous := t.table.Load()
	if now.Before(previous.readAt) { // The clock was set back.
		previous = &Table{}
	}

	var timelines TimelineReader
	byHash := make(map[uint64]*Target, len(previous.byHash))
	up := []*labels.Matcher{{Type: labels.MatchEqual, Name: commonmodel.MetricNameLabel, Value: "up"}}
	from := now.Add(-t.o.Grace - maxLag).Truncate(time.Millisecond)
	ctx = scope.Unrestricted(ctx) // The rules of all teams share the table.
	err := t.o.Select(ctx, up, from, now, func(s storage.Series) error {
		if len(byHash) >= maxTargets {
			return errTooManyTargets
		}
		if AddressOf(s.Labels()) == (Address{}) { // It would be the target of every aggregated series.
			return nil
		}
		timeline, err := timelines.Read(s)
		if err != nil || timeline.Last.IsZero() {
			return err
		}

		hash := s.Labels().Hash()
		target := &Target{timeline: timeline, readAt: now, grace: t.o.Grace}
		if known := previous.byHash[hash]; known != nil {
			target.labels = known.labels
			target.continueFrom(known, from)
		} else {
			target.labels = s.Labels().Copy()
			target.begin()
		}
		byHash[hash] = target
		return nil
	})
	if err != nil && !errors.Is(err, errTooManyTargets) {
		return nil, err
	}

	table := newTable(now, byHash)
	table.isTruncated = err != nil
	return table, nil
}
