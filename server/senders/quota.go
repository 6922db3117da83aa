package senders

// guaranteedShare is the inverse of the part of a limit that each owner can use even if others have reached it.
const guaranteedShare = 100

// quota limits the items of all owners, so that none can displace those of another. The configuration limits the number
// of owners.
type quota struct {
	limit, total int
	byOwner      map[owner]int
}

func newQuota(limit int) quota { return quota{limit: limit, byOwner: map[owner]int{}} }

// acquire adds an item, unless it exceeds the limit.
func (q *quota) acquire(o owner) bool {
	if q.total >= q.limit && q.byOwner[o] >= q.limit/guaranteedShare {
		return false
	}
	q.add(o)
	return true
}

// add counts an item that already exists.
func (q *quota) add(o owner) {
	q.total++
	q.byOwner[o]++
}

func (q *quota) release(o owner) {
	q.total--
	q.byOwner[o]--
	if q.byOwner[o] == 0 {
		delete(q.byOwner, o)
	}
}
