package ingest

import (
	"errors"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/server/internal/interleaving"
	"github.com/strandline-db/strandline/shard/model"
)

// Samples from a clock that is ahead would later be interleaved with the sender's correct ones, which looks like a counter
// reset at each step. They are rejected. If the server's clock is the wrong one, however, every sender would discard
// its samples. The rejection is therefore permanent only if clockEvidence shows that the sender is wrong.

// These durations are in milliseconds.
const (
	// maxLead is how far a live sample can be ahead of the server's clock, as in Prometheus.
	maxLead = 10 * 60_000
	// clockTolerance is the maximum distance between the server's clock and a sample that confirms it.
	clockTolerance = 2 * 60_000
)

// errClocksDiffer has the status 503, because the sender must lose nothing if the server's clock is the wrong one.
var errClocksDiffer = errors.New("the clocks of the sender and the server differ")

// sampleLeads counts the samples of a batch by their distance from the server's clock.
type sampleLeads struct {
	current  int // within clockTolerance
	ahead    int // within maxLead
	tooFar   int
	farthest int64 // the latest timestamp, if tooFar is not 0
}

// leadsOf classifies the samples of a batch. The timestamp assigned is that of samples that were sent without one, which
// cannot confirm the clock.
func leadsOf(b *model.Batch, now, assigned int64) (leads sampleLeads) {
	count := func(t int64) {
		switch {
		case t > now+maxLead:
			leads.tooFar++
			leads.farthest = max(leads.farthest, t)
		case t > now+clockTolerance:
			leads.ahead++
		case t >= now-clockTolerance && t != assigned:
			leads.current++
		}
	}
	for _, t := range b.T {
		count(t)
	}
	for i := range b.Hist {
		count(b.Hist[i].T)
	}
	return leads
}

// rejectFuture rejects the live samples that are more than maxLead ahead, or fails if the sender should retry them.
func (r *Request) rejectFuture(w *stagedBatch) error {
	h := r.h
	if r.source == notLive || h.o.AcceptFuture {
		return nil
	}

	now := h.o.Clock.Now().UnixMilli()
	leads := leadsOf(w.Batch, now, r.assignedTimestamp)
	h.clockEvidence.record(r.client.address, now, leads)
	if leads.tooFar == 0 {
		return nil
	}

	lead := fmt.Sprintf("%s is more than %v after the server's time, %s", model.Moment(leads.farthest), maxLead*time.Millisecond, model.Moment(now))
	switch {
	case h.clockEvidence.blames(r.client.address, now):
		reason := fmt.Errorf("%w: %s; correct the sender's clock, or set max-future", model.ErrTooNew, lead)
		w.rejectSamples(reason, func(_ int, x interleaving.Sample) bool { return x.T > now+maxLead })
	case r.source == liveQueue: // A retry would block the messages of all other producers, so they are stored.
	default:
		return fmt.Errorf("%w: %s; correct the wrong one, or set max-future", errClocksDiffer, lead)
	}
	return nil
}
