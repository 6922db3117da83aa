package dashboards

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/shard/model"
)

// Store holds saved dashboards.
type Store model.RecordStore

// maxStored limits the stored dashboards of each team, which every node keeps in memory.
const maxStored = 500

// The prefixes of the keys of dashboards and of their earlier versions.
const (
	prefix        = "dashboards/"
	historyPrefix = "dashboard-versions/"
)

// put stores a dashboard if its record has the revision rev, or does not exist if rev is 0. It returns
// the new revision.
func (s *teamService) put(ctx context.Context, id string, rev uint64, text []byte) (uint64, error) {
	value, err := versioned.Pack(text)
	if err != nil {
		return 0, err
	}
	if len(value) > versioned.MaxPacked {
		return 0, fmt.Errorf("%w: its compressed size is %d KiB, and the maximum for a stored dashboard is %d KiB: split it, or provision it as a file in the directory given by the dashboards setting",
			ErrBadDashboard, len(value)>>10, versioned.MaxPacked>>10)
	}
	if rev == 0 && len(s.o.Store.Records(s.set.Prefix)) >= maxStored {
		return 0, ErrTooMany
	}
	saved, err := s.set.Put(ctx, id, rev, value)
	if !errors.Is(err, model.ErrConflict) {
		return saved, err
	} else if rev == 0 {
		return 0, ErrExists
	}
	return 0, ErrChanged
}

// delete deletes the record if it has the revision rev.
func (s *teamService) delete(ctx context.Context, id string, rev uint64) error {
	err := s.set.Delete(ctx, id, rev, model.Change{Key: s.shareKey(id), Delete: true})
	if errors.Is(err, model.ErrConflict) {
		return ErrChanged
	}
	return err
}
