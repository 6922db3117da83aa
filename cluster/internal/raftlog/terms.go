package raftlog

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/strandline-db/strandline/shard"
)

// Every leader's term begins with an entry of Raft's own, a no-op. The term history of a replica is
// the list of these, as Kafka's leader epoch history is (KIP-101). A leader's state may reach past
// all that a replica has applied, and the leader's log may have let go of those entries. Then the
// two histories tell whether they were the same: up to there both must have the same terms, begun
// at the same entries.
//
// Raft knows one leader to a term. But a voter that forgot its vote, as on an older copy of its
// folder, can have made two. So a leader puts a random number into its no-op, which is empty
// otherwise.
//
// The history up to a flush is durable with it, and goes with the state to another replica. The
// rest is in the log. An earlier version keeps the numbers in the log and drops the history from
// what it flushes: then it begins anew behind that, and tells nothing of what was before.

// termsKept is how long a history is: a replica that was away during more elections is not
// compared.
const termsKept = 64

// signTerm numbers the term that begins with entries which Raft here has just made.
func signTerm(ls []*raft.Log) {
	for _, l := range ls {
		if l.Type == raft.LogNoop {
			l.Data = binary.AppendUvarint(nil, rand.Uint64()|1)
		}
	}
}

// termStart is what a no-op tells.
func termStart(l *raft.Log) shard.TermStart {
	t := shard.TermStart{Index: l.Index, Term: l.Term}
	t.Leadership, _ = binary.Uvarint(l.Data) // 0: of a node of an earlier version
	return t
}

// Terms returns the term history up to an entry, which is not before the last flush.
func (s *Store) Terms(last uint64) []shard.TermStart {
	at, _ := s.o.Flushed()
	all := slices.Clone(at.Terms)
	for _, t := range s.History.terms() {
		if t.Index > at.Applied && t.Index <= last { // others the mark has, or they were overruled
			all = append(all, t)
		}
	}
	return all[max(0, len(all)-termsKept):]
}

// SameTerms tells whether two histories agree up to an entry, as far back as both go.
func SameTerms(a, b []shard.TermStart, last uint64) bool {
	if len(a) == 0 || len(b) == 0 {
		return true
	}
	first := max(a[0].Index, b[0].Index)
	outside := func(t shard.TermStart) bool { return t.Index < first || t.Index > last }
	return slices.Equal(slices.DeleteFunc(slices.Clone(a), outside), slices.DeleteFunc(slices.Clone(b), outside))
}
