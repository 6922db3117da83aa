package placement

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"
)

// PlanState says what is to become of a plan.
type PlanState string

// States of a plan.
const (
	PlanRunning    PlanState = "running"
	PlanPaused     PlanState = "paused"
	PlanCancelling PlanState = "cancelling" // the moves under way are undone
	PlanDone       PlanState = "done"
	PlanCancelled  PlanState = "cancelled"
)

// Plan is a list of moves, stored in the map. The moves of one shard run in order, and those of different
// shards in parallel.
type Plan struct {
	ID    string    `json:"id"`
	Why   string    `json:"why"`
	State PlanState `json:"state"`
	Made  time.Time `json:"made"`
	Moves int       `json:"moves"`
	Rev   uint64    `json:"-"` // of the record

	// WaitedFor is set if the coordinator has cancelled the plan. It names the node that stayed down.
	WaitedFor string `json:"waitedFor,omitempty"`
}

// Open tells whether a plan is under way: there is one, and it has not ended.
func (p *Plan) Open() bool { return p != nil && p.State != PlanDone && p.State != PlanCancelled }

// Revision is that of the record; 0 when there is none.
func (p *Plan) Revision() uint64 {
	if p == nil {
		return 0
	}
	return p.Rev
}

// Phase is how far a move has come. Each is written down before what it says is done,
// and what it says can be done again: whoever leads the metadata goes on from there.
type Phase string

// Phases of a move, in their order; then those of one that is undone.
const (
	PhasePlanned    Phase = "planned"
	PhaseAdding     Phase = "adding"      // To becomes a member without a vote
	PhaseCatchingUp Phase = "catching up" // it gets the blocks and the log
	PhaseVerifying  Phase = "verifying"   // it and the leader hash what they hold at one entry
	PhasePromoting  Phase = "promoting"   // it gets a vote, and From loses its vote
	PhaseHandover   Phase = "handing over"
	PhaseRemoving   Phase = "removing" // From loses its membership
	PhaseDeleting   Phase = "deleting" // and its files
	PhaseDone       Phase = "done"

	PhaseUndoing Phase = "undoing"
	PhaseUndone  Phase = "undone"
)

// Move brings one replica of a shard from a node to another. Without From it is one
// more replica, without To one less.
type Move struct {
	Shard int    `json:"shard"`
	From  string `json:"from,omitempty"`
	To    string `json:"to,omitempty"`
	Phase Phase  `json:"phase"`
	Index uint64 `json:"index,omitempty"` // at which both replicas had
	Hash  string `json:"hash,omitempty"`  // this hash
	Error string `json:"error,omitempty"` // why the phase is not over, at last
	Rev   uint64 `json:"-"`               // of the record

	// Restores is set if the move replaces a replica that is missing or on an unreachable node. The other moves of
	// the plan wait for such moves.
	Restores bool `json:"restores,omitempty"`

	// Waiting reports that Error describes a normal wait for another node, not a failure. It is set
	// only in the cluster status and is not stored.
	Waiting bool `json:"waiting,omitempty"`
}

func (m *Move) Ended() bool { return m.Phase == PhaseDone || m.Phase == PhaseUndone }

// Proposal is a plan that nobody has started.
type Proposal struct {
	ID    string      `json:"id"` // of these moves: to start them, and not others
	Moves []Move      `json:"moves"`
	Nodes []NodeShare `json:"nodes"`
	// UnderReplicated lists the shards that will have too few replicas on reachable nodes after the moves.
	UnderReplicated []int `json:"underReplicated,omitempty"`
	// Warnings describes the nodes that the plan cannot use, and the shards that remain under-replicated.
	Warnings []string `json:"warnings,omitempty"`
	// CriticalPairsBefore and CriticalPairsAfter count the pairs of nodes that have a shard in common, so that the failure
	// of both costs that shard its quorum.
	CriticalPairsBefore int `json:"criticalPairsBefore,omitempty"`
	CriticalPairsAfter  int `json:"criticalPairsAfter,omitempty"`
}

// Members returns how many nodes are members once the plan has been carried out.
func (p *Proposal) Members() int {
	n := 0
	for i := range p.Nodes {
		if p.Nodes[i].State == StateMember {
			n++
		}
	}
	return n
}

// NodeShare is how many replicas a node has, and would have after a plan.
type NodeShare struct {
	Node   string    `json:"node"`
	State  NodeState `json:"state"`
	Before int       `json:"before"`
	After  int       `json:"after"`
}

// Propose returns the plan for a request. It fails with an error for the operator if a replacement is impossible.
func (r *Request) Propose(m *Map) (*Proposal, error) {
	moves, err := r.plan(m)
	if err != nil {
		return nil, err
	}
	after := m.after(moves)
	p := &Proposal{Moves: moves, CriticalPairsBefore: m.criticalPairs(), CriticalPairsAfter: after.criticalPairs()}
	p.UnderReplicated, p.Warnings = r.assess(m, after)
	b, err := json.Marshal(p.Moves)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(b)
	p.ID = hex.EncodeToString(sum[:6])
	for _, name := range m.Members(StateMember, StateDraining) {
		s := NodeShare{Node: name, State: m.Nodes[name].State, Before: m.Replicas(name)}
		s.After = s.Before
		for i := range p.Moves {
			if p.Moves[i].From == name {
				s.After--
			}
			if p.Moves[i].To == name {
				s.After++
			}
		}
		p.Nodes = append(p.Nodes, s)
	}
	return p, nil
}

func (m *Move) String() string {
	switch {
	case m.From == "":
		return fmt.Sprintf("shard %d: add a replica on %s", m.Shard, m.To)
	case m.To == "":
		return fmt.Sprintf("shard %d: remove the replica on %s", m.Shard, m.From)
	}
	return fmt.Sprintf("shard %d: from %s to %s", m.Shard, m.From, m.To)
}
