package pushgroups

import (
	"sync"

	"github.com/strandline-db/strandline/shard/model"
)

// usage is the total size of some groups.
type usage struct{ groups, series, bytes int }

func usageOf(h *header) usage { return usage{groups: 1, series: h.Series, bytes: h.Bytes} }

func (u *usage) add(other usage) {
	u.groups += other.groups
	u.series += other.series
	u.bytes += other.bytes
}

func (u usage) negated() usage { return usage{-u.groups, -u.series, -u.bytes} }

type shareID struct{ team, share string }

// indexedGroup is what one record contributes to the totals.
type indexedGroup struct {
	owner shareID
	size  usage
	rev   uint64 // 0 if it is unknown
}

// usageIndex has the total size of the groups of each team and share, so that a push does not read the records of others.
// It is safe for concurrent use.
type usageIndex struct {
	mu struct {
		sync.Mutex
		groups  map[string]indexedGroup // by record key; nil until the first refresh
		byTeam  map[string]usage
		byShare map[shareID]usage
	}
}

// ensureLoaded makes the first refresh.
func (x *usageIndex) ensureLoaded(records func() []model.Record) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.mu.groups == nil {
		x.refreshLocked(records())
	}
}

// refresh recomputes the totals, and returns the number of groups. It reads the records under the lock, or it could undo an update.
func (x *usageIndex) refresh(records func() []model.Record) int {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.refreshLocked(records())
	return len(x.mu.groups)
}

func (x *usageIndex) refreshLocked(records []model.Record) {
	previous := x.mu.groups
	x.mu.groups = make(map[string]indexedGroup, len(records))
	x.mu.byTeam = map[string]usage{}
	x.mu.byShare = map[shareID]usage{}

	for _, r := range records {
		g, isKnown := previous[r.Key]
		if !isKnown || g.rev != r.Rev {
			g = indexedGroupOf(r.Value)
			g.rev = r.Rev
		}
		x.mu.groups[r.Key] = g
		x.addLocked(g.owner, g.size)
	}
}

// indexedGroupOf decodes the header of a record. A corrupt one has no size.
func indexedGroupOf(record []byte) indexedGroup {
	h, _, err := decodeHeader(record)
	if err != nil {
		return indexedGroup{}
	}
	return indexedGroup{owner: shareID{h.Team, h.Share}, size: usageOf(&h)}
}

// update applies the changes that this node has committed.
func (x *usageIndex) update(changes []model.Change) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.mu.groups == nil {
		return
	}

	for _, c := range changes {
		previous := x.mu.groups[c.Key]
		x.addLocked(previous.owner, previous.size.negated())
		delete(x.mu.groups, c.Key)
		if !c.Delete {
			g := indexedGroupOf(c.Value)
			x.mu.groups[c.Key] = g
			x.addLocked(g.owner, g.size)
		}
	}
}

func (x *usageIndex) addLocked(owner shareID, size usage) {
	team := x.mu.byTeam[owner.team]
	team.add(size)
	x.mu.byTeam[owner.team] = team

	share := x.mu.byShare[owner]
	share.add(size)
	x.mu.byShare[owner] = share
}

// without returns the usage of a share and that of the other shares in its team, excluding some groups.
func (x *usageIndex) without(owner shareID, excluded []*group) (own, others usage) {
	x.mu.Lock()
	defer x.mu.Unlock()
	own = x.mu.byShare[owner]
	others = x.mu.byTeam[owner.team]
	others.add(own.negated())

	for _, g := range excluded {
		indexed := x.mu.groups[g.key]
		if indexed.owner == owner {
			own.add(indexed.size.negated())
		} else if indexed.owner.team == owner.team {
			others.add(indexed.size.negated())
		}
	}
	return own, others
}
