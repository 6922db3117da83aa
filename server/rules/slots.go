package rules

import (
	"context"
	"runtime"
	"time"

	"github.com/strandline-db/strandline/server/internal/fair"
)

const (
	// minPartySlots is the minimum number of concurrent queries for the rules of one owner. Some wait for other nodes.
	minPartySlots = 4
	// maxPartySlots applies on a large host, where further queries would only fill the queue of all reads.
	maxPartySlots = 16
	// quickRule is the maximum duration of a quick evaluation.
	quickRule = time.Second
)

// ruleSlots limits the concurrent queries of each owner. Rules that are known to be quick have separate slots, so that
// they do not wait for the owner's heavy ones. It is safe for concurrent use.
type ruleSlots struct{ quick, other fair.Slots }

func newRuleSlots() *ruleSlots {
	n := min(max(minPartySlots, runtime.GOMAXPROCS(0)), maxPartySlots)
	return &ruleSlots{quick: fair.Slots{PerParty: n}, other: fair.Slots{PerParty: n}}
}

// acquire waits for a slot, which release returns. The operator needs none.
func (s *ruleSlots) acquire(ctx context.Context, p fair.Party, r *rule) (release func(), _ error) {
	switch {
	case p == (fair.Party{}):
		return func() {}, nil
	case r.wasQuick || r.spec.constant && r.outcome().at.IsZero():
		return s.quick.Acquire(ctx, p)
	}
	return s.other.Acquire(ctx, p)
}
