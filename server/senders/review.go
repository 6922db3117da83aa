package senders

import (
	"iter"
	"maps"
	"slices"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// This file decides how the records change. It performs no I/O.

const (
	// maxSilence is the time without samples after which a sender is reported. The alert fires up to 30 seconds later.
	maxSilence = 4 * time.Minute
	// minLifetime is how long a sender must have reported a target before it gets a record.
	minLifetime = 75 * time.Second
	// minWatchTime is how long a sender has to reconnect after an outage, a restart or a promotion.
	minWatchTime = 90 * time.Second
	// quietTime is how long the witnesses must lack samples before they, or their sender, count as replaced.
	quietTime = time.Minute
	// deliveryTime covers the scrape timeout and the batching of a sender.
	deliveryTime = 30 * time.Second
	// maxOverlap is how long before a sender stops its successor can start.
	maxOverlap = 90 * time.Second

	// assumedInterval applies to targets that are not stored yet.
	assumedInterval = time.Minute
	maxWitnesses    = 8
)

// Targets has the recent samples of the series up of all teams.
type Targets interface {
	Lookup(id uint64) (rules.Target, bool)
	All() iter.Seq[rules.Target]
}

// progress tracks the stored samples of the witnesses of a record. Their arrival counts, and not their timestamps, so a
// sender that is late or catching up is not silent.
type progress struct{ newest, advancedAt time.Time }

// edit writes a record, or deletes it if next is nil.
type edit struct {
	key  string
	rev  uint64
	next *record
}

// review has the facts at one time.
type review struct {
	now time.Time
	// watchedSince is since when this node could have noticed any sample.
	watchedSince time.Time
	rows         []row
	targets      Targets
	activities   []*activity
	progress     map[string]progress // by key; the review replaces it

	// edits sets these.
	activityByKey map[string]*activity
	writers       map[string]*activity // by the key of the record that they keep alive
	rowByKey      map[string]*row
	byWitness     map[uint64][]*row
	stopped       []rules.Target // the targets that have missed two samples; nil until they are needed
	omitted       int            // the senders that get no record because of the limit
}

// edits returns the changes of the records, with at most one for each key.
func (v *review) edits() (list []edit) {
	v.index()
	renamed := v.renamedRecords()

	previous := v.progress
	v.progress = make(map[string]progress, len(v.rows))
	for i := range v.rows {
		r := &v.rows[i]
		w := v.witnessesOf(&r.Value)
		v.progress[r.Key] = advance(previous, r.Key, w.newest, v.now)

		if renamed[r.Key] {
			list = append(list, edit{key: r.Key, rev: r.Rev})
		} else if next, changed := v.next(r, w); changed {
			list = append(list, edit{key: r.Key, rev: r.Rev, next: next})
		}
	}
	return append(list, v.newRecords()...)
}

func (v *review) index() {
	v.activityByKey = map[string]*activity{}
	for _, a := range v.activities {
		v.activityByKey[keyOf(a.client, a.labels)] = a
	}

	v.rowByKey = map[string]*row{}
	v.byWitness = map[uint64][]*row{}
	for i := range v.rows {
		r := &v.rows[i]
		v.rowByKey[r.Key] = r
		for _, id := range r.Value.Witnesses {
			v.byWitness[id] = append(v.byWitness[id], r)
		}
	}

	// A sender keeps its record if its credential or its scope changes.
	v.writers = maps.Clone(v.activityByKey)
	for _, a := range v.activities {
		for _, r := range v.witnessedRecords(a) {
			known := v.writers[r.Key]
			if labels.Equal(a.labels, r.Value.Labels) && (known == nil || a.last.After(known.last)) {
				v.writers[r.Key] = a
			}
		}
	}
}

// advance returns the progress of a record whose witnesses have samples up to a time.
func advance(previous map[string]progress, key string, newest, now time.Time) progress {
	p, known := previous[key]
	switch {
	case !known:
		return progress{newest: newest, advancedAt: newest}
	case newest.After(p.newest):
		return progress{newest: newest, advancedAt: now}
	}
	return p
}

// next returns the record that replaces a row, or nil if it must be deleted.
func (v *review) next(r *row, w witnesses) (_ *record, changed bool) {
	next := r.Value
	heardAt := later(v.progress[r.Key].advancedAt, next.RenewedAt)
	if w.haveEnded { // If the sender has other targets, it gets a new record.
		return nil, true
	}

	// The sender has other targets now, or its samples are too old to be read.
	if a := v.writers[r.Key]; a != nil && a.last.Sub(heardAt) > quietTime {
		v.renew(&next, a)
		return &next, true
	}

	if next.Silence != nil {
		// An import of old samples is no return.
		hasReturned := w.newest.After(next.Silence.Since) && v.now.Sub(w.newest) < quietTime
		if hasReturned {
			next.Silence = nil
			return &next, true
		}
		return nil, !next.isReported(v.now)
	}

	quiet := v.now.Sub(heardAt)
	twoScrapes := 2*w.shortest + deliveryTime
	if quiet < max(quietTime, twoScrapes) {
		return nil, false
	}
	if v.hasSuccessor(&next, w, heardAt) {
		return nil, true
	}
	if quiet < max(maxSilence, twoScrapes) || v.now.Sub(v.watchedSince) < max(minWatchTime, twoScrapes) {
		return nil, false
	}

	next.Silence = &silence{Since: w.newest, ReportedAt: v.now, Targets: max(len(v.lastTargets(&next, w)), len(next.Witnesses))}
	if w.newest.IsZero() { // It has stopped during a long outage.
		next.Silence.Since = later(heardAt, v.watchedSince)
	}
	return &next, true
}

// witnesses summarizes the stored samples of the witnesses of a record.
type witnesses struct {
	newest            time.Time // zero if there are none
	shortest, longest time.Duration
	// haveEnded means that stale markers have ended them, apart from those that have disappeared earlier.
	haveEnded bool
}

func (v *review) witnessesOf(r *record) witnesses {
	var found []rules.Target
	for _, id := range r.Witnesses {
		if t, ok := v.targets.Lookup(id); ok {
			found = append(found, t)
		}
	}
	if len(found) == 0 {
		return witnesses{shortest: r.Interval, longest: r.Interval}
	}

	w := witnesses{shortest: found[0].Interval}
	for _, t := range found {
		w.newest = later(w.newest, t.Last)
		w.shortest = min(w.shortest, t.Interval)
		w.longest = max(w.longest, t.Interval)
	}
	w.haveEnded = !slices.ContainsFunc(found, w.isAmongLast)
	return w
}

// isAmongLast reports whether a target has stopped together with the last witness, without a stale marker.
func (w witnesses) isAmongLast(t rules.Target) bool {
	return !t.Ended && t.Last.Sub(w.newest).Abs() <= 2*w.longest
}

// lastTargets returns the targets that a sender had when it stopped.
func (v *review) lastTargets(r *record, w witnesses) (list []rules.Target) {
	if v.stopped == nil {
		v.stopped = []rules.Target{}
		for t := range v.targets.All() {
			if v.now.Sub(t.Last) > 2*t.Interval {
				v.stopped = append(v.stopped, t)
			}
		}
	}

	within, err := scope.FromString(r.Scope)
	if err != nil {
		return nil
	}
	for _, t := range v.stopped {
		if w.isAmongLast(t) && isSubset(r.Labels, t.Labels) && within.Matches(t.Labels) {
			list = append(list, t)
		}
	}
	return list
}

// hasSuccessor reports whether a similar sender of the same client has started when one has stopped, as after a change of
// its external labels, or the replacement of its pod or host.
func (v *review) hasSuccessor(r *record, w witnesses, stoppedAt time.Time) bool {
	// Senders that have started together do not replace each other.
	earliest := stoppedAt.Add(-min(maxOverlap, stoppedAt.Sub(r.Since)/2))

	for key, a := range v.activityByKey {
		if a.client != r.client || a.since.Before(earliest) || a.isPod() || labels.Equal(a.labels, r.Labels) {
			continue
		}
		// A sender can be new only to this node.
		if known := v.rowByKey[key]; known != nil && known.Value.Since.Before(earliest) {
			continue
		}
		if a.resembles(v.lastTargets(r, w)) {
			return true
		}
	}
	return false
}

// resembles reports whether a sender has most of the jobs of some targets, and a comparable size. In a cluster, this node
// may receive only a part of its targets.
func (a *activity) resembles(targets []rules.Target) bool {
	const minShare = 4 // inverse

	missing := map[string]bool{}
	for _, t := range targets {
		missing[t.Labels.Get(commonmodel.JobLabel)] = true
	}
	jobs := len(missing)
	for _, t := range a.targets {
		delete(missing, t.job)
	}
	return 2*len(missing) < jobs && minShare*len(a.targets) >= len(targets)
}

// renew records that a sender is writing. It keeps the witnesses unless the sender has current targets.
func (v *review) renew(r *record, a *activity) {
	r.RenewedAt = a.last
	r.Silence = nil

	var ids []uint64
	var intervals []time.Duration
	for _, active := range a.targets {
		t, isStored := v.targets.Lookup(active.id)
		if t.Ended || t.Silent {
			continue
		}
		if !isStored {
			t.Interval = assumedInterval
		}

		ids = append(ids, active.id)
		intervals = append(intervals, t.Interval)
		if len(ids) == maxWitnesses {
			break
		}
	}

	if len(ids) > 0 {
		r.Witnesses = ids
		r.Interval = slices.Min(intervals)
	}
}

// witnessedRecords returns the records of the same team that have one of the targets of a sender as a witness.
func (v *review) witnessedRecords(a *activity) (list []*row) {
	for _, t := range a.targets {
		for _, r := range v.byWitness[t.id] {
			if r.Value.Team == a.client.Team {
				list = append(list, r)
			}
		}
	}
	return list
}

// isRecordable reports whether a sender may get a record. It must have reported a target for a while, which an import does
// not. It must also be writing, so that a dismissed sender does not get another record.
func (v *review) isRecordable(a *activity) bool {
	return !a.isPod() && slices.ContainsFunc(a.targets, func(t activeTarget) bool {
		stored, _ := v.targets.Lookup(t.id) // Other nodes can have received the later samples.
		last := later(t.last, stored.Last)
		return !t.firstCurrent.IsZero() && last.Sub(t.firstCurrent) >= minLifetime && v.now.Sub(last) < deliveryTime
	})
}

// renamedRecords returns the keys of the records with a label that has turned out not to be on all targets of their sender.
func (v *review) renamedRecords() map[string]bool {
	keys := map[string]bool{}
	for _, a := range v.activities {
		if !v.isRecordable(a) {
			continue
		}
		for _, r := range v.witnessedRecords(a) {
			if a.labels.Len() < r.Value.Labels.Len() && isSubset(a.labels, r.Value.Labels) {
				keys[r.Key] = true
			}
		}
	}
	return keys
}

// newRecords returns the records for the senders that have none.
func (v *review) newRecords() (list []edit) {
	records := newQuota(maxSenders)
	for i := range v.rows {
		records.add(v.rows[i].Value.owner())
	}

	for _, a := range v.activities {
		key := keyOf(a.client, a.labels)
		if v.rowByKey[key] != nil || !v.isRecordable(a) {
			continue
		}

		// The sender has a record under another credential, or another node has learned its labels first.
		isSameSender := func(r *row) bool { return isSubset(r.Value.Labels, a.labels) }
		r := record{client: a.client, Labels: a.labels, Since: a.since}
		v.renew(&r, a)
		if len(r.Witnesses) == 0 || slices.ContainsFunc(v.witnessedRecords(a), isSameSender) {
			continue
		}
		if !records.acquire(a.client.owner()) {
			v.omitted++
			continue
		}

		list = append(list, edit{key: key, next: &r})
		for _, id := range r.Witnesses {
			v.byWitness[id] = append(v.byWitness[id], &row{Key: key, Value: r})
		}
	}
	return list
}
