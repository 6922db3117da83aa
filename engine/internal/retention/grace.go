package retention

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/units"
	commonmodel "github.com/prometheus/common/model"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Retention deletes samples permanently, and a retention that is much shorter than the age of the
// stored data may be a mistake: 6m is six minutes. Such a change is therefore logged, and takes effect
// after a grace period. So does any change of the retention rules or the size limit that has the same effect.
// A record marks the start of the grace period for all nodes of a cluster.
const GraceDuration = time.Hour

// Withheld describes a change of the retention or of the retention rules that would delete much data,
// and is waiting for the end of its grace period.
type Withheld struct {
	Until   time.Time // when it takes effect; zero if the next maintenance run will decide
	Samples int64     // the number of samples on this node that it will delete or downsample
	// Downsampled is the part of Samples that will be downsampled.
	Downsampled int64
	// OverLimit reports that Samples includes the oldest ones because a node exceeds retention-bytes.
	OverLimit bool
	// NodeDown reports that the change also waits for a node that is down, even after Until.
	NodeDown bool
	// Incomplete reports that the count has failed, so that Samples and Downsampled may be too low.
	Incomplete bool
}

// mayNeedGrace reports whether going from one policy to another may delete much more than normal aging
// does. It reads no series, so with retention rules it can only rule that out.
func (m *Manager) mayNeedGrace(from, to *Policy, now time.Time) bool {
	overdue := to.overdue(now)
	return slices.ContainsFunc(m.env.Shards.All(), func(s *shard.Shard) bool {
		return s.OldestSample() < overdue.Latest() && !s.RetentionRules().AtLeast(s.Stats().Cut).Covers(overdue) || m.mayDownsampleAbruptly(from, to, s, now)
	})
}

// shrinksAbruptly reports whether a lower size limit would delete more than a quarter of this node's blocks. A suspended limit
// has its own grace period.
func (m *Manager) shrinksAbruptly(from, to *Policy) bool {
	lowered := larger(from.bytes, to.bytes) != to.bytes
	return lowered && m.enforcedLimit(to.bytes) > 0 && m.RetainedBytes()/4*3 > to.bytes
}

// needsGrace reports whether a policy needs a grace period. It compares the policy with the stored
// series, so it makes no difference whether a rule was added, removed, moved or changed, or whether
// the samples come from an old backup.
func (m *Manager) needsGrace(ctx context.Context, from, to *Policy, now time.Time) bool {
	if m.shrinksAbruptly(from, to) {
		return true
	}
	if !m.mayNeedGrace(from, to, now) {
		return false
	}
	if len(from.rules)+len(to.rules) == 0 {
		return true
	}
	w, err := m.countAffected(ctx, from, to, now, to.overdue(now))
	return w.Samples > 0 || err != nil
}

// reportGrace publishes and logs the state of the grace period. catchUp waits until the replicas are up to date.
// If it fails or the held shards change, the samples are counted again in the next run in which it succeeds.
// The same applies if the count lacks memory or is postponed.
func (m *Manager) reportGrace(ctx context.Context, d *policyDecision, now time.Time, held []bool, catchUp func() error) {
	was, end := m.withheld.Load(), d.grace.end()
	next, down := d.announced(), d.awaitsNode()
	switch {
	case next == nil:
		m.withheld.Store(nil)
		if was != nil && !was.Until.IsZero() && d.grace.Policy == d.policy.id {
			m.env.Logger.Warn("the grace period has ended; deleting or downsampling older samples", "policy", d.policy.String())
		}
	case d.grace.Policy != next.id:
		m.withheld.Store(&Withheld{})
	case was == nil || !was.Until.Equal(end) || was.NodeDown != down || !slices.Equal(m.counted, held) && catchUp() == nil:
		behind := catchUp()
		m.counted = held
		if behind != nil {
			m.counted = nil
		}
		cs := next.exact(now)
		kept, _ := m.predictSizeLimit(ctx, next.bytes, now)
		w, err := m.countAffected(ctx, d.policy, next, now, cs.AtLeast(kept.minT))
		w.Until = end
		w.OverLimit = !cs.Covers(cs.AtLeast(kept.minT))
		w.NodeDown = down
		w.Incomplete = err != nil
		if budget.Exhausted(err) || errors.Is(err, budget.ErrPostponed) {
			m.counted = nil
		}
		m.withheld.Store(&w)
		log := m.env.Logger.With("policy", next.String(), "samples", w.Samples, "at", end.UTC())
		if err := cmp.Or(err, behind); err != nil {
			log = log.With("not_all_counted", err)
		}
		switch {
		case w.OverLimit && next.bytes != d.policy.bytes:
			log.Warn("the lower retention-bytes deletes much of the stored data and takes effect after a grace period; to keep the samples, restore the previous retention settings and reload")
		case len(d.policy.rules)+len(next.rules) > 0:
			log.Warn("the changed retention rules delete or downsample stored data and take effect after a grace period; to keep the samples, restore the previous retention and retention-rules and reload")
		default:
			log.Warn("the retention is much shorter than the age of the stored data and takes effect after a grace period; to keep the samples, set a longer retention and reload")
		}
	}
}

// countAffected counts the samples on this node that are before their cutoff, or that are downsampled
// abruptly. It skips corrupt blocks.
func (m *Manager) countAffected(ctx context.Context, from, to *Policy, now time.Time, cs shard.Cutoffs) (w Withheld, err error) {
	for i := 0; i < len(m.env.Shards.All()) && err == nil; i++ {
		err = m.readShard(ctx, i, func(ctx context.Context, r model.Reader) error {
			samples, err := m.countAbruptDownsampling(ctx, from, to, i, now, cs)
			w.Samples += samples
			w.Downsampled += samples
			for rule := 0; rule < len(cs) && err == nil; rule++ {
				_, samples, err = countBefore(ctx, r, cs, rule)
				w.Samples += samples
			}
			return err
		})
	}
	return w, err
}

// Warnings describes the settings that are missing or not in effect. Each warning says what to do.
type Warnings struct {
	Unset    []string // a setting is absent, so its recorded value stays in effect
	Blocked  []string // a setting is not in effect until an operator acts
	Deleting []string // a setting will delete samples after a grace period that Withheld does not report
}

// All returns the warnings of all kinds.
func (w Warnings) All() []string { return slices.Concat(w.Unset, w.Blocked, w.Deleting) }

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
		warnings.Blocked = append(warnings.Blocked, "The changed retention settings wait until this node's replicas are up to date, and no samples expire by age meanwhile. If this persists, run `strandline cluster status` to find shards that have no leader or lag.")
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
