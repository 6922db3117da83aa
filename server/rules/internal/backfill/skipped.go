package backfill

import (
	"fmt"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// skipped summarizes the results that one reason keeps from being recomputed.
type skipped struct {
	obstacle    obstacle
	kept        int64  // stored results
	omitted     int64  // results for steps without a stored one
	key         string // of the series with the first of them
	first, last int64  // milliseconds
}

// skippedResults has one summary per reason.
type skippedResults [reasonCount]skipped

func (all *skippedResults) add(x skipped) {
	if x.kept+x.omitted == 0 {
		return
	}
	sum := &all[x.obstacle.reason]
	if sum.kept+sum.omitted == 0 {
		*sum = x
		return
	}
	if x.first < sum.first || x.first == sum.first && x.key < sum.key {
		sum.obstacle = x.obstacle
		sum.key = x.key
		sum.first = x.first
	}
	sum.last = max(sum.last, x.last)
	sum.kept += x.kept
	sum.omitted += x.omitted
}

// warnings returns one warning per reason that has occurred.
func (all *skippedResults) warnings() (list []string) {
	for _, x := range all {
		if x.kept+x.omitted == 0 {
			continue
		}
		list = append(list, fmt.Sprintf("some results from %s to %s cannot be recomputed because %s (%d kept, %d not written); the first is of %.300s",
			formatTime(time.UnixMilli(x.first)), formatTime(time.UnixMilli(x.last)), x.obstacle, x.kept, x.omitted, model.KeyLabels([]byte(x.key))))
	}
	return list
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
