package alertmanager

import (
	"net/http"
	"slices"
	"time"
)

// minClockLead is the smallest difference between clocks that is corrected. Every alert is valid for much longer.
const minClockLead = 10 * time.Second

// observeClock records how far the clock of the Alertmanager is ahead, according to a response that has just arrived.
func (t *target) observeClock(response http.Header) {
	date, err := http.ParseTime(response.Get("Date"))
	if err != nil {
		return
	}
	lead := date.Sub(t.s.o.Clock.Now())
	if lead < minClockLead {
		lead = 0
	}
	if previous := t.clockLead.Swap(int64(lead)); previous == 0 && lead > 0 {
		t.s.o.Logger.Warn("the clock of Alertmanager is ahead, so alerts are sent with a later end time; synchronize the clocks",
			"alertmanager", t.url, "difference", lead.Round(time.Second))
	}
}

// lead returns how far the clock of the Alertmanager is known to be ahead.
func (t *target) lead() time.Duration { return time.Duration(t.clockLead.Load()) }

// withLaterEnds extends the firing alerts, which would otherwise arrive expired. Times are never moved back, because
// the date can be that of a proxy with a wrong clock.
func withLaterEnds(batch []Alert, now time.Time, lead time.Duration) []Alert {
	if lead == 0 {
		return batch
	}
	batch = slices.Clone(batch)
	for i, a := range batch {
		if a.EndsAt.After(now) {
			batch[i].EndsAt = a.EndsAt.Add(lead)
		}
	}
	return batch
}
