package live

import (
	"github.com/strandline-db/strandline/engine/internal/feed"
	"github.com/strandline-db/strandline/shard"
)

// Values must be interchangeable between the two packages.
var (
	_ *feed.Feed                       = (*Feed)(nil)
	_ func([]*shard.Shard) *feed.Feeds = New
)
