package engine

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"path"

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
	return vfs.Seal(b), err
}

// decodeTimes accepts fewer shards than there are, because a split may have followed the last save.
func decodeTimes(b []byte, shards int) ([]applyMarks, *savedDeletion, error) {
	var saved savedTimes
	if err := errors.Join(vfs.CheckSeal(b), json.Unmarshal(b, &saved)); err != nil {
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
func (l *logShipper) loadTimes() {
	var deletion *savedDeletion
	var shards []applyMarks
	b, err := vfs.ReadFile(l.db.opts.FS, path.Join(l.db.dir, timesName))
	if err == nil {
		shards, deletion, err = decodeTimes(b, len(l.db.shards()))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.db.opts.Logger.Info("ignoring the saved times of log entries; a restore to a time shortly before this start can include later writes", "file", timesName, "err", err)
	}
	l.noteUnshippedRecords(deletion)
	for i, marks := range shards {
		for _, m := range marks {
			if m.index <= l.db.log.Last(wal.StreamID(i)) {
				l.stream(i).note(m.index, 0, m.interval)
			}
		}
	}
}

// saveTimes replaces the file if it has changed. The file is optional, so it is not synced, and a failure
// is ignored until the next call. Calls must not be concurrent.
func (l *logShipper) saveTimes() {
	shards := make([]applyMarks, len(l.db.shards()))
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
	if err != nil || bytes.Equal(b, l.savedTimes) || l.db.readOnly.Load() {
		return
	}
	fsys, name := l.db.opts.FS, path.Join(l.db.dir, timesName)
	f, err := fsys.Create(name + vfs.TempSuffix)
	if err != nil {
		return
	}
	if _, err = f.WriteAt(b, 0); errors.Join(err, f.Close()) == nil && fsys.Rename(name+vfs.TempSuffix, name) == nil {
		l.savedTimes = b
	}
}
