package budget

// A grant allows a helper of Workers to use spare memory. It is not a reservation: the helper charges its read as usual. Grants
// only keep the sum of those charges so small that sequential work, which has no alternative, still fits.

// grantToWorker adds n bytes to the grants of the read, and reports whether the budget allows their new sum. If n is 0, it
// checks the existing grants.
//
// The grants of the read count twice, so that it leaves some to other reads. When the helpers use their grants, those of one
// read amount to a fifth of the memory that would be spare without helpers, and those of all reads to a third.
func (r *Read) grantToWorker(n int64) bool {
	if r == nil {
		return true
	}
	a, b := r.account, r.account.budget
	b.mu.Lock()
	defer b.mu.Unlock()

	isClosed := r.bytes.Load() < 0
	if isClosed || r.isContended() || b.workerBytes+a.workerBytes+2*n > b.spare(a)/2 {
		return false
	}
	r.addWorkerBytes(n)
	return true
}

// revokeFromWorker undoes grantToWorker. It does nothing after Close.
func (r *Read) revokeFromWorker(n int64) {
	if r == nil || n == 0 {
		return
	}
	b := r.account.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	r.addWorkerBytes(-min(n, r.workerBytes))
}

// isContended reports whether any read of the budget waits for memory.
func (r *Read) isContended() bool { return r != nil && r.account.budget.starved.Load() > 0 }

// addWorkerBytes requires Budget.mu.
func (r *Read) addWorkerBytes(n int64) {
	r.workerBytes += n
	r.account.workerBytes += n
	r.account.budget.workerBytes += n
}

// spare returns the memory that an account can use without a disadvantage to itself or others. It requires b.mu.
func (b *Budget) spare(a *account) int64 {
	spare := min(b.available(a), b.softLimit.Load()-b.usedLocked())
	if a.onTrial {
		return min(spare, b.smallBytes()-a.used.Load())
	}
	return spare
}
