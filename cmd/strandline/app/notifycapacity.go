package app

import (
	"fmt"
	"math"
	"time"

	"github.com/strandline-db/strandline/engine"
)

// diskWarningDays is the threshold of the alert StrandlineDiskTooSmall.
const diskWarningDays = 30

// capacityNotifications reports the first disk that will be full before the retention frees any space.
func capacityNotifications(c *engine.Capacity, add notifyFunc) {
	days := math.Inf(1)
	for _, tier := range c.Tiers {
		if tier.DaysUntilFull != nil {
			days = min(days, *tier.DaysUntilFull)
		}
	}
	if days < diskWarningDays {
		add(fmt.Sprintf("A disk will be full in about %.1f days, and writes will then be rejected. "+
			"Enlarge it, shorten retention, or set retention-bytes to delete the oldest samples in time.", days), time.Now())
	}
}
