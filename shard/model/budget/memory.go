package budget

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// evictionTicks is how many times a waiting read looks for a victim within Options.Wait.
	evictionTicks = 250
	// patientTicks is how many of them pass before it evicts a read that cannot restart. A read that
	// can restart itself waits for lateTicks before it claims its client's share.
	patientTicks, lateTicks = 10, 200
	// stalledAfter is how long a response can make no progress before any waiting read may evict it.
	stalledAfter = 10 * time.Second
	// remoteStalledAfter applies to a selection of another node instead, which may be reading other shards.
	remoteStalledAfter = 2 * time.Minute
)

// clientLimit is the memory that one client can use.
func (b *Budget) clientLimit() int64 { return b.capacity.Load() / 4 * 3 }

// sharedLimit is the memory that all reads except rules can use together. It requires b.mu.
func (b *Budget) sharedLimit() int64 { return b.usable / 8 * 7 }

// smallBytes is the maximum size of a read that should not have to wait for larger ones.
func (b *Budget) smallBytes() int64 { return b.capacity.Load() / 64 }

// slack is the memory that is granted beyond the need, so that most reservations take no lock.
func slack(used int64) int64 { return min(max(used/16, 16<<10), 1<<20) }

func (a *account) release(n int64) {
	if used := a.used.Add(-n); a.granted.Load()-used <= 2*slack(used) {
		return
	}
	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	used := a.used.Load()
	a.budget.grant(a, min(0, used+slack(used)-a.granted.Load()))
}

// grow waits until the account has been granted the memory that it uses.
func (b *Budget) grow(ctx context.Context, a *account) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if done, err := b.tryGrow(a); done {
		return err
	}
	if a.outgrewTrial() {
		a.failTrial()
		return a.evicted
	}
	a.starved++
	a.client.starved++
	b.starved.Add(1)
	if a.restartable {
		b.contending[a] = struct{}{}
	}
	defer func() {
		a.starved--
		a.hasEvicted = false
		a.client.starved--
		b.starved.Add(-1)
		b.dispatchAll()
	}()
	for tick := 0; tick < evictionTicks; {
		b.recallFor(a)
		if tick > 0 || a.Class == Rule || b.small(a) { // large reads first wait for others to finish
			b.evictFor(a, tick)
		}
		if done, err := b.growWithin(ctx, a, b.opts.Wait/evictionTicks); done {
			return err
		}
		if b.pause.Load() == nil { // The reads that have the memory cannot finish during a pause.
			tick++
		}
	}
	if a.borrows() { // Restarts would keep the client's share occupied until the query times out.
		a.mayBorrow.Store(false)
		return b.tooLarge(a)
	}
	b.failures.NoMemory++
	a.timedOut = true
	return errNoMemory
}

// growWithin calls tryGrow whenever memory is released, for at most d.
func (b *Budget) growWithin(ctx context.Context, a *account, d time.Duration) (done bool, err error) {
	timeout, stop := b.opts.Clock.After(d)
	defer stop()
	for expired := false; !expired && !done; {
		if b.freed == nil {
			b.freed = make(chan struct{})
		}
		freed := b.freed
		b.mu.Unlock()
		select {
		case <-freed:
		case <-ctx.Done():
		case <-timeout:
			expired = true
		}
		b.mu.Lock()
		if ctx.Err() != nil {
			return true, context.Cause(ctx)
		}
		done, err = b.tryGrow(a)
	}
	return done, err
}

// tryGrow reports false if the account has to wait. It and the following methods require b.mu.
func (b *Budget) tryGrow(a *account) (done bool, err error) {
	used := a.used.Load()
	need, free := used-a.granted.Load(), b.available(a)
	switch {
	case a.parts == 0:
		return true, context.Canceled
	case a.evicted != nil:
		return true, a.evicted
	case used > a.limit():
		return true, b.tooLarge(a)
	case a.onTrial && used > b.smallBytes() && !b.promote(a), need > free:
		return false, nil
	case need > 0:
		b.grant(a, need+min(slack(used), free-need))
	}
	if a.borrows() {
		b.borrower = a
	}
	return true, nil
}

func (b *Budget) tooLarge(a *account) error {
	a.oversized = true
	b.failures.TooLarge++
	return memoryError{&model.LimitError{What: "bytes of memory", Limit: a.limit(), Flag: "the server's memory limit", Remedy: tooLargeRemedy}}
}

// available returns the memory that can be granted to an account now.
func (b *Budget) available(a *account) int64 {
	if a.borrows() {
		return b.lendable()
	}
	return min(b.entitled(a), b.usable-b.usedLocked()) - b.claimedAgainst(a)
}

// entitled returns the memory that could be granted to an account if there were no loan.
func (b *Budget) entitled(a *account) int64 {
	loan := b.loan()
	free := b.usable - b.usedLocked() + loan
	shared := b.bytes[Client] + b.bytes[Peer] - loan
	own := b.clientLimit() - a.client.bytes
	if loan > 0 && b.borrower.client == a.client {
		own += loan
	}
	if a.Class == Rule {
		return min(own, free)
	}
	// Small reads have a margin, so that they rarely wait for an eviction or for their own client.
	if margin := b.usable / 32; a.restartable && b.small(a) {
		own += margin
	} else if a.restartable {
		shared += margin
	}
	return min(own, free, b.sharedLimit()-shared)
}

// grant takes n bytes from the budget, or returns them if n is negative.
func (b *Budget) grant(a *account, n int64) {
	a.granted.Add(n)
	a.peak = max(a.peak, a.granted.Load()-a.workerBytes)
	a.client.bytes += n
	b.bytes[a.Class] += n
	if n >= 0 {
		return
	}
	if b.freed != nil {
		close(b.freed)
		b.freed = nil
	}
	b.dispatchAll()
}

// evictFor cancels other reads until the account will fit when they have been closed.
func (b *Budget) evictFor(a *account, tick int) {
	need := a.used.Load() - a.granted.Load()
	missing := need - b.available(a)
	ownOnly := a.client.bytes+need > b.clientLimit() // the memory of other clients would not help
	for v := range b.accounts {
		if v.evicted != nil && (!ownOnly || v.client == a.client) {
			missing -= v.granted.Load()
		}
	}
	for missing > 0 && a.evicted == nil {
		v := b.restartVictim(a, ownOnly, tick >= patientTicks)
		if v == nil && (tick >= patientTicks || a.Class == Rule) {
			v = b.victim(a, need, missing, ownOnly, tick >= lateTicks)
		}
		if v == nil {
			return
		}
		if v.outgrewTrial() { // It is about to notice that itself.
			v.failTrial()
		} else {
			b.evict(v, errEvicted, "client "+a.Client)
		}
		missing -= v.granted.Load()
		a.hasEvicted = true
	}
}

// evict cancels a read. neededBy describes what gets its memory, for the log.
func (b *Budget) evict(v *account, cause error, neededBy string) {
	v.evicted = cause
	v.cancel(cause)
	b.failures.Evicted++
	if now := b.opts.Clock.Now(); (!v.restartable || v.suspected) && b.opts.Logger != nil && now.Sub(b.logged) >= time.Second {
		b.logged = now // The log can block, so it is written without the lock.
		go b.opts.Logger.Warn("canceled a read to free memory", "class", v.Class.String(), "client", v.Client,
			"read", fmt.Sprintf("%.256s", v.What), "state", v.state, "bytes", v.granted.Load(), "needed_by", neededBy)
	}
}

// stalled reports whether a response has waited too long for its receiver.
func (a *account) stalled(now time.Time) bool {
	return a.state == Sending && (a.Class == Client && now.Sub(a.yielded) >= stalledAfter || now.Sub(a.yielded) >= remoteStalledAfter)
}

// equalShare returns the memory per client if it is divided equally. The waiting client counts even if it has none.
func (b *Budget) equalShare(waiting *client) int64 {
	holders := 0
	for _, c := range b.clients {
		if c.bytes > 0 || c == waiting {
			holders++
		}
	}
	return b.sharedLimit() / int64(holders)
}

// victim returns the read that has to make room for a, or nil. In order of preference, that is:
//
//  1. the largest response that has stalled, if such responses together hold the missing bytes;
//  2. the largest read of a client that is above its share, if a's client stays within its own, or
//     the largest read of any client if a is a rule;
//  3. the newest read that is waiting for memory too, because neither could finish otherwise.
//
// Only a rule can evict a rule. The second case does not apply between restartable reads, which take
// turns instead, and applies to a restartable a only if it is late. A periodic a is exempt from both
// conditions, because its turn may come after its interval.
func (b *Budget) victim(a *account, need, missing int64, ownOnly, late bool) (victim *account) {
	share, now := b.equalShare(a.client), b.opts.Clock.Now()
	eligible := func(v *account) bool {
		return v != a && v.evicted == nil && (!ownOnly || v.client == a.client) && (v.Class != Rule || a.Class == Rule)
	}
	for v := range b.accounts {
		if eligible(v) && v.stalled(now) {
			missing -= v.granted.Load()
		}
	}
	var bestRank int
	var bestWeight int64
	for v := range b.accounts {
		rank, weight := 0, v.granted.Load()
		switch {
		case weight == 0, !eligible(v):
		case missing <= 0 && v.stalled(now):
			rank = 4
		case a.Class == Rule && v.Class != Rule:
			rank = 3
		case v.client.bytes > share && a.client.bytes+need <= share && (!a.restartable || a.Periodic || late && !v.restartable):
			rank = 2
		case v.starved > 0 && v.id > a.id && (v.client == a.client || v.client.bytes+v.used.Load()-weight > share):
			rank, weight = 1, int64(v.id)
		}
		if rank > bestRank || rank == bestRank && rank > 0 && weight > bestWeight {
			victim, bestRank, bestWeight = v, rank, weight
		}
	}
	return victim
}
