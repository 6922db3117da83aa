package live

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"

	"github.com/strandline-db/strandline/shard/model"
)

// Follower is a blocking interface to a live query, for a program that dedicates a goroutine to it.
// It is not safe for concurrent use.
type Follower struct {
	sub    *Subscription
	woken  chan struct{}
	events []Event
	series map[uint32]labels.Labels
	missed Dropped
}

// Result is the value of a live query at one timestamp.
type Result struct {
	Time   time.Time
	Vector promql.Vector // unordered; its histograms must not be modified
	// Corrected means that late samples changed the result. It replaces the earlier result for the
	// same timestamp.
	Corrected bool
	// Missed describes the results that were dropped before this one because the caller was too
	// slow.
	Missed Dropped
	// Changed, if not nil, is a range of results that may have changed and are too old to be corrected.
	// A caller that keeps them must query that range again; see Subscription.TakeChanged.
	Changed *model.TimeRange
}

// Follow is like Subscribe, but returns a Follower and ignores Request.Wake. The caller must close
// it.
func (h *Hub) Follow(ctx context.Context, req Request) (*Follower, error) {
	f := &Follower{woken: make(chan struct{}, 1), series: map[uint32]labels.Labels{}}
	req.Wake = func() {
		select {
		case f.woken <- struct{}{}:
		default: // it will look
		}
	}
	var err error
	f.sub, err = h.Subscribe(ctx, req)
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Next waits for the next result. If an evaluation fails, Next returns its error and can be called
// again. Only ErrClosed, after the hub or the follower is closed, and the error of ctx are final.
func (f *Follower) Next(ctx context.Context) (*Result, error) {
	for {
		for len(f.events) > 0 {
			ev := f.events[0]
			f.events = f.events[1:]
			if res, err := f.take(&ev); res != nil || err != nil {
				return res, err
			}
		}
		if err := f.sub.Err(); err != nil {
			return nil, err
		}
		if f.events = f.sub.Poll(nil); len(f.events) > 0 {
			continue
		}
		f.forget()
		select {
		case <-f.woken:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// forget drops the labels of series that the evaluation has forgotten, if these are most. Only events that
// were made before could name them, so there must be none left to take.
func (f *Follower) forget() {
	s := f.sub
	s.e.mu.RLock()
	defer s.e.mu.RUnlock()
	known := s.e.mu.series.between(0, s.told)
	if s.fill != nil || s.seq < s.e.mu.ring.head || len(f.series) <= 2*len(known) {
		return
	}
	f.series = make(map[uint32]labels.Labels, len(known))
	for _, def := range known {
		f.series[def.ID] = def.Labels
	}
}

// take returns the result that an event brings, if it brings one.
func (f *Follower) take(ev *Event) (*Result, error) {
	switch ev.Kind {
	case SeriesKind:
		for _, s := range ev.Series {
			f.series[s.ID] = s.Labels
		}
	case DroppedKind:
		f.missed = ev.Dropped
	case ErrorKind:
		return nil, fmt.Errorf("at %s: %w", time.UnixMilli(ev.T).UTC().Format(time.RFC3339), ev.Err)
	case DataKind:
		return f.result(ev.Step), nil
	}
	return nil, nil
}

func (f *Follower) result(step *Step) *Result {
	res := &Result{Time: time.UnixMilli(step.T), Corrected: step.Rev > 0, Missed: f.missed, Vector: make(promql.Vector, len(step.Values))}
	f.missed = Dropped{}
	if !slices.ContainsFunc(f.events, func(ev Event) bool { return ev.Kind == DataKind }) {
		res.Changed = f.sub.TakeChanged() // only now, because the other steps of the poll may be outdated too
	}
	for i, v := range step.Values {
		res.Vector[i] = promql.Sample{Metric: f.series[v.Series], T: step.T, F: v.V, H: v.H}
	}
	return res
}

// Close ends the subscription. It is idempotent.
func (f *Follower) Close() { f.sub.Close() }
