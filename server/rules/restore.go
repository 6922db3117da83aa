package rules

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/tsdb/chunkenc"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// advanceRestore continues to restore the alerts of a rule after an iteration. Failed evaluations do not count,
// because only active alerts can be restored, and the failure of a node often makes queries fail too.
func (g *group) advanceRestore(ctx context.Context, r *rule) {
	evaluated := r.evaluated
	r.evaluated = false
	if !evaluated || ctx.Err() != nil {
		return
	}
	if r.restoreStep == 2 {
		if r.spec.For >= g.o.ForGracePeriod && r.missing.waits() { // Its alerts may not be active yet; see continuationTime.
			return
		}
		if !g.restore(ctx, r, g.o.Clock.Now()) {
			return // the next iteration or the next owner repeats the restoration
		}
	}
	if r.restoreStep != 1 {
		r.alerts.discardInherited(r.missing)
	}
	if r.restoreStep == 1 || r.restoreStep == 2 {
		r.restoreStep++
	} else if r.restoreStep > 2 && r.alerts.settle(g.next, r.missing) && g.spec.subscription == nil {
		g.notify(r, g.next) // The next evaluation could replace a resolved alert with a pending one.
	}
}

// isRestoring reports whether a group has stopped before it had restored all of its alerts.
func (g *group) isRestoring() bool {
	return slices.ContainsFunc(g.rules, func(r *rule) bool { return r.restoreStep == 1 || r.restoreStep == 2 })
}

// restore reads the start times of the active alerts from ALERTS_FOR_STATE, as it was before
// a restart, and lets the rule write its series from now on. It returns false if it must be repeated.
func (g *group) restore(ctx context.Context, r *rule, now time.Time) bool {
	last, err := g.storedState(ctx, r, now.Add(-g.o.OutageTolerance), now)
	if ctx.Err() != nil {
		return false
	}
	if err != nil {
		g.log.Error("failed to restore the 'for' state of alerts", "alert", r.spec.Name, "err", err)
		if query.KindOf(err) == query.Unavailable {
			return false
		}
	}
	r.alerts.resume(last, resumption{mode: resumeWithGrace, now: now, grace: g.o.ForGracePeriod, takeover: g.takeoverTime()})
	r.alerts.setSilent(false)
	return true
}

// skipEmptyRestore lets a rule write its series from its first evaluation if there is no state to restore. Nothing
// else distinguishes a new rule from one that has run before.
func (g *group) skipEmptyRestore(ctx context.Context, r *rule) {
	if r.restoreStep != 1 || r.alerts.recallsFiring() {
		return
	}
	now := g.o.Clock.Now()
	if last, err := g.storedState(ctx, r, now.Add(-max(g.o.OutageTolerance, g.takeoverTime())), now); err != nil || len(last) > 0 {
		return
	}
	r.restoreStep = 3
	r.alerts.setSilent(false)
}

// takeoverTime returns the maximum age of ALERTS_FOR_STATE if another node has replaced a failed one
// promptly. That is not an outage, so pending alerts need no grace period.
func (g *group) takeoverTime() time.Duration {
	if g.o.Cluster == nil {
		return math.MinInt64
	}
	return g.maxStateAge()
}

// maxStateAge returns the maximum age of ALERTS_FOR_STATE for an active alert while the storage is available.
func (g *group) maxStateAge() time.Duration {
	return g.spec.Offset + g.waited + 3*g.spec.Interval + handoverTime
}

// continuationTime returns the maximum age of the stored state that the alerts of a rule continue. It is negative if there
// is no such age. As in Prometheus, an alert with a long "for" gets the grace period after a restart instead.
func (g *group) continuationTime(r *rule, now time.Time) time.Duration {
	if o, recent := g.o.Outages.recentAt(now); recent && r.spec.For < g.o.ForGracePeriod {
		return now.Sub(g.o.Outages.unevaluatedSince(o)) + g.maxStateAge() + maxWait
	}
	return g.takeoverTime()
}

// continueAlerts reads the start times of the alerts that another node or process has evaluated recently, so that they keep
// their state in the next evaluation. If they had to wait for restore, Alertmanager would resolve the firing ones.
func (g *group) continueAlerts(ctx context.Context, r *rule) {
	now := g.o.Clock.Now()
	maxAge := g.continuationTime(r, now)
	if maxAge < 0 {
		return
	}
	last, err := g.storedState(ctx, r, now.Add(-maxAge), now)
	if err != nil { // restore tries again
		return
	}
	// Other groups can have alerts of the same name, and even the same slots.
	others := slices.DeleteFunc(g.allGroups(), func(other GroupSpec) bool {
		return other.Key() == g.spec.Key() || !slices.ContainsFunc(other.Rules, func(s Spec) bool { return s.Name == r.spec.Name })
	})
	var inherited, own []savedAlert
	for _, saved := range last {
		ofOtherGroup := slices.ContainsFunc(others, func(other GroupSpec) bool { return other.mayHaveWritten(saved) })
		ofThisGroup := g.spec.mayHaveWritten(saved)
		if ofThisGroup || !ofOtherGroup {
			inherited = append(inherited, saved)
		}
		if ofThisGroup && !ofOtherGroup {
			own = append(own, saved)
		}
	}
	r.alerts.inherit(inherited, g.spec.Offset)
	r.adopted = g.seriesOf(r, own)
}

// seriesOf returns the series that a failed node wrote for the alerts of a rule. It omits those that another rule
// of the group may have written.
func (g *group) seriesOf(r *rule, alerts []savedAlert) (list []labels.Labels) {
	for _, saved := range alerts {
		if slices.ContainsFunc(g.rules, func(other *rule) bool { return other != r && other.spec.produces(saved.Labels) }) {
			continue
		}
		a := &Alert{Labels: saved.Labels, State: saved.impliedState(r.spec.For, g.spec.Offset)}
		list = append(list, r.alerts.stateSample(a, 0).Metric, r.alerts.forSample(a, 0).Metric)
	}
	return list
}

// mayHaveWritten reports whether a sample of ALERTS_FOR_STATE has the time of one of the group's slots, and the labels of
// one of its rules.
func (g *GroupSpec) mayHaveWritten(saved savedAlert) bool {
	t := saved.evaluatedAt.UnixMilli()
	latest := time.UnixMilli(t + 1).Add(g.Offset - time.Nanosecond) // timestamps are rounded down
	if Slot(g.File, g.Name, g.Interval, latest).Add(-g.Offset).UnixMilli() != t {
		return false
	}
	return slices.ContainsFunc(g.Rules, func(s Spec) bool { return s.produces(saved.Labels) })
}

// inherit gives alerts their saved start times, now or when they become active. offset is the query offset of the group.
func (r *Alerts) inherit(list []savedAlert, offset time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.inherited = map[string]savedAlert{}
	for _, saved := range list {
		r.mu.inherited[labelKey(saved.Labels)] = saved
	}
	r.resumeLocked(list, resumption{mode: resumeStart, offset: offset})
}

// discardInherited forgets the stored state of the alerts that have not become active, unless their input is missing.
func (r *Alerts) discardInherited(missing missingData) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.mu.inherited, func(_ string, saved savedAlert) bool { return !missing.holds(&saved.Alert) })
}

// recallsFiring reports whether an alert that an earlier run sent as firing is neither restored nor resolved yet.
func (r *Alerts) recallsFiring() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.mu.prior {
		if p.State == Firing {
			return true
		}
	}
	return false
}

// storedState calls Alerts.stored with the same priority in the budget as an evaluation of the rule.
func (g *group) storedState(ctx context.Context, r *rule, from, to time.Time) ([]savedAlert, error) {
	ctx, read := g.spec.party().Hold(ctx, g.o.Budget, "rules: "+r.spec.Name, "ALERTS_FOR_STATE")
	defer read.Close()
	return r.alerts.stored(ctx, g.o, from, to)
}

// stored returns the last sample of ALERTS_FOR_STATE in a time range for each alert, unless that is a stale marker.
func (r *Alerts) stored(ctx context.Context, o *Options, from, to time.Time) ([]savedAlert, error) {
	ms, err := r.matchers()
	if err != nil {
		return nil, err
	}
	q, err := o.Queryable.Querier(from.UnixMilli(), to.UnixMilli())
	if err != nil {
		return nil, err
	}
	defer q.Close()
	var last []savedAlert
	set := q.Select(scope.With(ctx, auth.AccessIn(ctx).Owns), false, nil, ms...) // Others can use the same name.
	var it chunkenc.Iterator
	for set.Next() {
		s := set.At()
		t, v := int64(0), staleNaN
		for it = s.Iterator(it); it.Next() == chunkenc.ValFloat; {
			t, v = it.At()
		}
		if err := it.Err(); err != nil {
			return nil, err
		}
		if !value.IsStaleNaN(v) {
			last = append(last, decodeForState(s.Labels(), t, v))
		}
	}
	return last, set.Err()
}

// Store holds the alerts for which notifications were sent.
type Store model.RecordStore

// sentPrefix starts the key of each group's record of sent alerts. Its value is part of the storage format.
const sentPrefix = "rules/told/"

var sentTable = recordtable.Raw[[]byte](sentPrefix)

func (g *GroupSpec) sentKey() string {
	return fmt.Sprintf("%s%016x", sentPrefix, g.id())
}

// remember persists the sent alerts if they have changed. It only logs an error, because the worst
// consequence is a repeated notification.
func (g *group) remember(ctx context.Context) {
	if g.o.Store == nil {
		return
	}
	list, omitted := g.sentAlerts()
	if omitted > 0 && !g.omitsAlerts {
		g.log.Warn("the group has too many alerts to persist all of their notification state", "persisted", len(list), "omitted", omitted)
	}
	g.omitsAlerts = omitted > 0
	b := fmt.Appendf(nil, "[%s]", bytes.Join(list, []byte(",")))
	if bytes.Equal(b, g.sentRecord) || len(list) == 0 && g.sentRecord == nil {
		return
	}
	c := model.Change{Key: g.spec.sentKey(), Delete: true}
	if len(list) > 0 {
		c, _ = sentTable.Put(g.spec.sentKey(), b) // The key is in the table.
	}
	if err := g.o.Store.ChangeRecords(ctx, &model.RecordChange{Changes: []model.Change{c}}); err != nil {
		if ctx.Err() == nil {
			g.log.Warn("failed to persist the state of sent alerts", "err", err)
		}
		return
	}
	g.sentRecord = b
}

// sentAlerts returns the JSON of as many sent alerts as fit in a record. The rules take turns, so that one
// with thousands of alerts does not displace those of the others.
func (g *group) sentAlerts() (list [][]byte, omitted int) {
	var queue [][]sentAlert
	for _, r := range g.rules {
		if r.alerts == nil {
			continue
		}
		var sent []sentAlert
		for _, a := range r.alerts.sent() {
			sent = append(sent, encodeSent(r.spec.Name, a))
		}
		queue = append(queue, sent)
	}
	for size := len("[]"); len(queue) > 0; queue = queue[1:] {
		if len(queue[0]) == 0 {
			continue
		}
		if b, err := json.Marshal(queue[0][0]); err != nil || size+len(b) > model.MaxRecordValue {
			omitted += len(queue[0])
		} else {
			list, size, queue = append(list, b), size+len(b)+len(","), append(queue, queue[0][1:])
		}
	}
	return list, omitted
}

// sent returns the alerts that have been sent, including those of an earlier run. Those that only keep_firing_for
// keeps firing come first, because no evaluation can restore them. Resolved ones come last.
func (r *Alerts) sent() (list []savedAlert) {
	for a := range r.saved() {
		if a.wasSent() {
			list = append(list, a)
		}
	}
	slices.SortFunc(list, func(a, b savedAlert) int {
		return cmp.Or(a.ResolvedAt.Compare(b.ResolvedAt), b.KeepFiringSince.Compare(a.KeepFiringSince), labels.Compare(a.Labels, b.Labels))
	})
	return list
}

// recall resumes the alerts that an earlier run sent within the outage tolerance, and withholds the series of the
// alerting rules until restore.
func (g *group) recall() {
	for _, r := range g.rules {
		if r.alerts == nil {
			continue
		}
		r.restoreStep = 1
		r.alerts.setSilent(true)
		earlier := slices.DeleteFunc(g.earlier(r.spec.Name), func(a savedAlert) bool { // rules can share a name and differ in severity
			return !r.spec.produces(a.Labels) && slices.ContainsFunc(g.rules, func(other *rule) bool { return other.spec.produces(a.Labels) })
		})
		r.alerts.resume(earlier, resumption{mode: resumeSent, now: g.o.Clock.Now(), maxAge: g.o.OutageTolerance})
	}
	g.unrecorded = nil
}

// produces reports whether an alert has the name of the rule, and those of its labels that are not templates.
func (s *Spec) produces(alert labels.Labels) bool {
	ok := s.Alerting && alert.Get(labels.AlertName) == s.Name
	s.Labels.Range(func(l labels.Label) { ok = ok && (strings.Contains(l.Value, "{{") || alert.Get(l.Name) == l.Value) })
	return ok
}

// earlier returns the alerts that an earlier run has sent for the rules with a name. Later elements are more recent.
func (g *group) earlier(rule string) []savedAlert {
	if g.o.Store == nil {
		return nil
	}
	var recorded []sentAlert
	for _, rec := range g.o.Store.Records(g.spec.sentKey()) {
		var all []sentAlert
		if err := json.Unmarshal(rec.Value, &all); err != nil {
			g.log.Error("failed to read the state of sent alerts", "key", rec.Key, "err", err)
			continue
		}
		g.sentRecord = rec.Value
		recorded = append(recorded, all...)
	}
	var list []savedAlert
	for _, sent := range append(recorded, g.unrecorded...) {
		if sent.Rule == rule {
			list = append(list, decodeSent(sent))
		}
	}
	return list
}
