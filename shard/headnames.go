package shard

import (
	"context"
	"slices"
	"sync"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/internal/index"
)

// These limit a headNamesCache to about 100 KiB.
const (
	maxHeadNamesEntries  = 64
	maxHeadNamesKeyBytes = 512
	maxHeadNames         = 64
)

// headNamesCache has the label names that the series of recent selectors can have in the head. To find that no matching
// series has a name, a lookup must otherwise search all postings of that name. It is safe for concurrent use.
type headNamesCache struct {
	mu struct {
		sync.Mutex
		entries map[string]headNames // by headNamesKey
	}
}

// headNames is immutable. It does not depend on a time range, and stays valid if series are removed.
type headNames struct {
	epoch uint64   // of the head
	end   uint32   // it covers the series with lower numbers
	names []string // sorted; those of all matching series, and possibly more
}

func headNamesKey(matchers []*labels.Matcher) string {
	return string(index.AppendMatchers(make([]byte, 0, maxHeadNamesKeyBytes), matchers...))
}

// get returns an entry, which covers no series if the key is not cached.
func (c *headNamesCache) get(key string, epoch uint64) headNames {
	c.mu.Lock()
	defer c.mu.Unlock()

	if entry, ok := c.mu.entries[key]; ok && entry.epoch == epoch {
		return entry
	}
	return headNames{epoch: epoch}
}

// put stores an entry unless it is large. It may evict an arbitrary other one.
func (c *headNamesCache) put(key string, entry headNames) {
	if len(key) > maxHeadNamesKeyBytes || len(entry.names) > maxHeadNames {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.mu.entries == nil {
		c.mu.entries = map[string]headNames{}
	}
	delete(c.mu.entries, key)
	for other := range c.mu.entries {
		if len(c.mu.entries) < maxHeadNamesEntries {
			break
		}
		delete(c.mu.entries, other)
	}
	c.mu.entries[key] = entry
}

// extend returns an entry that also covers the matches before end. It searches only for the names that are needed, and
// assumes that the series have all others.
func (h headNames) extend(ctx context.Context, src labelSource, matches []uint32, end uint32, needed func(string) bool) (headNames, error) {
	covered, _ := slices.BinarySearch(matches, h.end)
	added := matches[covered:]
	if len(added) == 0 {
		return headNames{h.epoch, max(h.end, end), h.names}, nil
	}

	all, err := src.Names()
	if err != nil {
		return h, err
	}

	names := slices.Clone(h.names)
	for _, name := range all {
		if _, known := slices.BinarySearch(h.names, name); known {
			continue
		}

		found := !needed(name)
		if !found {
			err := visitName(src, name, func(_ string, ids []uint32) (bool, error) {
				found = index.AnyCommon(ids, added, func(uint32) bool { return true })
				return found, context.Cause(ctx)
			})
			if err != nil {
				return h, err
			}
		}
		if found {
			names = append(names, name)
		}
	}

	slices.Sort(names)
	return headNames{h.epoch, end, names}, nil
}
