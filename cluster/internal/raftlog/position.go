package raftlog

// Position is an entry in a log, by its term and index: the last one, for an end of a log.
type Position struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// Before tells whether a log that ends at p is behind one that ends at q, as Raft compares them.
func (p Position) Before(q Position) bool {
	return p.Term < q.Term || p.Term == q.Term && p.Index < q.Index
}
