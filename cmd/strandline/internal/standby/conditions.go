package standby

import (
	"cmp"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
)

// problem is an entry of Status.Problems.
type problem struct {
	text      string
	condition *condition.Condition // nil if only Status reports it
}

// Problems returns the problems of Status with their conditions. It omits a brief interruption of the link.
func (s *Service) Problems() (list []condition.Problem) {
	v := s.view.Load()
	last := *s.contact.Load()
	if last.failures > 0 && !last.isUnreachable() && !last.at.IsZero() {
		last.err = nil
	}
	interruption := s.interruption(v, &last)
	for _, p := range s.problems(v, &last) {
		if p.condition != nil {
			list = append(list, cmp.Or(interruption, p.condition).Problem("Standby: "+p.text+".", s.started))
		}
	}
	return list
}

// interruption returns the condition of a pair that is not being synchronized, or nil. All problems are then reported
// with it, so that one alert fires.
func (s *Service) interruption(v *view, last *contact) *condition.Condition {
	switch {
	case last.mayBeDown() && v.role == Primary:
		return condition.RemoteWriteBehind // The standby is down, so its lag grows.
	case last.mayBeDown(), isPrimaryReplaced(v, last):
		return condition.PrimaryUnreachable
	case s.linkProblem(v, last) != "" || s.failure.Load() != nil:
		return condition.StandbyStopped
	}
	return nil
}

// isPrimaryReplaced reports whether another store responds in place of this standby's primary, as after a restore or a restart
// with an empty data directory. That store has stopped working, or lacks the stored rules, so their alerts are about to expire.
func isPrimaryReplaced(v *view, last *contact) bool {
	other := last.peer.identity
	isPairedStandby := last.err == nil && v.role == Standby && v.Peer != ""
	if !isPairedStandby || other.isKeptPrimary() {
		return false
	}

	isOtherStore := other.ID != "" && other.ID != v.ID && other.ID != v.Peer
	return isOtherStore || other.RolledBack && other.Role != Primary
}
