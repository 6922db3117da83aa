package senders

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// reviewInterval is the time between two reviews of the records.
	reviewInterval = 5 * time.Second
	// writeTimeout limits the change of the records after a review.
	writeTimeout = 10 * time.Second
	// maxEdits limits the size of that change. The next review repeats the remaining edits.
	maxEdits = 1000
	// logInterval is the minimum time between two equal warnings.
	logInterval = 10 * time.Minute
)

// Storage connects a Service to the stored data. All fields are required, and are called concurrently.
type Storage struct {
	Records model.RecordStore
	// Targets returns false if the series up cannot be read.
	Targets func() (Targets, bool)
	// RecoveredAt returns the end of the last outage, which is now while it lasts.
	RecoveredAt func(now time.Time) time.Time
}

// Service tracks the senders, and reports the silent ones.
type Service struct {
	observer *observer
	names    atomic.Pointer[nameIndex] // of the last review
	storage  Storage
	clock    clock.Clock
	log      *slog.Logger

	limitLogged, failureLogged rate.Sometimes
}

// New returns a Service that can already observe writes. replicaLabel is the label that reads omit, or "".
func New(replicaLabel string, c clock.Clock, log *slog.Logger) *Service {
	return &Service{
		observer: newObserver(replicaLabel), clock: c, log: log,
		limitLogged: rate.Sometimes{Interval: logInterval}, failureLogged: rate.Sometimes{Interval: logInterval},
	}
}

// Open must be called once, before any method other than Observe, SenderOf and Routes.
func (s *Service) Open(storage Storage) { s.storage = storage }

// Observe records a batch that a client has just stored, except for the rejected series. connection identifies the
// connection of its request. It never blocks.
func (s *Service) Observe(team, credential string, within *scope.Scope, connection uint64, b *model.Batch, rejected []model.Rejection) {
	var buffer [16]report
	reports := appendReports(buffer[:0], b, rejected)
	if len(reports) == 0 {
		return
	}

	from := client{Team: team, Credential: strings.ToValidUTF8(credential, "?"), Scope: within.String()}
	s.observer.observe(from, connection, b, reports, s.clock.Now())
}

// watch is the state of Run between two reviews.
type watch struct {
	since    time.Time // see review.watchedSince
	progress map[string]progress
}

// Run keeps the records up to date until ctx ends. It must not run on a standby, which receives no writes of senders.
func (s *Service) Run(ctx context.Context) {
	w := watch{since: s.clock.Now()}
	for clock.Sleep(ctx, s.clock, reviewInterval) {
		err := s.review(ctx, &w)

		// After a conflict, another node has usually made the same change.
		if err != nil && !errors.Is(err, model.ErrConflict) && ctx.Err() == nil {
			s.failureLogged.Do(func() { s.log.Warn("failed to store the state of senders; retrying", "err", err) })
		}
	}
}

func (s *Service) review(ctx context.Context, w *watch) error {
	activities, omitted := s.observer.snapshot(s.clock.Now())
	rows := s.rows()
	s.names.Store(new(newNameIndex(rows, activities)))
	if len(activities) == 0 && len(rows) == 0 {
		return nil
	}

	targets, isReadable := s.storage.Targets()
	now := s.clock.Now()
	if !isReadable {
		w.since = now
		return nil
	}

	v := review{now: now, rows: rows, targets: targets, activities: activities, progress: w.progress}
	v.watchedSince = later(w.since, s.storage.RecoveredAt(now))
	edits := v.edits()
	w.progress = v.progress

	if omitted+v.omitted > 0 {
		s.limitLogged.Do(func() {
			s.log.Warn("too many senders or targets, so StrandlineSenderSilent does not cover new senders", "max_senders", maxSenders, "max_targets", maxTargets)
		})
	}
	return s.apply(ctx, edits[:min(len(edits), maxEdits)])
}

// rows returns the records that can be decoded.
func (s *Service) rows() []row {
	return slices.DeleteFunc(table.List(s.storage.Records), func(r row) bool { return r.Err != nil })
}

// apply changes the records, unless one of them has changed since it was read.
func (s *Service) apply(ctx context.Context, edits []edit) error {
	if len(edits) == 0 {
		return nil
	}

	var all model.RecordChange
	for _, e := range edits {
		change := model.Change{Key: e.key, Delete: true}
		if e.next != nil {
			var err error
			change, err = table.Put(e.key, *e.next)
			if err != nil {
				return err
			}
		}
		all.Guards = append(all.Guards, model.Guard{Key: e.key, Rev: e.rev})
		all.Changes = append(all.Changes, change)
	}

	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	return s.storage.Records.ChangeRecords(ctx, &all)
}

// reported returns the records of the silent senders, starting with the longest silence.
func (s *Service) reported() []row {
	now := s.clock.Now()
	rows := slices.DeleteFunc(s.rows(), func(r row) bool { return !r.Value.isReported(now) })
	slices.SortStableFunc(rows, func(a, b row) int { return a.Value.Silence.Since.Compare(b.Value.Silence.Since) })
	return rows
}
