package engine

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// storeChangeNotice is how long ObjectStatus reports a change of the store ID.
const storeChangeNotice = 24 * time.Hour

// unreachableLimit is how long requests can fail before the backup no longer counts as restorable.
const unreachableLimit = 10 * time.Minute

const logGap = "its log has a gap, so only earlier times can be restored until the current blocks are uploaded"

// ObjectStatus describes this node's use of the object store.
type ObjectStatus struct {
	Store string    // the store ID, which is the first element of all keys; "" until it is chosen
	Since time.Time // when it was chosen
	// Previous is the store ID that was abandoned for the given Reason. Both are set for 24 hours.
	Previous, Reason string

	Backup bool // whether continuous backup is enabled; the next four fields require it
	// Restorable reports whether there is a backup of every shard, and Problem is empty.
	Restorable bool
	// Problem describes why the contents of the object store cannot be restored, as found at ProblemSince.
	Problem      string
	ProblemSince time.Time
	// RecoveryPointAge is the age of the oldest change on this node that a restore would lose, or 0 if there
	// is none. If the backup is not Restorable, it is the time since a gap in the log, or else since the backup began.
	RecoveryPointAge time.Duration

	Err          error // of the last attempt to upload or audit; nil if it succeeded
	FailingSince time.Time
	Gaps         int64 // times since the start that this node skipped log entries that the WAL no longer had

	GCFailing bool  // whether this node collects garbage, and its last run failed
	GCErr     error // of that run
	GCFailed  time.Time
	// DeletionWarning is the HeldGarbage.Warning of the last run on any node.
	DeletionWarning string
}

// ObjectStatus returns nil if no object store is configured. It makes no request.
func (db *DB) ObjectStatus() *ObjectStatus {
	if db.owner == nil {
		return nil
	}
	b, s := &db.objects, db.owner.current()
	st := &ObjectStatus{Store: s.Store, Since: db.owner.started, Backup: b.log != nil, DeletionWarning: db.garbageStatus().Held.Warning}
	if f := db.gc.failure.Load(); f != nil {
		st.GCFailing, st.GCErr, st.GCFailed = true, f.err, f.since
	}
	if s.Store != "" {
		st.Since = time.UnixMilli(s.Since)
	}
	if db.opts.Clock.Now().Sub(st.Since) < storeChangeNotice {
		st.Previous, st.Reason = s.Previous, s.Reason
	}
	for _, r := range []*retryState{&b.auditing, &b.uploading, &b.shipping} {
		if f := r.failure.Load(); f != nil {
			st.Err, st.FailingSince = f.err, f.since
		}
	}
	if b.log == nil {
		return st
	}
	now := b.log.now()
	point := now
	st.Restorable, st.Gaps = true, b.log.gaps.Load()
	l, gap := db.layout(), int64(-1)
	for i := metaStream; i < max(l.Shards, s.shards()); i++ { // A restore needs all shards, not only this node's.
		switch p := s.stream(s.covering(l, i)); {
		// A restore needs a shard's first state, and a log segment that was written after it.
		case i == metaStream && p.Shipped == 0, i != metaStream && (p.State == nil || p.Chains == 0 && p.Broken == 0):
			st.Restorable, point = false, min(point, st.Since.UnixMilli())
		case i != metaStream && !p.complete():
			gap = max(p.Broken, s.Since)
			point = min(point, gap)
		case i < l.Shards && b.log.holds(i):
			point = min(point, b.log.stream(i).oldestPending(p, now))
		}
	}
	if st.Problem, st.ProblemSince = db.backupProblem(s); st.Problem != "" {
		st.Restorable, point = false, min(point, st.Since.UnixMilli())
	} else if gap >= 0 {
		st.Restorable, st.Problem, st.ProblemSince = false, logGap, time.UnixMilli(gap)
	}
	st.RecoveryPointAge = time.Duration(now-point) * time.Millisecond
	return st
}

// backupProblem describes why the backup cannot be restored, or returns "". A restore needs all shards, so
// every node reports the findings of all nodes.
func (db *DB) backupProblem(s *objectState) (problem string, since time.Time) {
	for i := metaStream; i < s.shards(); i++ {
		if f := db.auditFinding(s.Store, i); f.Problem != "" {
			return f.Problem, time.UnixMilli(f.Since)
		}
	}
	for _, r := range []*retryState{&db.objects.shipping, &db.objects.auditing} {
		if f := r.failure.Load(); f != nil && db.opts.Clock.Now().Sub(f.since) >= unreachableLimit {
			return "its objects cannot be verified, because requests keep failing", f.since
		}
	}
	return "", time.Time{}
}

// objectMetric is a metric that is exported only with an object store, and with continuous backup if backup is set.
type objectMetric struct {
	desc   *prometheus.Desc
	kind   prometheus.ValueType
	backup bool
	of     func(*ObjectStatus) float64
}

func objectMetrics() []objectMetric {
	c, g := prometheus.CounterValue, prometheus.GaugeValue
	desc := func(name, help string) *prometheus.Desc { return prometheus.NewDesc(name, help, nil, nil) }
	flag := func(set bool) float64 {
		if set {
			return 1
		}
		return 0
	}
	return []objectMetric{
		{desc("strandline_backup_recovery_point_age_seconds", "Age of the oldest change on this node that a restore from the object store would lose, in seconds. While the backup is not restorable, the time since it began or since the gap in its log."),
			g, true, func(s *ObjectStatus) float64 { return s.RecoveryPointAge.Seconds() }},
		{desc("strandline_backup_restorable", "Whether the object store has a backup of every shard, its log has no open gap, and the last audit found no missing, corrupt or archived object (1), or not (0)."),
			g, true, func(s *ObjectStatus) float64 { return flag(s.Restorable) }},
		{desc("strandline_backup_gaps_total", "Total number of times that WAL entries were truncated before they could be uploaded to the object store."),
			c, true, func(s *ObjectStatus) float64 { return float64(s.Gaps) }},
		{desc("strandline_object_store_failing", "Whether the last backup upload, audit or access check of the object store failed (1) or not (0)."),
			g, false, func(s *ObjectStatus) float64 { return flag(s.Err != nil) }},
		{desc("strandline_object_store_gc_failing", "Whether this node's last garbage collection in the object store failed (1) or not (0)."),
			g, false, func(s *ObjectStatus) float64 { return flag(s.GCFailing) }},
		{desc("strandline_object_store_gc_unusual_deletion", "Whether held objects will be deleted because the tier has shrunk by more than 10% or backup.keep was shortened (1), or not (0)."),
			g, false, func(s *ObjectStatus) float64 { return flag(s.DeletionWarning != "") }},
		{desc("strandline_object_store_id_changed", "Whether the store ID was replaced in the last 24 hours (1), for example because a copy of the data directory used it, or not (0)."),
			g, false, func(s *ObjectStatus) float64 { return flag(s.Previous != "") }},
	}
}

func (c *collector) collectObjectStatus(ch chan<- prometheus.Metric) {
	st := c.db.ObjectStatus()
	for _, m := range objectMetrics() {
		if st != nil && (st.Backup || !m.backup) {
			ch <- prometheus.MustNewConstMetric(m.desc, m.kind, m.of(st))
		}
	}
}
