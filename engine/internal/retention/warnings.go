package retention

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/units"
	commonmodel "github.com/prometheus/common/model"
)

// Warnings describes the settings that are missing or not in effect. Each warning says what to do.
type Warnings struct {
	Unset   []string // a setting is absent, so its recorded value stays in effect
	Blocked []string // a setting is not in effect until an operator acts
}

// All returns the warnings of all kinds.
func (w Warnings) All() []string { return slices.Concat(w.Unset, w.Blocked) }

// Warnings returns the warnings of the last maintenance run. The caller must not modify them.
func (m *Manager) Warnings() Warnings {
	if w := m.warnings.Load(); w != nil {
		return *w
	}
	return Warnings{}
}

// reportWarnings publishes the warnings of a decision.
func (m *Manager) reportWarnings(d *policyDecision) {
	warnings := d.warnings(m.withDiskLimit(m.Settings()))
	m.addSuspensionWarning(&warnings, d.policy.bytes)
	if d.behind {
		warnings.Blocked = append(warnings.Blocked, "The changed retention settings wait until this node's replicas are up to date. If this persists, run `strandline cluster status` to find shards that have no leader or lag, or apply the settings with `strandline retention confirm`.")
	}
	if m.env.BackupKeepUnknown() {
		warnings.Blocked = append(warnings.Blocked, "object-store.backup.keep is not applied, so the last daily garbage collection expired no backups. Upgrade and start every node, and set the same value on all of them.")
	}
	m.publishWarnings(warnings)
}

// publishWarnings replaces the Warnings, and logs the new ones.
func (m *Manager) publishWarnings(warnings Warnings) {
	previous := m.Warnings().All()
	for _, w := range warnings.All() {
		if !slices.Contains(previous, w) {
			m.env.Logger.Warn("check the retention settings", "warning", w)
		}
	}
	m.warnings.Store(&warnings)
}

// warnings explains how the recorded policy differs from this node's settings.
func (a *agreement) warnings(own Settings) (w Warnings) {
	add := func(list *[]string, format string, args ...any) { *list = append(*list, fmt.Sprintf(format, args...)) }
	p := a.extended
	if own.Retention == 0 && p.fallback != Default {
		add(&w.Unset, "retention is not set, so the recorded value, %s, stays in effect. To change it, set it on every node, for example `retention: 395d`.", formatKeep(p.fallback))
	}
	if own.Rules == nil && len(p.rules) > 0 {
		add(&w.Unset, "retention-rules is not set, so the recorded rules stay in effect; `strandline retention` lists them. To remove them, set `retention-rules: []` on every node.")
	}
	if own.Bytes == 0 && p.bytes > 0 {
		add(&w.Unset, "retention-bytes is not set, so the recorded limit, %s, stays in effect. To remove it, set `retention-bytes: 0`.", units.Base2Bytes(p.bytes))
	}
	if len(a.differing) > 0 {
		add(&w.Blocked, "The retention settings of this node differ from those of %s. The recorded policy (%s) stays in effect until every node is upgraded and has the same retention, retention-rules and retention-bytes.",
			strings.Join(a.differing, ", "), p)
	} else if len(a.unreachable) > 0 && a.wanted.id != p.id {
		add(&w.Blocked, "The changed retention settings must be loaded by every node. The recorded policy (%s) stays in effect until these nodes are started or removed: %s.", p, strings.Join(a.unreachable, ", "))
	}
	return w
}

// previewWarnings is like warnings, for settings that this node may not have loaded. Other nodes are then expected to differ.
func (a *agreement) previewWarnings(proposed Settings) Warnings {
	agreeing := *a
	agreeing.differing = nil
	w := agreeing.warnings(proposed)

	if len(a.differing) > 0 {
		w.Blocked = append(w.Blocked, fmt.Sprintf("These settings take effect only when every node has loaded them, including %s.", strings.Join(a.differing, ", ")))
	}
	return w
}

// String summarizes the policy for operators.
func (p *Policy) String() string {
	return fmt.Sprintf("retention: %s, retention-rules: %d, retention-bytes: %s", formatKeep(p.fallback), len(p.rules), units.Base2Bytes(max(0, p.bytes)))
}

func formatKeep(keep time.Duration) string {
	if keep < 0 {
		return "forever"
	}
	return commonmodel.Duration(keep).String()
}
