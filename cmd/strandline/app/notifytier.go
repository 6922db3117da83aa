package app

import (
	"fmt"
	"time"

	"github.com/strandline-db/strandline/engine"
)

// tierNotifications reports the conditions of the object-store tier.
func tierNotifications(db *engine.DB, stats *engine.Stats, add notifyFunc) {
	if stats.Tier.Error != "" {
		add("The object-store tier is failing: "+stats.Tier.Error, time.Now())
	}
	if n := stats.Tier.Replaced; n > 0 {
		add(fmt.Sprintf("The object-store tier has replaced %d missing objects with later versions, which include the writes and deletes of another copy of this data directory.", n), time.Now())
	}
	if t := stats.Tier; t.Downloading && t.Blocks > 0 {
		add(fmt.Sprintf("The object-store tier is turned off: %d blocks (%d bytes) remain to be downloaded.", t.Blocks, t.Bytes), time.Now())
	} else if t.Downloading {
		add("The object-store tier is turned off on this node, but another node still uses it.", time.Now())
	}
}
