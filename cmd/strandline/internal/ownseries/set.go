package ownseries

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	recordKey = "rules/own-series"
	// attemptTimeout limits a change of the record, and the search.
	attemptTimeout = time.Minute
)

var table = recordtable.JSON[inventory](recordKey)

// Options are the dependencies of a Set. All are required.
type Options struct {
	// Interval is that of the self-scrape. If it is 0, any metrics about this installation come from a scraper. They
	// cannot be distinguished from others, so the Set restricts nothing.
	Interval time.Duration
	Target   labels.Labels // of this node's self-scrape
	Store    model.WatchableRecordStore
	Reader   model.Reader // must apply the scope of its context
	// StoredKey returns the key under which a series of the self-scrape is stored, or nil if it is dropped.
	StoredKey func(key []byte) []byte
	Clock     clock.Clock
	Logger    *slog.Logger
}

// Set is the set of this installation's own series. Only Routes and Observing can be called before Start.
type Set struct {
	o       Options
	started time.Time

	// current is the record, with the cluster map and mu.written added. Alerts therefore do not depend on a successful
	// write of the record. The value is immutable, and is replaced while mu is held.
	current atomic.Pointer[inventory]
	mu      struct {
		sync.Mutex
		written inventory // by this process
	}
}

// Start loads the set.
func (s *Set) Start(o Options) {
	s.o = o
	s.started = o.Clock.Now()
	s.add(o.Target)
}

// Scope returns the scope of the own series, which follows the changes of the set. It is nil without a self-scrape.
func (s *Set) Scope() *scope.Scope {
	if s.o.Interval == 0 {
		return nil
	}
	contains := func(series labels.Labels) bool { return s.current.Load().contains(series) }
	return scope.Filtered([]*labels.Matcher{equal(commonmodel.JobLabel, job)}, "own series", contains)
}

func equal(name, value string) *labels.Matcher {
	return &labels.Matcher{Type: labels.MatchEqual, Name: name, Value: value}
}

// add adds series that this process writes, and reloads the record and the cluster map.
func (s *Set) add(series ...labels.Labels) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ls := range series {
		s.mu.written.addSeries(ls)
	}

	next := table.Get(s.o.Store, recordKey).Value
	next.merge(&inventory{Targets: clusterTargets(s.o.Store)})
	next.merge(&s.mu.written)
	s.current.Store(&next)
}

// Observing returns the appender for the self-scrape. It adds the series of each batch to the set, and passes it to next.
func (s *Set) Observing(next server.Appender) server.Appender { return observer{s, next} }

type observer struct {
	set  *Set
	next server.Appender
}

// Append implements server.Appender.
func (o observer) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	current := o.set.current.Load()
	var added []labels.Labels
	for _, series := range b.Series {
		// A stale marker proves nothing, because its series can have been found in the storage.
		isMarker := series.From < series.To && value.IsStaleNaN(b.V[series.From])
		key := o.set.o.StoredKey(series.Key)
		if isMarker || key == nil {
			continue
		}
		if ls := model.KeyLabels(key); !current.contains(ls) {
			added = append(added, ls)
		}
	}

	if len(added) > 0 {
		o.set.add(added...)
	}
	return o.next.Append(ctx, b)
}

// Watch applies the changes of the record and of the cluster map until ctx is canceled.
func (s *Set) Watch(ctx context.Context) {
	recordChanged, stopRecord := table.Watch(s.o.Store)
	defer stopRecord()
	nodesChanged, stopNodes := s.o.Store.WatchRecords(placement.NodePrefix)
	defer stopNodes()

	for {
		s.add()
		select {
		case <-recordChanged:
		case <-nodesChanged:
		case <-ctx.Done():
			return
		}
	}
}

// Record adds the series that only this node knows to the record, until ctx is canceled. It must not run on a standby,
// which receives the record of its primary.
func (s *Set) Record(ctx context.Context) {
	wasFailing := false
	for {
		err := errors.Join(s.save(ctx), s.search(ctx))
		if err != nil && !wasFailing && ctx.Err() == nil {
			s.o.Logger.Warn("failed to record which series are the server's own metrics; retrying", "err", err)
		}
		wasFailing = err != nil

		if !clock.Sleep(ctx, s.o.Clock, s.o.Interval) {
			return
		}
	}
}

// save writes the record if it lacks a target or a label.
func (s *Set) save(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()

	_, err := table.Update(ctx, s.o.Store, recordKey, func(row *recordtable.Row[inventory]) (bool, error) {
		return row.Value.merge(s.current.Load()), nil
	})
	return err
}

// search records the targets in the history from before this process, unless a node has already done so.
func (s *Set) search(ctx context.Context) error {
	if table.Get(s.o.Store, recordKey).Value.Searched {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	ctx = scope.Unrestricted(ctx) // The record is shared. Its route applies the scope of each client.
	earlier, err := searchTargets(ctx, s.o.Reader, s.started.UnixMilli())
	if err != nil {
		return err
	}

	_, err = table.Update(ctx, s.o.Store, recordKey, func(row *recordtable.Row[inventory]) (bool, error) {
		if row.Value.Searched {
			return false, nil
		}
		row.Value.Earlier = earlier
		row.Value.Searched = true
		return true, nil
	})
	return err
}
