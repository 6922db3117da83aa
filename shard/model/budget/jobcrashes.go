package budget

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	// crashFileBytes is the size to which the file is padded, so that an update needs no disk space.
	crashFileBytes = 4096
	// maxCrashes limits a count that is read from the file.
	maxCrashes = 1000
	// stableUptime is the uptime after which all counts are reset. A job may never run again, for example because its
	// shard has moved, and must not be reported after each later crash.
	stableUptime = 2 * maxPostponement
)

// crashEntry is an element of the JSON array in the file.
type crashEntry struct {
	Kind    string `json:"kind"`
	Shard   int    `json:"shard"`
	Crashes int    `json:"crashes"`
}

// crashFile counts the consecutive runs of each job during which the process has died. The file counts a
// run as a crash from its start until it returns.
//
// It is overwritten in place and never synced. The page cache outlives the process, and a job cannot cause a
// power failure. All methods of a nil *crashFile do nothing.
type crashFile struct {
	log    *slog.Logger
	opened time.Time
	mu     struct {
		sync.Mutex
		file           vfs.File // nil after it is closed
		size           int
		failing        bool
		crashes        map[jobKey]int // without the runs in progress
		running        map[jobKey]int
		firstCompleted map[jobKey]time.Time // see noteCompletedLocked
	}
}

// TrackCrashes records the running jobs in a file, and postpones those during which the process has died
// repeatedly. It must be called before the first job, with exclusive access to the file. Errors are only
// logged, because they must not prevent a start.
//
// stop empties the file, so that the start after a clean shutdown postpones nothing.
func (js *Jobs) TrackCrashes(fsys vfs.FS, path string) (stop func()) {
	log := js.opts.Logger
	f, err := openCrashFile(fsys, path, log)
	if err != nil {
		log.Warn("failed to open the record of running jobs; a job that crashes the server will not be postponed", "err", err)
		return func() {}
	}
	f.opened = js.opts.Clock.Now()
	postponed := postponements(f.mu.crashes, f.opened)
	for key, crashes := range f.mu.crashes {
		if p, ok := postponed[key]; ok {
			log.Error("postponed a background job because the server crashed repeatedly while it was running", key.logAttrs("crashes", crashes, "retry_in", p.until.Sub(p.since))...)
		} else {
			log.Info("background job was running when the server crashed or was killed", key.logAttrs()...)
		}
	}
	js.mu.Lock()
	js.mu.postponed = postponed
	js.mu.Unlock()
	js.crashes.Store(f)
	return sync.OnceFunc(func() {
		if err := f.close(); err != nil {
			log.Warn("failed to close the record of running jobs", "err", err)
		}
	})
}

func openCrashFile(fsys vfs.FS, path string, log *slog.Logger) (*crashFile, error) {
	f := &crashFile{log: log}
	data, err := vfs.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		f.mu.file, err = fsys.Create(path)
	} else if err == nil {
		f.mu.file, err = fsys.OpenReadWrite(path)
	}
	if err != nil {
		return nil, err
	}
	f.mu.size = max(len(data), crashFileBytes)
	f.mu.crashes = decodeCrashes(data)
	f.mu.firstCompleted = map[jobKey]time.Time{}
	f.mu.running = map[jobKey]int{}
	f.saveLocked()
	return f, nil
}

// decodeCrashes ignores a torn file, and the kinds of other versions.
func decodeCrashes(data []byte) map[jobKey]int {
	crashes := map[jobKey]int{}
	var entries []crashEntry
	if json.Unmarshal(data, &entries) != nil {
		return crashes
	}
	for _, e := range entries {
		kind := slices.IndexFunc(JobKinds(), func(k JobKind) bool { return k.String() == e.Kind })
		if kind >= 0 && e.Crashes > 0 {
			crashes[jobKey{JobKind(kind), e.Shard}] = min(e.Crashes, maxCrashes)
		}
	}
	return crashes
}

func encodeCrashes(crashes map[jobKey]int) []byte {
	entries := []crashEntry{}
	for _, key := range slices.SortedFunc(maps.Keys(crashes), jobKey.compare) {
		entries = append(entries, crashEntry{key.kind.String(), key.shard, crashes[key]})
	}
	data, _ := json.Marshal(entries) // cannot fail for strings and integers
	return data
}

// begin records the start of a run.
func (f *crashFile) begin(key jobKey) {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.running[key]++
	f.saveLocked()
}

// end records the result of a run.
func (f *crashFile) end(key jobKey, result jobResult, now time.Time) {
	if f == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.running[key]--
	if f.mu.running[key] == 0 {
		delete(f.mu.running, key)
	}
	if now.Sub(f.opened) >= stableUptime {
		clear(f.mu.crashes)
	}
	switch result {
	case jobPanicked:
		f.mu.crashes[key]++
	case jobCompleted:
		f.noteCompletedLocked(key, now)
	case jobFailed, jobCanceled: // The run may have ended before the step that crashes.
	}
	f.saveLocked()
}

// noteCompletedLocked resets the count of a job. After every start, a stateless job can complete for the same small
// inputs and then crash on a large one. It must therefore keep completing for a while.
func (f *crashFile) noteCompletedLocked(key jobKey, now time.Time) {
	if _, ok := f.mu.firstCompleted[key]; !ok {
		f.mu.firstCompleted[key] = now
	}
	if !key.kind.traits().stateless || now.Sub(f.mu.firstCompleted[key]) >= minPostponement {
		delete(f.mu.crashes, key)
	}
}

func (f *crashFile) saveLocked() {
	if f.mu.file == nil {
		return
	}
	crashes := maps.Clone(f.mu.crashes)
	for key := range f.mu.running {
		crashes[key]++
	}
	data := encodeCrashes(crashes)
	f.mu.size = max(f.mu.size, len(data))
	data = append(data, bytes.Repeat([]byte{' '}, f.mu.size-len(data))...)
	_, err := f.mu.file.WriteAt(data, 0)
	if err != nil && !f.mu.failing {
		f.log.Warn("failed to update the record of running jobs", "err", err)
	}
	f.mu.failing = err != nil
}

// close keeps the disk space of the file, because the disk may be full at the next start.
func (f *crashFile) close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.mu.crashes)
	clear(f.mu.running)
	f.saveLocked()
	err := f.mu.file.Close()
	f.mu.file = nil
	return err
}
