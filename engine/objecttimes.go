package engine

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"path"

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
	Shards  [][][2]int64 `json:"shards"` // index, time
}

func encodeTimes(shards []applyMarks) ([]byte, error) {
	saved := savedTimes{Version: timesVersion, Shards: make([][][2]int64, len(shards))}
	for i, marks := range shards {
		marks, _ = marks.merge(1000, max(16, maxSavedMarks/len(shards)))
		for _, m := range marks {
			saved.Shards[i] = append(saved.Shards[i], [2]int64{int64(m.index), m.time})
		}
	}
	b, err := json.Marshal(&saved)
	return vfs.Seal(b), err
}

// decodeTimes accepts fewer shards than there are, because a split may have followed the last save.
func decodeTimes(b []byte, shards int) ([]applyMarks, error) {
	var saved savedTimes
	if err := errors.Join(vfs.CheckSeal(b), json.Unmarshal(b, &saved)); err != nil {
		return nil, err
	}
	if saved.Version != timesVersion || len(saved.Shards) > shards {
		return nil, errors.New("unsupported version or wrong number of shards")
	}
	all := make([]applyMarks, len(saved.Shards))
	for i, pairs := range saved.Shards {
		for k, pair := range pairs {
			if pair[0] <= 0 || pair[1] < 0 || pair[1] > 1<<60 || k > 0 && pair[0] <= pairs[k-1][0] {
				return nil, errors.New("invalid index or time")
			}
			all[i] = append(all[i], applyMark{uint64(pair[0]), pair[1]})
		}
	}
	return all, nil
}

// loadTimes notes the saved times of the entries that the WAL has.
func (l *logShipper) loadTimes() {
	var shards []applyMarks
	b, err := vfs.ReadFile(l.db.opts.FS, path.Join(l.db.dir, timesName))
	if err == nil {
		shards, err = decodeTimes(b, len(l.db.shards()))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.db.opts.Logger.Info("ignoring the saved times of log entries; the backup uses the time of this start instead", "file", timesName, "err", err)
	}
	for i, marks := range shards {
		for _, m := range marks {
			if m.index <= l.stream(i).recovered {
				l.stream(i).note(m.index, 0, m.time)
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
	b, err := encodeTimes(shards)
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
