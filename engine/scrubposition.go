package engine

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/strandline-db/strandline/wal/vfs"
)

// The file with the position of the scrub; see FORMAT.md.
const (
	scrubPositionName    = "SCRUB"
	scrubPositionVersion = 1
)

// scrubPosition is the progress of a pass over all blocks. A pass visits the blocks of a shard by descending
// name. New blocks have higher names, so they wait for the next pass and cannot keep this one from finishing.
type scrubPosition struct {
	Shard     int    `json:"shard"`
	Block     string `json:"block,omitempty"`     // the last one visited in Shard
	Skipped   bool   `json:"skipped,omitempty"`   // the pass could not verify a block
	Completed int64  `json:"completed,omitempty"` // end of the last complete pass, in Unix milliseconds
}

// covers reports whether the pass has moved past a block.
func (p *scrubPosition) covers(shard int, block string) bool {
	return shard < p.Shard || shard == p.Shard && p.Block != "" && block >= p.Block
}

type scrubPositionFile struct {
	Version int `json:"version"`
	scrubPosition
}

// readScrubPosition returns the zero position if the file does not exist, and with any error.
func readScrubPosition(fsys vfs.FS, name string) (scrubPosition, error) {
	raw, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return scrubPosition{}, nil
	}
	if err != nil {
		return scrubPosition{}, err
	}
	var f scrubPositionFile
	if err := errors.Join(vfs.VerifyChecksum(raw), json.Unmarshal(raw, &f)); err != nil {
		return scrubPosition{}, err
	}
	if f.Version != scrubPositionVersion || f.Shard < 0 {
		return scrubPosition{}, fmt.Errorf("unsupported version %d or invalid shard %d", f.Version, f.Shard)
	}
	return f.scrubPosition, nil
}

func writeScrubPosition(fsys vfs.FS, name string, p scrubPosition) error {
	raw, err := json.Marshal(scrubPositionFile{scrubPositionVersion, p})
	if err != nil {
		return err
	}
	return vfs.WriteFile(fsys, name, vfs.AddChecksum(raw))
}
