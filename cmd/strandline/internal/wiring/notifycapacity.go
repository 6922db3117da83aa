package wiring

import (
	"fmt"
	"math"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/engine"
)

// diskWarningDays is the threshold of the alert StrandlineDiskTooSmall.
const diskWarningDays = 30

// capacityProblems reports the first disk that will be full before the retention frees any space.
func capacityProblems(c *engine.Capacity) []condition.Problem {
	days := math.Inf(1)
	for _, tier := range c.Tiers {
		if tier.DaysUntilFull != nil {
			days = min(days, *tier.DaysUntilFull)
		}
	}
	if days >= diskWarningDays {
		return nil
	}
	text := fmt.Sprintf("A disk will be full in about %.1f days.", days)
	return []condition.Problem{condition.DiskTooSmall.WithRemedy(text, time.Now())}
}
