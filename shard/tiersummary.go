package shard

import (
	"context"
	"sync"

	"github.com/strandline-db/strandline/shard/model"
)

// maxTierSummaries limits the entries of a tierSummaries. It suffices for about 2,700 tenants and teams.
const maxTierSummaries = 8192

// tierSummaries remembers values that are computed from the indexes of all blocks in a tier. The cold tier rarely
// changes, so a periodic measurement does not read the history again. It is safe for concurrent use.
type tierSummaries[T any] struct {
	mu struct {
		sync.Mutex
		entries map[tierSummaryKey]tierSummary[T]
	}
}

type tierSummaryKey struct {
	name uint64 // a fingerprint
	tier Tier
}

type tierSummary[T any] struct {
	version uint64 // identifies the blocks
	value   T
}

// get returns the named summary of each tier in a selection's view. It computes an outdated one by calling add for each
// block that is not quarantined, starting with the zero value. The caller must not modify the summaries.
func (c *tierSummaries[T]) get(ctx context.Context, sel *Selection, name string, add func(T, *liveBlock) (T, error)) (byTier []T, _ error) {
	for _, tier := range []Tier{Hot, Warm, Cold} {
		key := tierSummaryKey{model.Fingerprint([]byte(name)), tier}
		blocks, version := sel.blocksOfTier(tier)
		summary := c.load(key)
		if summary.version != version {
			summary = tierSummary[T]{version: version}
			for _, b := range blocks {
				err := sel.readIndex(ctx, b, func() (err error) {
					summary.value, err = add(summary.value, b)
					return err
				})
				if err != nil {
					return nil, err
				}
			}
			c.store(key, summary)
		}
		byTier = append(byTier, summary.value)
	}
	return byTier, nil
}

func (c *tierSummaries[T]) load(key tierSummaryKey) tierSummary[T] {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.entries[key]
}

func (c *tierSummaries[T]) store(key tierSummaryKey, summary tierSummary[T]) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.entries == nil || len(c.mu.entries) >= maxTierSummaries {
		c.mu.entries = map[tierSummaryKey]tierSummary[T]{}
	}
	c.mu.entries[key] = summary
}

// blocksOfTier returns the blocks of a tier that are not quarantined. version changes with them and with the
// shard's share of them. It is 0 if there are none.
func (sel *Selection) blocksOfTier(tier Tier) (blocks []*liveBlock, version uint64) {
	for _, b := range sel.v.blocks {
		if b.ref.Tier == tier && b.r != nil {
			blocks = append(blocks, b)
			version = combineHashes(version, b.identity+uint64(sel.ownBytes(b)))
		}
	}
	return blocks, version
}
