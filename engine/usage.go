package engine

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine/internal/limiter"
	"github.com/strandline-db/strandline/shard"
)

// Usage is the number of active Series in a set, with estimates of their SamplesPerSecond in the last five
// minutes and of their Bytes in the blocks of one replica.
type Usage = shard.Usage

// Usage measures the series that match any of the selectors. It covers only the shards that this node
// leads, so the usage of a cluster is the sum over its nodes. The first call for some selectors
// searches the index of every block.
func (db *DB) Usage(ctx context.Context, selectors [][]*labels.Matcher) (total Usage, err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return Usage{}, err
	}
	defer end(&err)
	for _, s := range ledShards(db.shards(), db.committer) {
		u, err := s.Usage(ctx, selectors, db.opts.Clock.Now())
		if err != nil {
			return Usage{}, err
		}
		total.Add(u)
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
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end(&err)
	shards := db.shards()
	u := &MetricUsage{Metrics: map[string]Usage{}, Shards: len(shards)}
	for i, s := range shards {
		if db.committer.Leads(i) {
			if err := s.AddUsageByMetric(ctx, u.Metrics, db.opts.Clock.Now()); err != nil {
				return nil, err
			}
			u.Led = append(u.Led, i)
		}
	}
	return u, nil
}

// LargestValues returns up to limit values of a label in the shards that this node leads, by descending
// number of active series. It includes values that only inactive series have.
//
// Server only.
func (db *DB) LargestValues(ctx context.Context, label string, limit int) (_ []SeriesCount, err error) {
	ctx, end, err := db.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end(&err)
	counts := map[string]int{}
	for _, s := range ledShards(db.shards(), db.committer) {
		values, err := s.StoredValues(ctx, label, limit)
		if err != nil {
			return nil, err
		}
		for _, v := range values {
			if _, found := counts[v]; !found {
				counts[v] = 0
			}
		}
		s.AddSeriesByValue(counts, label)
	}
	return limiter.Largest(counts, limit), nil
}

func ledShards(shards []*shard.Shard, c Committer) (led []*shard.Shard) {
	for i, s := range shards {
		if c.Leads(i) {
			led = append(led, s)
		}
	}
	return led
}
