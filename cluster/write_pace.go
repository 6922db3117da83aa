package cluster

import "time"

// Most of the cost of a Raft entry does not depend on its size. Under load, a round therefore waits briefly for the
// writers that were recently concurrent, so that they share its entries.

// recentWriters estimates the number of concurrent writers of a group. Only proposalQueue.run uses it.
//
// A leader sees only the writers whose proposals overlap, and not those that wait for other leaders. The estimate is
// therefore the recent maximum.
type recentWriters struct {
	peak     int
	peakTime time.Time
	alone    bool // the only proposal of the last entry overlapped with no other
}

// observe records entry.writers of a proposed entry.
func (w *recentWriters) observe(writers int, now time.Time) {
	w.alone = writers == 1
	if writers >= w.peak || now.Sub(w.peakTime) >= recentWritersTTL {
		w.peak = writers
		w.peakTime = now
	}
}

// expected returns the number of proposals to wait for, given entry.writers of the next entry. After a period of
// load, a lone writer waits at most once.
func (w *recentWriters) expected(writers int, now time.Time) int {
	if w.alone && writers == 1 || now.Sub(w.peakTime) >= recentWritersTTL {
		return writers
	}
	return max(writers, w.peak)
}

// pace returns how long after its first proposal a round should start, unless more proposals arrive. It is 0 as
// soon as one group has a proposal from each of its writers, so a busy or stuck group does not delay the lone writer
// of another. Writers return only after their previous write has committed, so the limit grows with the commit time.
func (r *round) pace(now time.Time) time.Duration {
	if r.full {
		return 0
	}
	pace := maxRoundPace
	for g, e := range r.entries {
		writers := g.writers.expected(e.writers, now)
		if len(e.proposals) >= writers {
			return 0
		}
		commitTime := time.Duration(g.commitTime.Load())
		pace = min(pace, min(writerWait*time.Duration(writers-1), maxWritersWait)+2*commitTime)
	}
	return pace
}
