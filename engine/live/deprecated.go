// Package live forwards to package feed.
//
// Deprecated: Use [github.com/strandline-db/strandline/engine/internal/feed].
package live

import (
	"github.com/strandline-db/strandline/engine/internal/feed"
	"github.com/strandline-db/strandline/shard"
)

// Deprecated: Use [feed.Feed].
type Feed = feed.Feed

// Deprecated: Use [feed.Feeds].
type Feeds = feed.Feeds

// Deprecated: Use [feed.New].
func New(shards []*shard.Shard) *Feeds { return feed.New(shards) }
