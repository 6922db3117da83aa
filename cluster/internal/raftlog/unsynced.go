package raftlog

import (
	"sync"

	"github.com/strandline-db/strandline/wal"
)

// unsyncedWrites are entries of a leader that are on their way to the followers while this node's
// log makes them durable.
//
// A leader counts itself in the majority as soon as Raft has handed the entries to the log. So Raft
// is shown no follower's success before the leader's own log holds the same entries
// (Store.WaitSynced). By that nothing is committed that fewer than a majority have on disk.
//
// Raft here takes unsynced entries for stored. If this node is overruled, it tells the next leader
// that it has them. No harm comes of it: that leader commits nothing before an entry of its own
// term is stored here, and this waits for all that is unsynced (Store.StoreLogs).
type unsyncedWrites struct {
	mu struct {
		sync.Mutex
		writes []*unsyncedWrite // ascending
	}
}

type unsyncedWrite struct {
	first uint64 // its entries
	last  uint64
	done  chan struct{}
	err   error
}

// add notes a write, in the order of the log. ended is told how it ended, in that order
// too, before anybody is shown that it has.
func (l *unsyncedWrites) add(first, last uint64, p wal.Pending, ended func(error)) {
	w := &unsyncedWrite{first: first, last: last, done: make(chan struct{})}
	l.mu.Lock()
	var before *unsyncedWrite
	if n := len(l.mu.writes); n > 0 {
		before = l.mu.writes[n-1]
	}
	l.mu.writes = append(l.mu.writes, w)
	l.mu.Unlock()
	go func() {
		w.err = p.Wait()
		if before != nil {
			<-before.done
		}
		ended(w.err)
		close(w.done)
		l.forget()
	}()
}

// forget drops the oldest writes for as far as they have succeeded. One that failed
// stays: it is the end of its log.
func (l *unsyncedWrites) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.mu.writes) > 0 && l.mu.writes[0].succeeded() {
		l.mu.writes = l.mu.writes[1:]
	}
}

func (w *unsyncedWrite) succeeded() bool {
	select {
	case <-w.done:
		return w.err == nil
	default:
		return false
	}
}

// wait returns once the entries up to index are durable, as far as there are any.
func (l *unsyncedWrites) wait(index uint64) error {
	l.mu.Lock()
	var w *unsyncedWrite // the last one needed: those before it are durable when it is
	for _, x := range l.mu.writes {
		if x.first > index {
			break
		}
		w = x
	}
	l.mu.Unlock()
	if w == nil {
		return nil
	}
	<-w.done
	return w.err
}
