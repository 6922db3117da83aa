package rules

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/wal/vfs"
)

// localAlertsFile is a file in Options.StateDir; see FORMAT.md.
const localAlertsFile = "self-alerts.json"

// localWarmUp is how long an alert about this node keeps firing after a restart without a result. A new process has no
// rates yet, and must first repeat the operation that was failing.
const localWarmUp = time.Minute

// localAlerts decides how the alerts of a local group end, and keeps them across a restart. Only the group's goroutine
// uses it.
//
// An alert is long-lived if it is valid for long enough to outlast a restart, and is sent as resolved. In a cluster, any
// node can send an alert that has no instance label. One node must not resolve it for the others, so it normally has a
// short validity, and ends by expiring. While the storage is unavailable, this node may be the only one left, so such
// an alert becomes long-lived. It is then resolved once, when the storage is available again.
type localAlerts struct {
	file     string // can be empty
	outages  *Outages
	cluster  bool
	validity time.Duration   // of a long-lived alert
	extended map[string]bool // the label keys of the shared alerts that were sent as long-lived
	saved    []byte
	restored map[*rule]time.Time // when the alerts about this node were loaded
}

// savedAlert is a firing alert in localAlertsFile.
type savedAlert struct {
	sentAlert
	Extended bool `json:"extended,omitempty"`
}

func newLocalAlerts(shared *Options) *localAlerts {
	l := &localAlerts{outages: shared.Outages, cluster: shared.Cluster != nil, extended: map[string]bool{},
		restored: map[*rule]time.Time{}, validity: validPeriods * max(shared.ResendDelay, time.Minute)}
	if shared.StateDir != "" {
		l.file = filepath.Join(shared.StateDir, localAlertsFile)
	}
	return l
}

// isShared reports whether other nodes can send the same alert.
func (l *localAlerts) isShared(alert labels.Labels) bool {
	return l.cluster && !alert.Has(commonmodel.InstanceLabel)
}

// missingData holds the restored alerts of a rule during localWarmUp.
func (l *localAlerts) missingData(r *rule, ts time.Time) missingData {
	since, restored := l.restored[r]
	if !restored || ts.Sub(since).Abs() >= localWarmUp {
		return missingData{}
	}
	return missingData{gaps: []gap{{since: since}}}
}

// outgoing returns the due alerts that must be sent, with their validity. It returns all of them if l is nil.
func (l *localAlerts) outgoing(due []Alert) (list []Alert) {
	if l == nil {
		return due
	}
	unavailable := l.outages.ongoing()
	for _, a := range due {
		key := labelKey(a.Labels)
		switch {
		case !l.isShared(a.Labels):
			a.ValidUntil = a.LastSentAt.Add(l.validity)
		case a.State == Firing && unavailable:
			a.ValidUntil = a.LastSentAt.Add(l.validity)
			l.extended[key] = true
		case a.State == Firing:
		case l.extended[key] && !unavailable:
			delete(l.extended, key)
		default:
			continue
		}
		list = append(list, a)
	}
	return list
}

// loadLocalAlerts restores the alerts that may still fire in Alertmanager. Evaluations continue or resolve them.
func (g *group) loadLocalAlerts() {
	if g.local.file == "" {
		return
	}
	var list []savedAlert
	text, err := os.ReadFile(g.local.file)
	if err == nil {
		g.local.saved = text
		err = json.Unmarshal(text, &list)
	}
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			g.log.Warn("failed to read the built-in alerts from before the restart, so they start again", "err", err)
		}
		return
	}
	for _, s := range list {
		i := slices.IndexFunc(g.rules, func(r *rule) bool { return r.spec.Name == s.Rule })
		if i < 0 || g.o.Clock.Now().Sub(s.LastSentAt) > g.local.validity {
			continue
		}
		g.rules[i].alerts.Put([]Alert{{State: Firing, Labels: s.Labels, Annotations: s.Annotations,
			ActiveAt: s.FiredAt.Add(-g.rules[i].spec.For), FiredAt: s.FiredAt}})
		if !g.local.isShared(s.Labels) {
			g.local.restored[g.rules[i]] = g.o.Clock.Now()
		}
		if s.Extended {
			g.local.extended[labelKey(s.Labels)] = true
		}
	}
}

// saveLocalAlerts writes the firing alerts if they have changed. It does not wait for the disk, and tolerates a full one.
func (g *group) saveLocalAlerts() {
	if g.local == nil || g.local.file == "" {
		return
	}
	var list []savedAlert
	for _, r := range g.rules {
		for _, a := range r.alerts.Active() {
			if a.State == Firing {
				sent := sentAlert{Rule: r.spec.Name, Labels: a.Labels, Annotations: a.Annotations, FiredAt: a.FiredAt, LastSentAt: a.LastSentAt, ValidUntil: a.ValidUntil}
				list = append(list, savedAlert{sent, g.local.extended[labelKey(a.Labels)]})
			}
		}
	}
	text, err := json.Marshal(list)
	if err != nil || bytes.Equal(text, g.local.saved) || list == nil && g.local.saved == nil {
		return
	}
	temporary := g.local.file + vfs.TempSuffix
	err = os.WriteFile(temporary, text, 0o600)
	if err == nil {
		err = os.Rename(temporary, g.local.file)
	}
	if err != nil {
		g.log.Debug("failed to save the built-in alerts", "err", err)
		return
	}
	g.local.saved = text
}
