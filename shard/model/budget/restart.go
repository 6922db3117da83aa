package budget

// AllowRestart declares that the caller repeats the read if NeedsRestart reports true. Until it yields,
// such a read makes room for older and for small reads almost immediately. In return, it can borrow
// memory beyond the share of its client.
//
// If the read is such a repetition, previous is the failed read, and otherwise nil. The read then has
// the ID and the age of previous, and must wait for a slot before it reserves memory.
func (r *Read) AllowRestart(previous *Read) {
	if r == nil {
		return
	}
	a := r.account
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	a.restartable = true
	a.mayBorrow.Store(true)
	if previous == nil {
		return
	}
	p := previous.account
	a.id = p.id
	a.since = p.since
	a.suspected = p.suspected
	if p.failedTrial { // It has not competed for memory, so it need not run alone.
		a.repeatsTrial = true
		return
	}
	a.restarted = true
	a.client.restarted++
}

// NeedsRestart reports whether a read that allows restarts was evicted, or has timed out waiting for memory.
func (r *Read) NeedsRestart() bool {
	if r == nil {
		return false
	}
	a := r.account
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	return a.restartable && (a.evicted != nil || a.timedOut)
}

// mayRestart reports whether it is the turn of a restarted read. Those run one at a time, and only after
// the older reads that they would compete with. It and the following methods require b.mu.
func (b *Budget) mayRestart(a *account) bool {
	for v := range b.contending {
		if v != a && (v.restarted || v.id < a.id) {
			return false
		}
	}
	return true
}

// stopContending lets the next restarted read begin.
func (b *Budget) stopContending(a *account) {
	if _, ok := b.contending[a]; ok {
		delete(b.contending, a)
		b.dispatchAll()
	}
}

// small reports whether a uses and waits for so little memory that it should not have to wait. A client can
// have any number of reads that cannot restart, such as live queries, so all of its memory counts for those.
func (b *Budget) small(a *account) bool {
	if a.restartable {
		return a.used.Load() <= b.smallBytes()
	}
	return a.client.bytes+a.used.Load()-a.granted.Load() <= b.smallBytes()
}

// claimedAgainst returns the memory that a must leave to older reads that have evicted others for it. Otherwise, newer reads
// could take it each time, until the oldest read times out. Only large reads that can restart have to leave it.
func (b *Budget) claimedAgainst(a *account) (claimed int64) {
	if !a.restartable || a.Class == Rule || a.Periodic || b.small(a) {
		return 0
	}

	for v := range b.contending {
		if v.hasEvicted && v.id < a.id {
			claimed += max(0, v.used.Load()-v.granted.Load())
		}
	}
	return claimed
}

// restartVictim returns the newest read that can restart to make room for a, or nil. A small read can
// displace any large one except the oldest. Other reads displace only newer reads that are waiting too.
// A periodic read is not displaced by another client while its own client is within an equal share.
func (b *Budget) restartVictim(a *account, ownOnly, overdue bool) (victim *account) {
	var oldest *account
	for v := range b.accounts {
		if v.restartable && v.state != Queued && v.evicted == nil && !b.small(v) && (oldest == nil || v.id < oldest.id) {
			oldest = v
		}
	}
	share := b.equalShare(a.client)
	for v := range b.accounts {
		switch {
		case !v.restartable, v == a, v.evicted != nil, v.granted.Load() == 0, ownOnly && v.client != a.client, victim != nil && v.id < victim.id:
		case v.Periodic && v.client != a.client && v.client.bytes+v.used.Load()-v.granted.Load() <= share:
		case b.small(a) && !b.small(v) && v != oldest:
			victim = v
		case v.starved == 0 && v.state != Queued, b.small(v) && !overdue:
		case v.id > a.id || a.state == Sending: // a response that has begun cannot restart
			victim = v
		}
	}
	return victim
}
