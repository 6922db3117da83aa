package repairer

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/strandline-db/strandline/server/rules/internal/repair"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

const (
	// prefix starts the key of each repair.Record, and removedPrefix that of removed rules. See server/rules/FORMAT.md.
	prefix        = "rules/repair/1/"
	removedPrefix = prefix + "removed/"

	// sweepInterval is how often the records without a group are checked. The second check deletes them.
	sweepInterval = 10 * time.Minute
	// maxSavedBytes limits the records in one change.
	maxSavedBytes = 1 << 20
	saveTimeout   = 15 * time.Second
)

var table = recordtable.Raw[[]byte](prefix)

func keyOf(group uint64) string { return fmt.Sprintf("%s%016x", prefix, group) }

// groupOf returns the Group.ID in the key of a record, or 0.
func groupOf(key string) uint64 {
	hash, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(key, removedPrefix), prefix), "/")
	group, _ := strconv.ParseUint(hash, 16, 64)
	return group
}

// Load returns the saved Record of a group, or the zero value.
func Load(s Store, group uint64) (saved repair.Record) {
	for _, r := range s.Records(keyOf(group)) {
		saved = repair.DecodeRecord(r.Value)
	}
	return saved
}

// Reports returns the slots that could not be repaired, by Group.ID.
func Reports(s Store, now time.Time) map[uint64]repair.Unrepaired {
	reports := map[uint64]repair.Unrepaired{}
	for _, r := range s.Records(prefix) {
		hasReport := bytes.Contains(r.Value, []byte(`"at"`)) // It saves decoding the others.
		if !hasReport || strings.HasPrefix(r.Key, removedPrefix) {
			continue
		}

		if u := repair.DecodeRecord(r.Value).Unrepaired; u.Reported(now.UnixMilli()) {
			reports[groupOf(r.Key)] = u
		}
	}
	return reports
}

// records saves the ledgers, and keeps the records of removed rules for a while.
type records struct {
	store Store
	log   *slog.Logger

	known     map[string]bool   // the keys of the groups at the last save
	unchanged map[string]uint64 // the revisions of all other records at the last sweep
	swept     time.Time
}

// removedRules is a record that belongs to no group.
type removedRules struct {
	key      string
	revision uint64
	record   func() repair.Record
}

// removed returns the records that belong to none of the groups.
func (r *records) removed(groups []Group, now time.Time) (list []removedRules) {
	keys := keysOf(groups)
	for _, stored := range r.store.Records(prefix) {
		if keys[stored.Key] {
			continue
		}

		justRemoved := r.known[stored.Key]
		decode := sync.OnceValue(func() repair.Record {
			record := repair.DecodeRecord(stored.Value)
			if justRemoved {
				record.Removed = now.UnixMilli()
			}
			return record
		})
		list = append(list, removedRules{key: stored.Key, revision: stored.Rev, record: decode})
	}
	return list
}

func keysOf(groups []Group) map[string]bool {
	keys := make(map[string]bool, len(groups))
	for _, g := range groups {
		keys[keyOf(g.ID)] = true
	}
	return keys
}

// change collects the records of one save.
type change struct {
	model.RecordChange
	size int
}

// put reports whether the record fits in the store.
func (c *change) put(key string, record repair.Record) bool {
	value := record.Encode()
	if len(value) > model.MaxRecordValue {
		return false
	}

	put, _ := table.Put(key, value) // The key is in the table.
	c.Changes = append(c.Changes, put)
	c.size += len(value)
	return true
}

// putRemoved keeps rules that the record with a key no longer has, so that another group can adopt them.
func (c *change) putRemoved(key string, record repair.Record) {
	if len(record.Rules) > 0 {
		c.put(fmt.Sprintf("%s%s/%016x", removedPrefix, strings.TrimPrefix(key, prefix), record.Rules[0].Digest), record)
	}
}

func (c *change) delete(key string) {
	c.Changes = append(c.Changes, model.Change{Key: key, Delete: true})
}

// save stores the ledgers that have changed, and sets aside the records of removed groups. The next call repeats a failed attempt.
func (r *records) save(ctx context.Context, groups []Group, removed []removedRules, now time.Time) {
	var c change
	known := keysOf(groups)

	// Under its own key, a group that is paused and resumed would be repaired for the time in between.
	for _, old := range removed {
		if !r.known[old.key] {
			continue
		}
		if c.size > maxSavedBytes {
			known[old.key] = true
			continue
		}
		c.putRemoved(old.key, old.record())
		c.delete(old.key)
	}
	r.sweep(&c, removed, now)
	unsaved := r.putLedgers(&c, groups, now)

	if len(c.Changes) > 0 {
		ctx, cancel := context.WithTimeout(ctx, saveTimeout)
		defer cancel()
		if err := r.store.ChangeRecords(ctx, &c.RecordChange); err != nil {
			r.log.Debug("failed to save the progress of rule repair", "err", err)
			return
		}
	}

	r.known = known
	for run, record := range unsaved {
		run.Saved(record, now.UnixMilli())
	}
}

// putLedgers adds the ledgers that have changed, and returns their records.
func (r *records) putLedgers(c *change, groups []Group, now time.Time) map[*Run]repair.Record {
	unsaved := map[*Run]repair.Record{}
	for _, g := range groups {
		if g.Run == nil || g.Run.ctx.Err() != nil || c.size > maxSavedBytes {
			continue
		}
		record, ok := g.Run.Unsaved(now.UnixMilli())
		if !ok {
			continue
		}

		unsaved[g.Run] = record
		if !c.put(keyOf(g.ID), record) {
			g.Run.log.Warn("the group has too many recording rules to continue their repair after a restart; divide it")
			continue
		}
		c.putRemoved(keyOf(g.ID), g.Run.RemovedSinceSave(now.UnixMilli()))
	}
	return unsaved
}

// sweep deletes the records that belong to no group, and that no other node has saved since the last sweep.
func (r *records) sweep(c *change, removed []removedRules, now time.Time) {
	if now.Sub(r.swept) < sweepInterval {
		return
	}

	previous := r.unchanged
	r.unchanged = map[string]uint64{}
	r.swept = now
	for _, old := range removed {
		r.unchanged[old.key] = old.revision
		if previous[old.key] == old.revision {
			c.delete(old.key)
		}
	}
}
