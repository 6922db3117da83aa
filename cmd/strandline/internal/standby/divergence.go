package standby

import (
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// restoredKey is the record that a restore adds. engine/FORMAT.md describes it.
const restoredKey = "objects/restored"

var restoredTable = recordtable.JSON[int64](restoredKey)

// loadRestorePoint returns the time of the backup from which a store was restored, in Unix milliseconds. It is 0 if that
// time is unknown, and nil if the store was not restored.
func loadRestorePoint(store model.RecordStore) *int64 {
	row := restoredTable.Get(store, restoredKey)
	if row.Rev == 0 {
		return nil
	}
	return &row.Value
}

// hasDiverged reports whether a side has found that its data cannot be merged with that of another.
func (i identity) hasDiverged() bool { return i.RolledBack || i.Rejected != "" }

func (i identity) hasRejected(other identity) bool { return other.ID != "" && i.Rejected == other.ID }

// divergesFrom is hasDiverged for a particular side.
func (i identity) divergesFrom(other identity) bool {
	return i.hasRejected(other) || i.RolledBack && i.isPairedWith(other)
}

// areDiverged reports whether two sides exchange only their roles, until one of them is replaced.
func areDiverged(a, b identity) bool { return a.divergesFrom(b) || b.divergesFrom(a) }

func (i identity) isKeptPrimary() bool { return i.Kept && i.Role == Primary }

// isUndecided reports whether this side has diverged, or may have done so in a restore, and is not the side to keep yet.
func (v *view) isUndecided() bool {
	isUnpairedRestore := v.restoredTo != nil && v.Peer == ""
	return !v.Kept && (isUnpairedRestore || v.hasDiverged())
}

// mayBeNewerThan reports whether a side can have writes from after a time. A standby reports only a lower bound, so it
// counts as older only if it is further behind than a promotion allows.
func (r *report) mayBeNewerThan(point int64) bool {
	return r.ReachesPeer || r.CompleteUntil == nil || *r.CompleteUntil >= point-maxPromotedLag.Milliseconds()
}

// afterRejectedPairing returns the state of a store with data after a response. It changes only if the store would replace
// the peer of the other side. restoredTo is the result of loadRestorePoint.
func (s state) afterRejectedPairing(other *report, restoredTo *int64) state {
	if !s.wouldReplacePeerOf(other.identity) {
		return s
	}

	s.Rejected = other.ID
	switch {
	case other.outranks(s.identity) && other.Dialed == s.ID: // Both would otherwise remain primaries.
		s.Role = Standby
		s.Kept = false
	case restoredTo == nil || s.Kept: // A wrong URL must not stop a server.
	case other.mayBeNewerThan(*restoredTo):
		s.Role = Standby
	default:
		s.Kept = true
	}
	return s
}

// divergenceCause follows the name of a side that has diverged.
func (i identity) divergenceCause() string {
	if i.RolledBack {
		return rollbackProblem
	}
	return " is a different store with its own data, as after the restore of a backup, so merging it could bring back deleted data"
}

// namedSide is a side with the name that it has in a message.
type namedSide struct {
	identity
	name string
}

// divergenceProblem returns the cause and the remedy if the two sides have diverged, or "".
func divergenceProblem(v *view, last *contact) string {
	own := namedSide{v.identity, "this side"}
	own.Role = v.role
	other := namedSide{last.peer.identity, "the other side"}
	responds := !last.isUnreachable()

	switch {
	case responds && own.hasRejected(other.identity) && last.peer.ReachesPeer:
		return "the other side is paired with another server, which is running; if this side is a copy, restart it with `isolated`; " +
			"if it is to replace that server, stop that server; otherwise, correct the URL"
	case responds && own.divergesFrom(other.identity):
		return describeDivergence(own, other)
	case responds && other.divergesFrom(own.identity):
		return describeDivergence(other, own)
	case own.hasDiverged() && own.Role != Primary:
		return own.name + own.divergenceCause() + "; it accepts no writes, and the side with the original data no longer responds at the URL; " +
			"if that side is permanently lost, run `strandline promote --force` on this side"
	}
	return ""
}

// describeDivergence depends only on the state that the sides exchange, so that both report the same remedy.
func describeDivergence(diverged, original namedSide) string {
	const (
		noPrimary = "neither side accepts writes; "
		choose    = "run `strandline promote` on %s to keep its data, or, to discard that data, `strandline promote --force` on %s"
		replace   = "keep %s, which is the primary; copy any samples that only %s has with `strandline import`, and then restart %[2]s with an empty data directory and without restore-from"
	)

	var remedy string
	switch {
	case diverged.Role == Primary && original.Role == Primary:
		remedy = "both sides accept writes; run `strandline promote --force` on the side that you want to keep"
	case original.Role == Primary:
		remedy = fmt.Sprintf(replace, original.name, diverged.name)
	case diverged.isKeptPrimary():
		remedy = fmt.Sprintf(replace, diverged.name, original.name)
	case diverged.Kept:
		remedy = noPrimary + fmt.Sprintf("run `strandline promote --force` on %s, which has the newer data", diverged.name)
	case diverged.Role == Primary:
		remedy = fmt.Sprintf(choose, original.name, diverged.name)
	default:
		remedy = noPrimary + fmt.Sprintf(choose, original.name, diverged.name)
	}
	return diverged.name + diverged.divergenceCause() + "; " + remedy + "; see \"Restoring one side\" in `strandline manual standby`"
}
