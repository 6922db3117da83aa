package checkpoint

import (
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/server/rules/internal/alertstate"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/wal/vfs"
)

// RecordPrefix starts the key of each group's record. Its value is part of the storage format.
const RecordPrefix = "rules/told/"

var recordTable = recordtable.Raw[[]byte](RecordPrefix)

// Store is the place of one checkpoint.
type Store interface {
	// Load returns nil if there is no checkpoint.
	Load() ([]byte, error)
	// Save removes the checkpoint if it is nil.
	Save(ctx context.Context, encoded []byte) error
}

// Record is a Store in the replicated metadata.
type Record struct {
	Records model.RecordStore
	Key     string // begins with RecordPrefix
}

// Load implements Store.
func (r Record) Load() ([]byte, error) {
	for _, record := range r.Records.Records(r.Key) {
		return record.Value, nil
	}
	return nil, nil
}

// Save implements Store.
func (r Record) Save(ctx context.Context, encoded []byte) (err error) {
	change := model.Change{Key: r.Key, Delete: true}
	if encoded != nil {
		change, err = recordTable.Put(r.Key, encoded)
	}
	if err != nil {
		return err
	}
	return r.Records.ChangeRecords(ctx, &model.RecordChange{Changes: []model.Change{change}})
}

// File is a Store at a path. It does not wait for the disk.
type File string

// Load implements Store.
func (f File) Load() ([]byte, error) {
	encoded, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return encoded, err
}

// Save implements Store.
func (f File) Save(_ context.Context, encoded []byte) error {
	if encoded == nil {
		return os.RemoveAll(string(f))
	}

	temporary := string(f) + vfs.TempSuffix
	if err := os.WriteFile(temporary, encoded, 0o600); err != nil {
		return err
	}
	return os.Rename(temporary, string(f))
}

// RefreshInterval returns how often an unchanged checkpoint with pending alerts is written, for a group with an interval.
// That shows that they were still being evaluated. Firing alerts change with each notification.
func RefreshInterval(groupInterval time.Duration) time.Duration {
	return max(time.Minute, 2*groupInterval)
}

// Writer stores the checkpoints of one group.
type Writer struct {
	Store Store // nil discards them
	// Refresh is the result of RefreshInterval. If it is 0, each checkpoint with pending alerts is written.
	Refresh time.Duration
	// Stored is the encoding that the Store is known to have.
	Stored []byte

	digest    uint64 // of the last checkpoint that was written
	writtenAt time.Time

	pendingDigest  uint64       // of the pending alerts in the last call of Write
	pendingChanges [3]time.Time // when that has last changed, newest first
	omitsPending   bool
}

// Load returns the stored checkpoint.
func (w *Writer) Load() (_ Checkpoint, err error) {
	if w.Store == nil {
		return Checkpoint{}, nil
	}

	w.Stored, err = w.Store.Load()
	if err != nil {
		return Checkpoint{}, err
	}
	return Decode(w.Stored)
}

// Write stores a checkpoint, unless only values and annotations have changed. If it has written one, it returns the number
// of alerts that did not fit.
func (w *Writer) Write(ctx context.Context, c *Checkpoint, now time.Time) (written bool, omitted int, err error) {
	digest, pendingDigest := c.digest()
	if w.notePending(pendingDigest, now) {
		c = c.withoutPending()
		digest -= pendingDigest
		pendingDigest = 0
	}

	needsRefresh := pendingDigest != 0 && now.Sub(w.writtenAt).Abs() >= w.Refresh
	isCurrent := digest == w.digest && (digest != 0 || w.Stored == nil)
	if w.Store == nil || isCurrent && !needsRefresh {
		return false, 0, nil
	}

	encoded, omitted := c.Encode(model.MaxRecordValue)
	if err := w.Store.Save(ctx, encoded); err != nil {
		return false, 0, err
	}
	w.Stored = encoded
	w.digest = digest
	w.writtenAt = now
	return true, omitted, nil
}

// notePending reports whether pending alerts start or end so often that storing them would require a write per evaluation.
// ALERTS_FOR_STATE then has to supply them, until they have been stable for a while.
func (w *Writer) notePending(digest uint64, now time.Time) (omit bool) {
	changes := &w.pendingChanges
	if digest != w.pendingDigest {
		w.pendingDigest = digest
		copy(changes[1:], changes[:])
		changes[0] = now
	}

	isFrequent := now.Sub(changes[len(changes)-1]).Abs() <= w.Refresh
	isStable := now.Sub(changes[0]).Abs() >= w.Refresh
	w.omitsPending = !isStable && (w.omitsPending || isFrequent)
	return w.omitsPending
}

func (c *Checkpoint) withoutPending() *Checkpoint {
	reduced := &Checkpoint{}
	for _, r := range c.Rules {
		r.Alerts = slices.DeleteFunc(slices.Clone(r.Alerts), func(e alertstate.Entry) bool { return e.State == alertstate.Pending })
		reduced.Rules = append(reduced.Rules, r)
	}
	return reduced
}

// digest returns a hash of the state that an evaluation cannot restore, and the part that the pending alerts contribute.
// Each is 0 if there are no such alerts.
func (c *Checkpoint) digest() (all, pending uint64) {
	var buffer []byte
	for _, r := range c.Rules {
		for i := range r.Alerts {
			e := &r.Alerts[i]
			buffer = append(buffer[:0], r.ID...)
			buffer = binary.LittleEndian.AppendUint64(buffer, e.Labels.Hash())
			for _, t := range [...]time.Time{e.ActiveAt, e.FiredAt, e.ResolvedAt, e.KeepFiringSince, e.LastSentAt, e.UnknownSince} {
				buffer = binary.AppendVarint(buffer, t.UnixMilli())
			}

			hash := xxhash.Sum64(buffer)
			all += hash
			if e.State == alertstate.Pending {
				pending += hash
			}
		}
	}
	return all, pending
}
