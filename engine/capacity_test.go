package engine

import (
	"fmt"
	"math"
	"testing"
	"time"
)

func TestCapacity(t *testing.T) {
	f := newRoomFixture(t)
	for hour := range 49 {
		for metric, series := range map[string]int{"a": 30, "b": 10} {
			if _, err := f.Append(t.Context(), pods(metric, 0, series, start.Add(time.Duration(hour-48)*time.Hour))); err != nil {
				t.Fatal(err)
			}
		}
	}
	c := f.Capacity()
	if got := fmt.Sprint(c.Series, c.ByMetric, c.ByJob, c.ByLabel, c.Tiers[0].DaysUntilFull); got != "40 [{a 30} {b 10}] [{api 40}] [{job 40} {pod 40}] <nil>" {
		t.Error(got)
	}
	if err := f.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	twoDays := f.Stats().BlockBytes[0]
	f.mem.SetFree(uint64(roomWanted + 50*twoDays))
	hot := f.Capacity().Tiers[0]
	if hot.BytesPerSample != float64(twoDays)/(49*40) || hot.DaysUntilFull == nil || math.Round(*hot.DaysUntilFull) != 100 {
		t.Errorf("with room for 100 days: %+v", hot)
	}
	f.mem.SetFree(uint64(roomWanted + 210*twoDays))
	if left := f.Capacity().Tiers[0].DaysUntilFull; left == nil || math.Round(*left) != 420 {
		t.Error("the estimate must include the 28 days of expired samples in the oldest block")
	}
	f.mem.SetFree(uint64(roomWanted + 211*twoDays))
	if left := f.Capacity().Tiers[0].DaysUntilFull; left != nil {
		t.Errorf("with room for all of the retention it is full in %v days", *left)
	}
}
