package app

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	saveReserveInterval = 10 * time.Second
	// The reserve is saved when it has changed by 1/reserveSteps of the memory limit.
	reserveSteps = 64
)

// savedReserve is the content of memory-reserve.json. Without that file, a flood of series after a restart would
// take the memory of the targets that have not been scraped yet, and keep it.
type savedReserve struct {
	LimitBytes    int64 `json:"limitBytes"`
	ReservedBytes int64 `json:"reservedBytes"` // see mempool.Pool.Reserved
}

func (e *environment) reservePath() string { return filepath.Join(e.cfg.Data, "memory-reserve.json") }

// readReserve returns the saved reserve, or 0 if there is none or it was saved under a higher memory limit.
func readReserve(fsys vfs.FS, path string, limit int64) (int64, error) {
	data, err := vfs.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	var saved savedReserve
	if err := json.Unmarshal(data, &saved); err != nil || saved.LimitBytes > limit {
		return 0, err
	}
	return saved.ReservedBytes, nil
}

func writeReserve(fsys vfs.FS, path string, saved savedReserve) error {
	data, err := json.Marshal(saved)
	if err != nil {
		return err
	}
	return vfs.WriteFile(fsys, path, data)
}

// restoreReserve passes the saved reserve to the pool, and returns engine.Options.InitialSeriesBytes.
func (e *environment) restoreReserve() int64 {
	m := e.memory()
	if !m.limited() {
		return 0
	}
	reserved, err := readReserve(vfs.OS{}, e.reservePath(), m.limit)
	if err != nil {
		e.log.Warn("failed to read the memory reserve; it will be measured again", "file", e.reservePath(), "err", err)
	}
	return e.pool.Restore(reserved)
}

// saveReserve keeps the saved reserve up to date until ctx is canceled.
func (e *environment) saveReserve(ctx context.Context) {
	saved := savedReserve{LimitBytes: e.memory().limit}
	step := saved.LimitBytes / reserveSteps
	for clock.Sleep(ctx, clock.Real{}, saveReserveInterval) {
		current := savedReserve{LimitBytes: e.pool.Limit(), ReservedBytes: e.pool.Reserved()}
		change := current.ReservedBytes - saved.ReservedBytes
		if -step < change && change < step && current.LimitBytes == saved.LimitBytes {
			continue
		}
		if err := writeReserve(vfs.OS{}, e.reservePath(), current); err != nil {
			e.log.Debug("failed to save the memory reserve", "err", err) // A full or failing disk is reported elsewhere.
			continue
		}
		saved = current
	}
}
