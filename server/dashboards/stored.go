package dashboards

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// Store holds saved dashboards.
type Store model.RecordStore

// Limits of the stored dashboards of each team, which every node keeps in memory.
const (
	maxStored = 500
	maxPacked = 64 << 10 // bytes of one, compressed
)

// prefix begins the keys of dashboards.
const prefix = "dashboards/"

// record returns the record of a stored dashboard.
func (s *teamService) record(id string) (model.Record, bool) { return s.recordAt(s.prefix + id) }

func (s *Service) recordAt(key string) (model.Record, bool) {
	for _, r := range s.o.Store.Records(key) {
		if r.Key == key {
			return r, true
		}
	}
	return model.Record{}, false
}

// put stores a dashboard if its record has the revision rev, or does not exist if rev is 0. It returns
// the new revision.
func (s *teamService) put(ctx context.Context, id string, rev uint64, text []byte) (uint64, error) {
	value, err := pack(text)
	if err != nil {
		return 0, err
	}
	if rev == 0 && len(s.o.Store.Records(s.prefix)) >= maxStored {
		return 0, ErrTooMany
	}
	err = s.replace(ctx, id, rev, model.Change{Key: s.prefix + id, Value: value})
	if err != nil && !errors.Is(err, model.ErrConflict) {
		return 0, err
	}
	now, _ := s.record(id)
	if sameText(now.Value, value) { // also after a conflict, which a retry has with its own first attempt
		return now.Rev, nil
	}
	if rev == 0 {
		return 0, ErrExists
	}
	return 0, ErrChanged
}

// delete deletes the record if it has the revision rev.
func (s *teamService) delete(ctx context.Context, id string, rev uint64) error {
	err := s.replace(ctx, id, rev, model.Change{Key: s.prefix + id, Delete: true})
	if !errors.Is(err, model.ErrConflict) {
		return err
	}
	if _, there := s.record(id); there {
		return ErrChanged
	}
	return nil // a retry conflicted with its own first attempt
}

// replace applies a change to a dashboard's record if that has the revision rev, and atomically moves
// the previous version to the history.
func (s *teamService) replace(ctx context.Context, id string, rev uint64, change model.Change) error {
	guards := []model.Guard{{Key: change.Key, Rev: rev}}
	old, _ := s.record(id)
	if rev != 0 && old.Rev != rev {
		// This node may lag behind. A change without effect makes it catch up: while the guard holds,
		// the revision is not in the history.
		barrier := []model.Change{{Key: s.historyKey(id, rev), Delete: true}}
		if err := s.o.Store.ChangeRecords(ctx, &model.RecordChange{Guards: guards, Changes: barrier}); err != nil {
			return err
		}
		if old, _ = s.record(id); old.Rev != rev {
			return model.ErrConflict
		}
	}
	changes := []model.Change{change}
	if rev != 0 && !sameText(old.Value, change.Value) {
		archived, err := s.archive(id, &old)
		if err != nil {
			return err
		}
		changes = append(changes, archived...)
	}
	return s.o.Store.ChangeRecords(ctx, &model.RecordChange{Guards: guards, Changes: changes})
}

// sameText reports whether two record values contain the same dashboard text.
func sameText(a, b []byte) bool {
	textA, errA := unpack(a)
	textB, errB := unpack(b)
	return errA == nil && errB == nil && bytes.Equal(textA, textB)
}

// savedAt returns the Unix time at which a record value was saved, or 0 if it is unknown.
func savedAt(value []byte) int64 {
	r, err := gzip.NewReader(bytes.NewReader(value))
	if err != nil || r.ModTime.IsZero() {
		return 0
	}
	return r.ModTime.Unix()
}

// pack compresses a dashboard, with the current time in the gzip header.
func pack(text []byte) ([]byte, error) {
	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	w.ModTime = time.Now()
	if _, err := w.Write(text); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	if b.Len() > maxPacked {
		return nil, fmt.Errorf("%w: its compressed size is %d KiB, and the maximum for a stored dashboard is %d KiB: split it, or provision it as a file in the directory given by the dashboards setting",
			ErrBadDashboard, b.Len()>>10, maxPacked>>10)
	}
	return b.Bytes(), nil
}

func unpack(value []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(value))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.LimitReader(r, MaxSize+1)) // one more than Parse takes
}
