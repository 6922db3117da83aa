package rules

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/server/rules/internal/checkpoint"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// This file saves the checkpoint of a group, and restores its alerts from one.

// Store holds the checkpoints of the alerts.
type Store model.RecordStore

func (g *GroupSpec) checkpointKey() string {
	return fmt.Sprintf("%s%016x", checkpoint.RecordPrefix, g.id())
}

// newCheckpointWriter returns the writer for a group's record. It discards the checkpoints if there is no store.
func newCheckpointWriter(s *GroupSpec, store Store) checkpoint.Writer {
	if store == nil {
		return checkpoint.Writer{}
	}
	return checkpoint.Writer{Store: checkpoint.Record{Records: store, Key: s.checkpointKey()}, Refresh: checkpoint.RefreshInterval(s.Interval)}
}

// ruleIDs returns the checkpoint.Rule.ID of each rule. As in a reload, rules with the same name and labels differ by their order.
func ruleIDs(rules []Spec) []string {
	ids := make([]string, len(rules))
	earlier := map[string]uint64{}
	for i := range rules {
		identity := rules[i].identity()
		ids[i] = fmt.Sprintf("%08x", uint32(xxhash.Sum64String(identity)+earlier[identity]))
		earlier[identity]++
	}
	return ids
}

// saveCheckpoint stores the alerts if they have changed. It only logs an error, because the next iteration tries again.
func (g *group) saveCheckpoint(ctx context.Context) {
	if g.checkpoints.Store == nil {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	written, omitted, err := g.checkpoints.Write(ctx, g.checkpoint(), g.o.Clock.Now())
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		g.log.Warn("failed to persist the state of alerts", "err", err)
	}
	if !written {
		return
	}

	if omitted > 0 && !g.omitsAlerts {
		g.log.Warn("the group has too many alerts to persist all of their notification state", "omitted", omitted)
	}
	g.omitsAlerts = omitted > 0
}

// checkpoint returns the current state of the alerts.
func (g *group) checkpoint() *checkpoint.Checkpoint {
	c := &checkpoint.Checkpoint{Complete: true}
	for _, r := range g.rules {
		if r.alerts == nil {
			continue
		}

		all := r.alerts.entries()
		known := len(all)
		all = slices.DeleteFunc(all, func(e alertstate.Entry) bool { return e.State == Unknown })
		c.Complete = c.Complete && len(all) == known && !r.lacksStartTimes
		c.Rules = append(c.Rules, checkpoint.Rule{Name: r.spec.Name, ID: r.id, Alerts: all})
	}
	return c
}

// loadCheckpoint returns the stored checkpoint, or an empty one if it cannot be read.
func (g *group) loadCheckpoint() checkpoint.Checkpoint {
	c, err := g.checkpoints.Load()
	if err != nil {
		g.log.Error("failed to read the state of alerts, so they start again", "err", err)
	}
	return c
}

// restore continues the alerts of a checkpoint. Their series count as the last results, so that they get stale markers.
func (g *group) restore(c checkpoint.Checkpoint) {
	circumstances := g.circumstances(checkpoint.RefreshInterval(g.spec.Interval))
	for _, saved := range c.Rules {
		for _, e := range saved.Alerts {
			r := g.ruleOf(&saved, e.Labels)
			if r == nil {
				continue
			}
			if resumed, ok := checkpoint.Resume(e, r.spec.timing(), circumstances); ok {
				r.alerts.put(g.local.resume(resumed))
			}
		}
	}

	for _, r := range g.rules {
		if r.alerts == nil {
			continue
		}
		mayBeNew := len(r.alerts.entries()) == 0 // It can have moved here from another group.
		r.lacksStartTimes = g.local == nil && (!c.Complete || mayBeNew)

		var series []labels.Labels
		for _, s := range r.alerts.samples(0) {
			series = append(series, s.Metric)
		}
		r.wrote.Add(series)
	}
}

// circumstances returns the argument for checkpoint.Resume, for a state that is written at an interval.
func (g *group) circumstances(writeInterval time.Duration) checkpoint.Circumstances {
	now := g.o.Clock.Now()
	if g.local != nil {
		return checkpoint.Circumstances{Now: now, Tolerance: g.local.validity, ExpectedAge: g.local.validity}
	}

	age := writeInterval + 2*g.spec.Interval + g.spec.Offset + maxWait
	if recent, ok := g.o.Outages.recent(now); ok {
		age += now.Sub(g.o.Outages.log().UnevaluatedSince(recent))
	}
	return checkpoint.Circumstances{Now: now, Tolerance: g.o.OutageTolerance, ExpectedAge: age}
}

// ruleOf returns the rule that continues a saved alert, or nil. If the rule has been edited, or the checkpoint has no IDs, that
// is one with the same name, and preferably with the same labels.
func (g *group) ruleOf(saved *checkpoint.Rule, alert labels.Labels) (found *rule) {
	for _, r := range g.rules {
		switch {
		case r.alerts == nil || r.spec.Name != saved.Name:
		case r.id == saved.ID:
			return r
		case found == nil || r.spec.produces(alert) && !found.spec.produces(alert):
			found = r
		}
	}
	return found
}

// produces reports whether an alert has those labels of the rule that are not templates.
func (s *Spec) produces(alert labels.Labels) bool {
	ok := true
	s.Labels.Range(func(l labels.Label) { ok = ok && (strings.Contains(l.Value, "{{") || alert.Get(l.Name) == l.Value) })
	return ok
}

// readStartTimes completes the restored alerts of a rule from ALERTS_FOR_STATE. It must be repeated while the storage is unavailable.
func (g *group) readStartTimes(ctx context.Context, r *rule) {
	found, err := g.selectForState(ctx, r)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		g.log.Error("failed to restore the 'for' state of alerts", "alert", r.spec.Name, "err", err)
		r.lacksStartTimes = query.KindOf(err) == query.Unavailable
		return
	}

	r.lacksStartTimes = false
	circumstances := g.circumstances(g.spec.Interval)
	r.alerts.mu.Lock()
	defer r.alerts.mu.Unlock()
	for _, e := range found {
		e, ok := checkpoint.Resume(e, r.spec.timing(), circumstances)
		if !ok {
			continue
		}
		key := labelKey(e.Labels)
		if known := r.alerts.mu.entries[key]; known != nil {
			e = checkpoint.Merge(*known, e)
		}
		r.alerts.mu.entries[key] = &e
	}
}

// selectForState returns the alerts with the name of a rule whose series ALERTS_FOR_STATE has not ended.
func (g *group) selectForState(ctx context.Context, r *rule) (found []alertstate.Entry, _ error) {
	matchers, err := r.alerts.matchers()
	if err != nil {
		return nil, err
	}

	now := g.o.Clock.Now()
	ctx = scope.With(ctx, auth.AccessIn(ctx).Owns) // Other teams can use the same name.
	err = g.o.selector(g.spec.party(), r.spec.Name)(ctx, matchers, now.Add(-g.o.OutageTolerance), now, func(s storage.Series) error {
		e, ok, err := checkpoint.ReadForState(s, g.spec.Offset)
		if ok {
			found = append(found, e)
		}
		return err
	})
	return found, err
}
