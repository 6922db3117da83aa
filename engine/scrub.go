package engine

import (
	"context"
	"errors"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/shard/model/budget"
)

const (
	maxDamage  = 256         // damaged blocks that wait for repair
	scrubPause = time.Minute // between passes over all blocks
	scrubBurst = 1 << 20
)

// Damage describes a corrupt block that is in quarantine.
//
// Cluster only.
type Damage struct {
	Shard int
	Block string
	Err   error
}

// scrub verifies the checksums of all blocks, slowly, over and over: damage is to be
// found while another replica still has what it took.
func (db *DB) scrub(ctx context.Context) {
	if db.opts.ScrubRate == 0 {
		return
	}
	limit := rate.NewLimiter(rate.Limit(db.opts.ScrubRate), scrubBurst)
	pace := func(n int) error { return limit.WaitN(ctx, min(n, scrubBurst)) }
	for {
		for i, s := range db.shards() {
			err := db.opts.Jobs.Run(ctx, budget.JobScrub, i, func(ctx context.Context) error {
				return s.Scrub(ctx, pace)
			})
			if err != nil && ctx.Err() == nil && !errors.Is(err, budget.ErrPostponed) {
				db.opts.Logger.Error("failed to scrub blocks", "shard", i, "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(scrubPause):
		}
	}
}
