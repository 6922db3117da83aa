package wiring

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
)

// problems returns the conditions that currently hold in all features.
func (c *Core) problems() (list []condition.Problem) {
	for _, f := range c.o.Features {
		list = append(list, f.Problems()...)
	}
	return list
}

// notifications adds the disk forecast to the problems. It is too expensive for each scrape, and has its own metric.
func (c *Core) notifications() []api.Notification {
	list := c.problems()
	if !c.DB.Stats().ReadOnly {
		list = append(list, capacityProblems(c.DB.Capacity())...)
	}
	return condition.Notifications(list)
}

// StorageProblems reports the conditions of the storage.
type StorageProblems struct {
	FeatureDefaults
	db *engine.DB
}

// Start implements Feature.
func (f *StorageProblems) Start(c *Core) error {
	f.db = c.DB
	return nil
}

// Problems implements Feature.
func (f *StorageProblems) Problems() []condition.Problem {
	stats := f.db.Stats()
	return slices.Concat(diskProblems(&stats), retentionProblems(f.db, &stats), seriesLimitProblems(f.db))
}

// diskProblems reports the disks that are full.
func diskProblems(stats *engine.Stats) (list []condition.Problem) {
	if stats.ReadOnly {
		list = append(list, condition.ReadOnly.WithRemedy("The disk is nearly full: writes are rejected.", time.Now()))
	}
	for i, setting := range []string{"warm-dir", "cold-dir"} {
		if stats.TierFull[i+1] && !stats.TierFull[0] {
			text := fmt.Sprintf("The disk of %s is full: data stays in the previous tier.", setting)
			list = append(list, condition.TierFull.WithRemedy(text, time.Now()))
		}
	}
	return list
}

// seriesLimitProblems reports the series limits that are nearly reached.
func seriesLimitProblems(db *engine.DB) (list []condition.Problem) {
	for _, u := range db.LimitUses() {
		if u.Near() && u.Series > 0 {
			text := fmt.Sprintf("The active series of %s are above 80 %% of their limit, %d. Drop series at the sender or with write-relabel-configs, or raise %s.",
				cmp.Or(u.Of, "all metrics"), u.Limit, u.Setting)
			list = append(list, condition.SeriesLimitNear.Problem(text, time.Now()))
		}
	}
	return list
}
