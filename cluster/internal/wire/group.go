package wire

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// MetaGroup is the ID of the metadata group. The ID of any other group is the number of its shard.
const MetaGroup uint64 = 1 << 16

// GroupName returns the name of a group in messages and in the cluster status.
func GroupName(id uint64) string {
	if id == MetaGroup {
		return "metadata"
	}
	return fmt.Sprintf("shard %d", id)
}

// ServerID returns the Raft ID of a node's incarnation.
func ServerID(name, incarnation string) raft.ServerID {
	return raft.ServerID(name + "@" + incarnation)
}

// NodeName returns the node name in a Raft ID.
func NodeName(id raft.ServerID) string {
	name, _, _ := strings.Cut(string(id), "@")
	return name
}

// NeverFresh is the staleness of a replica that has not caught up with a leader since it started.
// It exceeds every other staleness, and nodes exchange it as is.
const NeverFresh time.Duration = math.MaxInt64

// GroupView is the response to rpc.KindConfig: the state of a group according to its leader.
type GroupView struct {
	Index    uint64       `json:"index"` // of the configuration
	Term     uint64       `json:"term"`
	Consumed uint64       `json:"consumed"` // the last entry that the leader has applied
	Leader   string       `json:"leader"`
	Servers  []ServerView `json:"servers"`
}

// ServerView is a member of a group.
type ServerView struct {
	ID    raft.ServerID `json:"id"`
	Node  string        `json:"node"`
	Voter bool          `json:"voter"`
}

// Find returns the member with an ID, or nil.
func (v *GroupView) Find(id raft.ServerID) *ServerView {
	for i := range v.Servers {
		if v.Servers[i].ID == id {
			return &v.Servers[i]
		}
	}
	return nil
}

// VotesOn reports whether a voter is on the named node.
func (v *GroupView) VotesOn(name string) bool {
	return slices.ContainsFunc(v.Servers, func(s ServerView) bool { return s.Voter && s.Node == name })
}

// Votes reports whether a member is a voter.
func (v *GroupView) Votes(id raft.ServerID) bool {
	s := v.Find(id)
	return s != nil && s.Voter
}

// GroupChange is the body of rpc.KindChange. Only one of the fields from Add to Voters is set, except that release 0.8.0
// also sets Promote with Voters, which then takes precedence.
type GroupChange struct {
	Add      raft.ServerID   `json:"add,omitempty"`     // as a non-voter
	Promote  raft.ServerID   `json:"promote,omitempty"` // if it has caught up
	Remove   raft.ServerID   `json:"remove,omitempty"`
	Transfer string          `json:"transfer,omitempty"` // the name of the next leader, or "*" for any voter
	Voters   []raft.ServerID `json:"voters,omitempty"`   // exactly the members that should vote
	// Prev is the index of the configuration to which the change applies, or 0 for any.
	Prev uint64 `json:"prev,omitempty"`
}
