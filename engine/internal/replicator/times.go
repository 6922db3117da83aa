package replicator

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

// The WAL has no times. A file preserves those of the unshipped entries across a restart, so that a restore
// can select a time shortly before a crash, or during a bucket outage that a restart interrupted.
const (
	timesName    = "BACKUP-TIMES"
	timesVersion = 1
	// maxSavedMarks limits the marks in the file. Their resolution is a second until they exceed it.
	maxSavedMarks = 1 << 14
)

type savedTimes struct {
	Version int          `json:"version"`
	Shards  [][][3]int64 `json:"shards"` // index, latest and optionally earliest time
	// Deletion is the last unshipped deletion of a record. Without it, a record that was created and deleted
	// between two uploads would leave no trace, and a restore to the time in between would silently lack it.
	Deletion *savedDeletion `json:"deletion,omitempty"`
}

type savedDeletion struct {
	Key  string `json:"key"`
	Rev  uint64 `json:"rev"`
	Time int64  `json:"time"`
}

func encodeTimes(shards []applyMarks, deletion *savedDeletion) ([]byte, error) {
	saved := savedTimes{Version: timesVersion, Shards: make([][][3]int64, len(shards)), Deletion: deletion}
	for i, marks := range shards {
		marks, _ = marks.merge(1000, max(16, maxSavedMarks/len(shards)))
		for _, m := range marks {
			saved.Shards[i] = append(saved.Shards[i], [3]int64{int64(m.index), m.latest, m.earliest})
		}
	}
	b, err := json.Marshal(&saved)
	return vfs.AddChecksum(b), err
}

// decodeTimes accepts fewer shards than there are, because a split may have followed the last save.
func decodeTimes(b []byte, shards int) ([]applyMarks, *savedDeletion, error) {
	var saved savedTimes
	if err := errors.Join(vfs.VerifyChecksum(b), json.Unmarshal(b, &saved)); err != nil {
		return nil, nil, err
	}
	if saved.Version != timesVersion || len(saved.Shards) > shards {
		return nil, nil, errors.New("unsupported version or wrong number of shards")
	}
	all := make([]applyMarks, len(saved.Shards))
	for i, marks := range saved.Shards {
		for k, m := range marks {
			if m[0] <= 0 || m[2] < 0 || m[2] > m[1] || m[1] > 1<<60 || k > 0 && m[0] <= marks[k-1][0] {
				return nil, nil, errors.New("invalid index or time")
			}
			all[i] = append(all[i], applyMark{uint64(m[0]), interval{m[2], m[1]}})
		}
	}
	return all, saved.Deletion, nil
}

// loadTimes notes the saved times of the entries that the WAL has, and the unshipped changes of records.
func (l *Shipper) loadTimes() {
	var deletion *savedDeletion
	var shards []applyMarks
	b, err := vfs.ReadFile(l.env.FS, path.Join(l.env.Dir, timesName))
	if err == nil {
		shards, deletion, err = decodeTimes(b, len(l.env.Shards.All()))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.env.Logger.Info("ignoring the saved times of log entries; a restore to a time shortly before this start can include later writes", "file", timesName, "err", err)
	}
	l.noteUnshippedRecords(deletion)
	for i, marks := range shards {
		for _, m := range marks {
			if m.index <= l.env.WAL.Last(wal.StreamID(i)) {
				l.stream(i).note(m.index, 0, m.interval)
			}
		}
	}
}

// SaveTimes replaces the file if it has changed. The file is optional, so it is not synced, and a failure
// is ignored until the next call. Calls must not be concurrent.
func (l *Shipper) SaveTimes() {
	shards := make([]applyMarks, len(l.env.Shards.All()))
	for i := range shards {
		shards[i] = l.stream(i).marks()
	}
	var deletion *savedDeletion
	l.mu.Lock()
	for _, c := range l.mu.changes {
		if c.record.Value == nil {
			deletion = &savedDeletion{c.record.Key, c.rev, c.at.latest}
		}
	}
	l.mu.Unlock()
	b, err := encodeTimes(shards, deletion)
	if err != nil || bytes.Equal(b, l.savedTimes) || l.env.ReadOnly() {
		return
	}
	fsys, name := l.env.FS, path.Join(l.env.Dir, timesName)
	f, err := fsys.Create(name + vfs.TempSuffix)
	if err != nil {
		return
	}
	if _, err = f.WriteAt(b, 0); errors.Join(err, f.Close()) == nil && fsys.Rename(name+vfs.TempSuffix, name) == nil {
		l.savedTimes = b
	}
}

// A replica can apply an entry long after it was acknowledged, so it knows the entry's time only as an interval.
// The backup stores the start of the interval. See Times in ../bucket/FORMAT.md.

// maxClockOffset, in milliseconds, is how far a node's clock can differ from the cluster's without a correction.
const maxClockOffset = 500

// now returns the time of the backup in Unix milliseconds. In a cluster, that is the median of the nodes' clocks.
func (l *Shipper) now() int64 {
	return max(0, bucket.Millis(l.env.Clock.Now())+l.clockOffset.Load())
}

// syncClock measures the difference between this node's clock and the cluster's.
func (l *Shipper) syncClock(ctx context.Context) {
	before := l.env.Clock.Now()
	measured := l.env.Time(ctx, before).Sub(before.Round(0)).Milliseconds()
	took := l.env.Clock.Now().Sub(before).Milliseconds() // The other nodes have read their clocks within it.
	plausible := func(offset int64) bool {
		return measured-took-maxClockOffset <= offset && offset <= measured+maxClockOffset
	}
	if ctx.Err() != nil || plausible(l.clockOffset.Load()) {
		return
	}
	if plausible(0) {
		measured = 0
	}
	l.clockOffset.Store(measured)
	l.clockCorrected.Store(l.now())
}

// interval returns the interval of a stream's next change, if that is applied at the time now.
func (l *Shipper) interval(stream int, now int64) interval {
	var staleness time.Duration
	if l.env.Replicated {
		// Replicas already apply entries while the engine opens, when it has no Committer to ask.
		if !l.started.Load() {
			return interval{latest: now}
		}
		staleness = l.env.Staleness(stream)
	}
	return interval{max(0, now-staleness.Milliseconds()), now}
}

// interval bounds the time of a change, in Unix milliseconds. The change was not acknowledged before earliest,
// which is 0 if that is unknown, and not requested after latest.
type interval struct{ earliest, latest int64 }

// stamper assigns times to consecutive changes of one stream.
type stamper struct {
	last         int64 // none of the remaining changes was acknowledged before it
	clockChanged bool  // whether the clock was set back between two changes
}

// stamp returns the earliest time at which the next change can have been acknowledged.
func (s *stamper) stamp(at interval) int64 {
	switch {
	case at.latest >= s.last-bucket.ClockTolerance:
		s.last = max(s.last, at.earliest)
	case at.earliest == 0:
		s.last, s.clockChanged = at.latest, true
	default:
		s.last, s.clockChanged = at.earliest, true
	}
	return s.last
}

// requestedBy returns a time by which a change had been requested, even if the clock has been corrected since.
func (l *Shipper) requestedBy(at interval) int64 { return max(at.latest, l.clockCorrected.Load()) }
