package live

import (
	"cmp"
	"slices"
)

// version is the newest of a step's revisions.
type version struct {
	step *Step
	seq  uint64 // of the event that told it; 0: a backfill did
}

// recents holds the steps that can still be corrected, and for about as long again
// those that no longer can, for clients that come back: in order of time, in their newest
// revisions. Only the evaluation's run changes it, under the evaluation's lock.
type recents struct {
	at     []version
	values int
	bytes  int64
	// stamp is the time, in Unix milliseconds, that revisions are drawn from: it never goes
	// back, and no step that is known has a revision above what it gives.
	stamp int64
	// resent is set once a step was sent again under the stamp. The next correction must then
	// have a later one.
	resent bool
}

// find returns where the step at t is or would be.
func (r *recents) find(t int64) (int, bool) {
	if n := len(r.at); n == 0 || r.at[n-1].step.T < t {
		return n, false
	}
	return slices.BinarySearchFunc(r.at, t, func(x version, t int64) int { return cmp.Compare(x.step.T, t) })
}

// put keeps a step in the place of what is known of its time.
func (r *recents) put(s *Step, seq uint64) {
	i, ok := r.find(s.T)
	if !ok {
		r.at = slices.Insert(r.at, i, version{})
	} else {
		r.values -= len(r.at[i].step.Values)
	}
	r.bytes += bytesOf(s) - bytesOf(r.at[i].step)
	r.at[i] = version{s, seq}
	r.values += len(s.Values)
}

// forget lets go of what lies before oldest, and of what lies before horizon while there
// are more than most values.
func (r *recents) forget(oldest, horizon int64, most int) {
	n := 0
	for n < len(r.at) && (r.at[n].step.T < oldest || r.values > most && r.at[n].step.T < horizon) {
		r.values -= len(r.at[n].step.Values)
		r.bytes -= bytesOf(r.at[n].step)
		n++
	}
	if n > 0 {
		r.at = append(r.at[:0], r.at[n:]...)
		clear(r.at[len(r.at):cap(r.at)])
	}
}

// step returns the step at t; nil: it is not known.
func (r *recents) step(t int64) *Step {
	if i, ok := r.find(t); ok {
		return r.at[i].step
	}
	return nil
}

// corrected returns the first correction of a step in the fill's fix that an event from was
// to before the cursor has told, of what was sent again only from caught on; nil: there is none.
func (s *Subscription) corrected() *Step {
	r, fix := &s.e.mu.recent, s.fill.fix
	i, _ := r.find(fix.from)
	for ; i < len(r.at) && r.at[i].step.T <= fix.to; i++ {
		v, from := r.at[i], s.fill.was
		if v.step.T <= s.after {
			from = max(from, s.caught)
		}
		if v.seq >= from && v.seq < s.seq && v.step.Rev > 0 && !v.step.failed {
			return v.step
		}
	}
	return nil
}

// stampResent draws the stamp of what is sent again at now. Whoever comes before the next
// correction has the same one.
func (r *recents) stampResent(now int64) int64 {
	if !r.resent {
		r.stamp++
	}
	r.stamp, r.resent = max(r.stamp, now), true
	return r.stamp
}

// nextRevision draws the revision of a correction of old at now.
func (r *recents) nextRevision(old *Step, now int64) uint32 {
	r.stamp = max(r.stamp, now)
	if r.resent || revision(r.stamp, old.T) <= old.Rev {
		r.stamp++
	}
	r.resent = false
	return revision(r.stamp, old.T)
}

// revision is that of the step at t under a stamp: its age, and at least 1.
func revision(stamp, t int64) uint32 { return uint32(min(max(stamp-t+1, 1), 1<<32-1)) }

// replace publishes a step that was evaluated again, if its values or its failure differ.
func (e *evaluation) replace(s *Step, err error) {
	i, ok := e.mu.recent.find(s.T)
	if !ok || equal(e.mu.recent.at[i].step, s) {
		return
	}
	en := entry{step: s, t: s.T, old: e.mu.recent.at[i].step}
	last := e.next - e.key.step
	if err != nil {
		en.step, en.err = nil, kindOf(err)
		e.publish(en, last)
		return
	}
	if e.newest != nil && e.newest.T == s.T {
		en.stale = ended(e.newest, s)
		e.newest = s
	}
	e.publish(en, last)
}

// note remembers what has changed, for the steps that are being backfilled meanwhile, or
// were and are not among the recent yet.
func (e *evaluation) note(changed span) {
	if changed.empty() {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.late.add(changed.from, changed.to)
	if len(e.mu.filled) > 0 {
		e.mu.filledLate.add(changed.from, changed.to)
		e.hub.sched.kick(e)
	}
}

// forget discards steps that are too old to be corrected or resent, adds backfilled steps to the
// recent ones, and releases unused series numbers.
func (e *evaluation) forget(now int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	r, horizon := &e.mu.recent, e.hub.opts.horizon()
	for _, s := range e.mu.filled {
		if _, known := r.find(s.T); !known {
			r.put(s, 0)
		}
	}
	e.markLate(e.mu.filledLate, now)
	e.mu.filled, e.mu.filledLate = nil, none
	if e.mu.filling.Load() == 0 {
		e.mu.pieces = pieces{perStep: e.mu.pieces.perStep}
	}
	e.expireCorrections(now)
	needed := e.oldestNeeded(now)
	r.forget(min(now-2*horizon, needed), needed, e.maxValues())
	if e.mu.series.crowded() && e.mu.filling.Load() == 0 {
		used := map[uint32]struct{}{}
		for _, v := range r.at {
			for i := range v.step.Values {
				used[v.step.Values[i].Series] = struct{}{}
			}
		}
		e.mu.series.forget(e.mu.ring.tail, used)
	}
}
