package ingest

import (
	"maps"
	"sync"
)

// maxClockWitnesses limits the senders that a clockEvidence remembers.
const maxClockWitnesses = 4096

// clockEvidence records which senders agree with the server's clock. Times are the server's, in Unix milliseconds. The zero
// value is ready to use, and is safe for concurrent use.
type clockEvidence struct {
	mu struct {
		sync.Mutex
		witnesses map[uint64]clockWitness // by client.address
		latest    int64                   // of the last batch
		sweptAt   int64
	}
}

// clockWitness is what a sender's batches have shown.
type clockWitness struct {
	seenAt    int64
	hasAgreed bool
	isAhead   bool  // by more than maxLead, in its last batch
	aheadAt   int64 // when it was last ahead by less than that
}

// confirms reports whether the sender has had the server's time. A backlog also has that time if the server's clock is
// behind, at the moment when it passes it. It then arrives at the times within maxLead, which therefore cancel the agreement.
func (w clockWitness) confirms(now int64) bool { return w.hasAgreed && now-w.aheadAt > maxLead }

// record notes the batch of a sender.
func (e *clockEvidence) record(sender uint64, now int64, leads sampleLeads) {
	if leads == (sampleLeads{}) {
		return
	}

	e.mu.Lock()
	defer e.mu.Unlock()

	// The agreements were with another clock if this one has been set back.
	if e.mu.witnesses == nil || now < e.mu.latest-clockTolerance {
		e.mu.witnesses = map[uint64]clockWitness{}
		e.mu.sweptAt = now
	}
	e.mu.latest = now

	w, known := e.mu.witnesses[sender]
	if !known && !e.makeSpaceLocked(now) {
		return
	}

	w.seenAt = now
	w.isAhead = leads.tooFar > leads.current
	switch {
	case leads.ahead > leads.current:
		w.aheadAt = now
	case leads.current > 0:
		w.hasAgreed = true
	}
	e.mu.witnesses[sender] = w
}

// makeSpaceLocked reports whether another sender fits. If necessary, it removes those that have stopped.
func (e *clockEvidence) makeSpaceLocked(now int64) bool {
	if len(e.mu.witnesses) >= maxClockWitnesses && now-e.mu.sweptAt > maxLead {
		e.mu.sweptAt = now
		maps.DeleteFunc(e.mu.witnesses, func(_ uint64, w clockWitness) bool { return now-w.seenAt > maxLead })
	}
	return len(e.mu.witnesses) < maxClockWitnesses
}

// blames reports whether a sender that is ahead has the wrong clock: it has agreed with the server before, or other active
// senders do. If most senders are ahead, the server is more likely to be wrong.
func (e *clockEvidence) blames(sender uint64, now int64) bool {
	e.mu.Lock()
	defer e.mu.Unlock()

	var agreeing, ahead, doubting int // other senders
	for address, w := range e.mu.witnesses {
		switch {
		case address == sender, now-w.seenAt > maxLead:
		case w.isAhead:
			ahead++
		case !w.confirms(now):
			doubting++
		case address != localAddress: // A sender on the server's host has the same clock.
			agreeing++
		}
	}

	if e.mu.witnesses[sender].confirms(now) {
		return ahead <= agreeing
	}
	return ahead+doubting < agreeing
}
