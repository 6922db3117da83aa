package statepool

import (
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/server/internal/fair"
)

// SmallState is the size up to which the state of a rule can use the memory that larger ones must leave free.
const SmallState = 64 << 10

// Pool is the memory for the state of all untrusted rules.
type Pool struct {
	mu     sync.Mutex
	size   int64
	free   int64 // negative if groups have arrived with more state than fits
	large  int64 // the sum of the charges above SmallState
	owners map[fair.Party]int64
	groups map[string]int64 // by fair.Party.Group
}

// New returns a Pool with a size in bytes.
func New(size int64) *Pool {
	return &Pool{size: size, free: size, owners: map[fair.Party]int64{}, groups: map[string]int64{}}
}

// Usage returns the charged bytes and the size.
func (p *Pool) Usage() (used, size int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.size - p.free, p.size
}

// Resize changes the size. Rules keep the state that they have.
func (p *Pool) Resize(size int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free += size - p.size
	p.size = size
}

// Charge is the part of a Pool that one rule uses. A nil Charge has no limit.
type Charge struct {
	pool  *Pool
	owner fair.Party
	bytes atomic.Int64 // written under pool.mu
}

// NewCharge returns an empty charge.
func (p *Pool) NewCharge(owner fair.Party) *Charge { return &Charge{pool: p, owner: owner} }

// Bytes returns the size of the charge.
func (c *Charge) Bytes() int64 {
	if c == nil {
		return 0
	}
	return c.bytes.Load()
}

// Grow charges n more bytes if they fit. One rule can use half of the pool, the large rules of a team two
// thirds, and a team seven eighths, so that neither can take the memory of small rules and other teams. A tenant has the
// same limits within the part that its team can use.
// Small rules have a quarter of the pool even if large ones have filled it, as after the failure of another node.
func (c *Charge) Grow(n int64) bool {
	if c == nil || n <= 0 {
		return true
	}
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()

	rule := c.bytes.Load() + n
	team := c.pool.groups[c.owner.Group] + n
	tenant := c.pool.owners[c.owner] + n
	free := c.pool.free - n
	if rule <= SmallState {
		free += max(0, c.pool.large-c.pool.size/4*3)
	}

	if team/7 > free {
		return false
	}
	if c.owner.Tenant != "" {
		free -= (free + team) / 8 // the part that the team must leave
	}
	if tenant/7 > free || rule > SmallState && (tenant+rule)/2 > free {
		return false
	}

	c.setLocked(rule)
	return true
}

// Set changes the charge to n bytes, even beyond the limits.
func (c *Charge) Set(n int64) {
	if c != nil {
		c.pool.mu.Lock()
		defer c.pool.mu.Unlock()
		c.setLocked(n)
	}
}

func (c *Charge) setLocked(n int64) {
	old := c.bytes.Swap(n)
	if old > SmallState {
		c.pool.large -= old
	}
	if n > SmallState {
		c.pool.large += n
	}

	change := n - old
	c.pool.free -= change
	addUsage(c.pool.owners, c.owner, change)
	addUsage(c.pool.groups, c.owner.Group, change)
}

// addUsage changes an entry of a map, and deletes it if it becomes zero.
func addUsage[K comparable](usage map[K]int64, key K, change int64) {
	usage[key] += change
	if usage[key] == 0 {
		delete(usage, key)
	}
}
