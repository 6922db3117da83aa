package standby

// formatVersion is the version of the records and messages.
const formatVersion = 1

// Role is the role of one side.
type Role string

// The roles.
const (
	Primary Role = "primary"
	Demoted Role = "demoted" // a former primary that is delivering its backlog
	Standby Role = "standby"
)

// identity is the part of the state that the two sides exchange.
type identity struct {
	Version int    `json:"version"`
	ID      string `json:"id"` // of the store; empty until the state has been saved
	Role    Role   `json:"role"`
	Term    uint64 `json:"term"`             // increases with each promotion on either side
	Dialed  string `json:"dialed,omitempty"` // the ID that has responded at the configured URL
	Peer    string `json:"peer,omitempty"`   // the last Dialed that has also dialed this side

	// PeerLacksDeletions means that this side has deleted samples without queuing that for Peer.
	PeerLacksDeletions bool `json:"peerLacksDeletions,omitempty"`
	// RolledBack means that this store has lost changes that Peer has seen, as after the restore of a disk snapshot.
	RolledBack bool `json:"rolledBack,omitempty"`
	// Rejected is the ID of a side that has had another peer, and with which this store cannot pair because it has data.
	Rejected string `json:"rejected,omitempty"`
	// Kept means that this store is preferred to a side from which it diverges, because it was promoted or has newer data.
	Kept bool `json:"kept,omitempty"`
}

// state is the replicated state of one side. Times are in Unix milliseconds.
type state struct {
	identity
	// Sealed means that all nodes of a demoted side have stopped writing. Demotions counts how often it has been set.
	Sealed    bool   `json:"sealed,omitempty"`
	Demotions uint64 `json:"demotions,omitempty"`
	// Deletions is the number of this side's last deletion, and PeerDeletions that of the last one applied for the peer.
	Deletions     uint64 `json:"deletions,omitempty"`
	PeerDeletions uint64 `json:"peerDeletions,omitempty"`
	// PromotedAt is the time of the last promotion of this side, or 0 if it is unknown.
	PromotedAt int64 `json:"promotedAt,omitempty"`
	// OmittedUntil ends the period from PromotedAt in which the peer has scrape or rule results that this side has omitted.
	// It is 0 if there are none.
	OmittedUntil int64 `json:"omittedUntil,omitempty"`
	// Discarded describes the last changes that a failover has discarded.
	Discarded   string `json:"discarded,omitempty"`
	DiscardedAt int64  `json:"discardedAt,omitempty"`
}

// outranks reports whether a side is a primary that was promoted after another side.
func (i identity) outranks(other identity) bool { return i.Role == Primary && i.Term > other.Term }

// isPairedWith reports whether another side is the peer.
func (i identity) isPairedWith(other identity) bool { return other.ID != "" && i.Peer == other.ID }

// wouldReplacePeerOf reports whether a side is about to pair for the first time, with one that has had another peer.
func (i identity) wouldReplacePeerOf(other identity) bool {
	return i.Peer == "" && i.Dialed != other.ID && other.Peer != "" && other.Peer != i.ID
}

// accepts returns an error unless a side stores the samples and documents of a sender.
func (i identity) accepts(sender identity) error {
	switch {
	case !i.isPairedWith(sender):
		return errNotPaired
	case i.RolledBack || sender.RolledBack:
		return errRolledBack
	case i.Role == Standby && sender.Role == Primary, i.Role == Primary && sender.Role != Primary:
		return nil
	}
	return errWrongRole
}

// afterResponse returns the state after the configured URL has responded. Only a primary can replace its peer, because
// a standby would otherwise lose its documents to an empty server.
func (s state) afterResponse(other identity) state {
	if other.ID != "" && other.ID != s.ID && (s.Peer == "" || s.Role == Primary) {
		s.Dialed = other.ID
	}
	if s.Role == Primary && other.hasRejected(s.identity) && other.outranks(s.identity) {
		s.Role = Demoted
	}
	return s.afterMessage(other)
}

// afterMessage returns the state after any message of another side. The message can be outdated.
func (s state) afterMessage(other identity) state {
	isMutual := other.ID != "" && s.Dialed == other.ID && other.Dialed == s.ID
	if isMutual && s.Peer != other.ID && (s.Peer == "" || s.Role == Primary) {
		s.Peer = other.ID
		s.PeerDeletions = 0
		s.PeerLacksDeletions = false
		s.RolledBack = false
		s.Rejected = ""
		s.Kept = false
	}
	if !s.isPairedWith(other) {
		return s
	}
	if s.Role == Primary && other.outranks(s.identity) {
		s.Role = Demoted
	}
	s.Term = max(s.Term, other.Term)
	return s
}

// rolledBack returns the state of a store that has lost changes. A primary stops working, because its peer has them.
func (s state) rolledBack() state {
	s.RolledBack = true
	s.Kept = false
	if s.Role == Primary {
		s.Role = Demoted
	}
	return s
}

// promoted returns the state after a promotion.
func (s state) promoted() state {
	s.Role = Primary
	s.Term++
	s.Sealed = false
	s.Kept = s.Peer == "" || s.RolledBack
	return s
}
