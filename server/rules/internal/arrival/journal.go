package arrival

import (
	"encoding/json"
	"os"
	"path/filepath"
	"sync"

	"github.com/strandline-db/strandline/wal/vfs"
)

// journalFile is described in server/rules/FORMAT.md.
const journalFile = "late-samples.json"

// journalPeriod is the resolution of the journal. It is also the time in which the owner of a group records an arrival.
const journalPeriod = 60 * second

// span is the time from the first slot that late samples can change until their arrival. The zero value is empty.
type span struct {
	From  int64 `json:"from"`
	Until int64 `json:"until"`
}

func (s span) union(other span) span {
	if s == (span{}) {
		return other
	}
	return span{From: min(s.From, other.From), Until: max(s.Until, other.Until)}
}

// journal saves the span of a backlog before its samples are acknowledged. A group checks the last minutes whenever it
// starts, so samples that are less late need no entry.
//
// It does not wait for the disk, and tolerates a full one.
type journal struct {
	file string // can be empty
	mu   sync.Mutex
	// The file has saved, which covers the current period and the one before.
	current, saved span
}

func openJournal(dir string) *journal {
	j := &journal{}
	if dir == "" {
		return j
	}
	j.file = filepath.Join(dir, journalFile)
	text, err := os.ReadFile(j.file)
	if err != nil || json.Unmarshal(text, &j.saved) != nil || j.saved.From < 0 || j.saved.From > maxTimestamp {
		j.saved = span{}
	}
	j.current = j.saved
	return j
}

// cover makes the file cover the slots from first until now.
func (j *journal) cover(first, now int64) {
	if j.file == "" || now-first <= maxWait {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	needed := span{From: first - first%journalPeriod, Until: now - now%journalPeriod + journalPeriod}
	base := j.saved
	if needed.Until > j.current.Until {
		base = j.current
		j.current = span{}
	}
	j.current = j.current.union(needed)
	if next := base.union(needed); next != j.saved {
		j.saved = next
		text, _ := json.Marshal(next) // It has only numbers.
		if os.WriteFile(j.file+vfs.TempSuffix, text, 0o600) == nil {
			_ = os.Rename(j.file+vfs.TempSuffix, j.file)
		}
	}
}

// expire removes the file once the groups have recorded its arrivals.
func (j *journal) expire(now int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.saved != (span{}) && now > j.saved.Until+journalPeriod {
		j.saved = span{}
		j.current = span{}
		_ = os.Remove(j.file) // A file that remains only causes a needless check.
	}
}
