package engine

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	maxDamage  = 256         // damaged blocks that wait for repair
	scrubPause = time.Minute // between passes over all blocks
	// scrubSaveInterval limits how often the position is saved, except at shutdown.
	scrubSaveInterval = 10 * time.Minute
)

// Damage describes a corrupt block that is in quarantine.
//
// Cluster only.
type Damage struct {
	Shard int
	Block string
	Err   error
}

// ScrubStatus describes the background verification of blocks. It is preserved across restarts.
type ScrubStatus struct {
	// Progress is the fraction of the block bytes that the current pass has covered, from 0 to 1.
	Progress float64
	// Completed is the end of the last pass that reached every block, or the zero time.
	Completed time.Time
}

// scrubber verifies the checksums of all blocks, slowly and repeatedly, to find corruption while another
// replica or a backup still has the data. Only status may be called concurrently with run.
type scrubber struct {
	opts     *Options
	shards   func() []*shard.Shard
	file     string
	throttle throttle

	position atomic.Pointer[scrubPosition]
	saved    scrubPosition
	saving   rate.Sometimes
}

// newScrubber returns a scrubber that resumes at the position that is saved in a data directory.
func newScrubber(o *Options, dir string, shards func() []*shard.Shard) *scrubber {
	s := &scrubber{opts: o, shards: shards, file: path.Join(dir, scrubPositionName), throttle: newThrottle(o.ScrubRate)}
	s.saving.Interval = scrubSaveInterval
	position, err := readScrubPosition(o.FS, s.file)
	if err != nil {
		o.Logger.Warn("failed to read the scrub position; the scrub starts from the beginning", "path", s.file, "err", err)
	}
	s.saved = position
	s.position.Store(&position)
	return s
}

// run scrubs until ctx is canceled.
func (s *scrubber) run(ctx context.Context) {
	if s.opts.ScrubRate == 0 {
		return
	}
	defer s.save()
	for ctx.Err() == nil {
		s.finishPass(ctx)
		clock.Sleep(ctx, clock.Real{}, scrubPause)
	}
}

// finishPass scrubs from the current position to the end of the last shard.
func (s *scrubber) finishPass(ctx context.Context) {
	for i := s.position.Load().Shard; i < len(s.shards()); i++ {
		err := s.opts.Jobs.Run(ctx, budget.JobScrub, i, s.finishShard)
		if ctx.Err() != nil {
			return
		}
		s.update(func(p *scrubPosition) {
			p.Shard = i + 1
			p.Block = ""
			p.Skipped = p.Skipped || err != nil
		})
	}
	s.update(func(p *scrubPosition) {
		if !p.Skipped {
			p.Completed = s.opts.Clock.Now().UnixMilli()
		}
		*p = scrubPosition{Completed: p.Completed}
	})
}

// finishShard scrubs the remaining blocks of the current shard. It continues after a block that cannot be read.
func (s *scrubber) finishShard(ctx context.Context) (failures error) {
	position := s.position.Load()
	current := s.shards()[position.Shard]
	blocks := slices.DeleteFunc(current.BlocksOnDisk(), func(b shard.BlockRef) bool { return position.covers(position.Shard, b.Name) })
	slices.SortFunc(blocks, func(a, b shard.BlockRef) int { return strings.Compare(b.Name, a.Name) })
	job := budget.JobOf(ctx)
	for _, b := range blocks {
		job.AddTotal(b.Bytes)
	}
	for _, b := range blocks {
		err := current.ScrubBlock(ctx, b.Name, func(bytes int) error {
			job.Advance(int64(bytes))
			return s.throttle.wait(ctx, bytes)
		})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			s.opts.Logger.Error("failed to scrub blocks", "shard", position.Shard, "block", b.Name, "err", err)
			failures = errors.Join(failures, err)
		}
		s.update(func(p *scrubPosition) {
			p.Block = b.Name
			p.Skipped = p.Skipped || err != nil
		})
		s.saving.Do(s.save)
	}
	return failures
}

func (s *scrubber) update(change func(*scrubPosition)) {
	next := *s.position.Load()
	change(&next)
	s.position.Store(&next)
}

// save writes the position if it has changed. A failure only causes blocks to be verified twice.
func (s *scrubber) save() {
	position := *s.position.Load()
	if position == s.saved {
		return
	}
	if err := writeScrubPosition(s.opts.FS, s.file, position); err != nil {
		s.opts.Logger.Warn("failed to save the scrub position", "path", s.file, "err", err)
		return
	}
	s.saved = position
}

func (s *scrubber) status() (status ScrubStatus) {
	position := s.position.Load()
	if position.Completed != 0 {
		status.Completed = time.UnixMilli(position.Completed)
	}
	var covered, total int64
	for i, current := range s.shards() {
		for _, b := range current.Manifest().Blocks {
			total += b.Bytes
			if position.covers(i, b.Name) {
				covered += b.Bytes
			}
		}
	}
	status.Progress = float64(covered) / float64(max(total, 1))
	return status
}
