package rules

import (
	"cmp"
	"path/filepath"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/server/rules/internal/checkpoint"
	"github.com/strandline-db/strandline/server/rules/internal/evidence"
	"github.com/strandline-db/strandline/server/rules/internal/notification"
)

// localAlertsFile is a file in Options.StateDir; see FORMAT.md.
const localAlertsFile = "self-alerts.json"

// localWarmUp is how long an alert about this node keeps its state after a restart without a result. A new process has no
// rates yet, and must first repeat the operation that was failing.
const localWarmUp = time.Minute

// localAlerts decides how the alerts of a local group end. It is immutable.
//
// An alert about this node is valid for long enough to outlast a restart, and is sent as resolved. Several nodes of a
// cluster or a standby pair can send an alert that has no instance label. One node must not resolve it for the others,
// so it has a short validity, and ends by expiring.
type localAlerts struct {
	validity  time.Duration // of an alert about this node
	startedAt time.Time
}

// makeLocal gives a new group the behavior of a local one, and restores its alerts. shared has the options of the other groups.
func (g *group) makeLocal(shared *Options) {
	g.local = &localAlerts{validity: notification.ValidPeriods * max(shared.ResendDelay, time.Minute), startedAt: g.o.Clock.Now()}
	if shared.StateDir != "" {
		g.checkpoints.Store = checkpoint.File(filepath.Join(shared.StateDir, localAlertsFile))
	}
	g.restore(g.loadCheckpoint())
}

// isShared reports whether other nodes can send the same alert.
func isShared(alert labels.Labels) bool { return !alert.Has(commonmodel.InstanceLabel) }

// resume returns the state in which a restored alert continues. The downtime does not count toward "for", and a firing
// alert is sent immediately. It returns e if l is nil.
func (l *localAlerts) resume(e alertstate.Entry) alertstate.Entry {
	if l == nil {
		return e
	}

	e.LastSentAt = time.Time{}
	e.Unconfirmed = false
	e.UnknownSince = cmp.Or(e.UnknownSince, e.EvaluatedAt)
	return e
}

// check holds the restored alerts of a rule during localWarmUp, if any of them is about this node.
func (l *localAlerts) check(r *rule, e evidence.Evaluation) *evidence.Check {
	awaitsResult := func(a alertstate.Entry) bool {
		return a.IsActive() && !isShared(a.Labels) && a.StartedAt().Before(l.startedAt)
	}
	if e.At.Sub(l.startedAt).Abs() < localWarmUp && slices.ContainsFunc(r.alerts.entries(), awaitsResult) {
		return evidence.Assume(e, l.startedAt)
	}
	return &evidence.Check{Evaluation: e}
}

// outgoing returns the due alerts that must be sent, with their validity. It returns all of them if l is nil.
func (l *localAlerts) outgoing(due []Alert) (list []Alert) {
	if l == nil {
		return due
	}
	for _, a := range due {
		if !isShared(a.Labels) {
			a.ValidUntil = a.LastSentAt.Add(l.validity)
		} else if a.State != Firing {
			continue
		}
		list = append(list, a)
	}
	return list
}
