package engine

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine/internal/limiter"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Usage is the number of active Series in a set, with estimates of their SamplesPerSecond in the last five
// minutes and of their Bytes in the blocks of one replica.
type Usage = shard.Usage

// Usage measures the series that match any of the selectors. It covers only the shards that this node
// leads, so the usage of a cluster is the sum over its nodes. The first call for some selectors
// searches the index of every block.
func (db *DB) Usage(ctx context.Context, selectors [][]*labels.Matcher) (total Usage, err error) {
	err = db.measureUsage(ctx, func(ctx context.Context, s *shard.Shard) error {
		u, err := s.Usage(ctx, selectors, db.opts.Clock.Now())
		total.Add(u)
		return err
	})
	if err != nil {
		return Usage{}, err
	}
	return total, nil
}

// MetricUsage is the usage of each metric in the shards that a node leads.
type MetricUsage struct {
	Metrics map[string]Usage `json:"metrics"`
	Led     []int            `json:"led"`    // the shards that were measured
	Shards  int              `json:"shards"` // the number of shards of the cluster
}

// UsageByMetric measures each metric in the shards that this node leads. It reads the index of every block.
//
// Server only.
func (db *DB) UsageByMetric(ctx context.Context) (_ *MetricUsage, err error) {
	u := &MetricUsage{Metrics: map[string]Usage{}, Shards: len(db.shards())}
	err = db.measureUsage(ctx, func(ctx context.Context, s *shard.Shard) error {
		u.Led = append(u.Led, s.ID())
		return s.AddUsageByMetric(ctx, u.Metrics, db.opts.Clock.Now())
	})
	if err != nil {
		return nil, err
	}
	return u, nil
}

// LargestValues returns up to limit values of a label in the shards that this node leads, by descending
// number of active series. It includes values that only inactive series have.
//
// Server only.
func (db *DB) LargestValues(ctx context.Context, label string, limit int) (_ []SeriesCount, err error) {
	counts := map[string]int{}
	err = db.measureUsage(ctx, func(ctx context.Context, s *shard.Shard) error {
		values, err := s.StoredValues(ctx, label, limit)
		for _, v := range values {
			if _, found := counts[v]; !found {
				counts[v] = 0
			}
		}
		s.AddSeriesByValue(counts, label)
		return err
	})
	if err != nil {
		return nil, err
	}
	return limiter.Largest(counts, limit), nil
}

// measureUsage runs a job that calls measure for each shard that this node leads.
func (db *DB) measureUsage(ctx context.Context, measure func(context.Context, *shard.Shard) error) (err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return err
	}
	defer end(&err)
	return db.opts.Jobs.Run(ctx, budget.JobUsage, budget.NoShard, func(ctx context.Context) error {
		shards := ledShards(db.shards(), db.committer)
		budget.JobOf(ctx).AddTotal(int64(len(shards)))
		for _, s := range shards {
			if err := measure(ctx, s); err != nil {
				return err
			}
			budget.JobOf(ctx).Advance(1)
		}
		return nil
	})
}

func ledShards(shards []*shard.Shard, c Committer) (led []*shard.Shard) {
	for i, s := range shards {
		if c.Leads(i) {
			led = append(led, s)
		}
	}
	return led
}
