package exhaustion

import (
	"math"
	"time"
)

// RateWindow is the time over which the current rate is measured.
const RateWindow = time.Hour

// tolerance is the fraction of the budget that counts as rounding error.
const tolerance = 1e-9

// The values of Estimate.State.
const (
	RunningOut       = "running_out"
	NotRunningOut    = "not_running_out" // as long as the current rate continues
	Exhausted        = "exhausted"
	InsufficientData = "insufficient_data"
)

// Estimate describes when an error budget runs out.
type Estimate struct {
	State string `json:"state"`
	// Seconds and Time are set only in the state RunningOut.
	Seconds *int64     `json:"seconds,omitempty"`
	Time    *time.Time `json:"time,omitempty"`
	// Reason is set only in the state InsufficientData.
	Reason string `json:"reason,omitempty"`
}

// Unknown returns an estimate in the state InsufficientData.
func Unknown(reason string) Estimate { return Estimate{State: InsufficientData, Reason: reason} }

// Period is a part of the window that has events. They are assumed to be spread evenly over it.
type Period struct {
	Start, End time.Time
	Events     float64 // in any unit
	ErrorRatio float64
}

// History describes the events in the window. It can be a few minutes old.
type History struct {
	// Periods are in time order. The first can start before the window, and the last can end in the future.
	Periods []Period
	// EventRate is the events per second in the last RateWindow, in the unit of the periods.
	EventRate float64
}

// Budget is the current state of an error budget that is not exhausted.
type Budget struct {
	Window   time.Duration
	Total    float64 // the allowed error ratio
	Left     float64 // fraction of Total
	BurnRate float64 // in the last RateWindow
}

// departure is a period that leaves the window.
type departure struct {
	from, to float64 // seconds from now
	events   float64 // fraction of the events in the window
	spent    float64 // fraction of the budget
}

// Of estimates when a budget runs out.
func Of(b Budget, h History, now time.Time) Estimate {
	departures, events := departuresOf(b, h.Periods, now)
	if len(departures) == 0 || h.EventRate <= 0 {
		return Unknown("the rate of events is unknown")
	}

	// left is relative to the present budget, and changes linearly between the times at which periods start or end.
	// After one window, all events have the current burn rate, so nothing changes anymore.
	growth := h.EventRate / events * (1 - b.BurnRate) // per second, due to new events
	left, elapsed := b.Left, 0.0
	for _, d := range departures {
		for _, phase := range [...]struct{ until, returned float64 }{{d.from, 0}, {d.to, d.spent - d.events}} {
			length := phase.until - elapsed
			next := left + growth*length + phase.returned
			if next < -tolerance {
				return runningOut(elapsed+length*max(0, left)/(left-next), now)
			}
			left = next
			elapsed = phase.until
		}
	}
	return Estimate{State: NotRunningOut}
}

func runningOut(seconds float64, now time.Time) Estimate {
	whole := int64(math.Round(seconds))
	at := now.Add(time.Duration(whole) * time.Second).Truncate(time.Second).UTC()
	return Estimate{State: RunningOut, Seconds: &whole, Time: &at}
}

// departuresOf returns how the events of the window leave it, and their number. The last departure ends after one window.
func departuresOf(b Budget, periods []Period, now time.Time) (list []departure, events float64) {
	windowStart := now.Add(-b.Window)
	for _, p := range periods {
		d := departure{from: p.Start.Sub(windowStart).Seconds(), to: p.End.Sub(windowStart).Seconds(), events: p.Events}
		if d.to <= 0 {
			continue
		}

		d.spent = p.Events * p.ErrorRatio / b.Total
		if d.from < 0 {
			d.events *= d.to / (d.to - d.from)
			d.from = 0
		}
		events += d.events
		list = append(list, d)
	}
	if events <= 0 {
		return nil, 0
	}

	unexplained := 1 - b.Left
	for i := range list {
		list[i].events /= events
		list[i].spent /= events
		unexplained -= list[i].spent
	}

	// The budget is more exact than the history. If less is spent, errors of the first period have left the window already.
	// Any other difference is assigned to the newest events.
	first, last := &list[0], &list[len(list)-1]
	departed := min(first.spent, max(0, -unexplained))
	first.spent -= departed
	last.spent += unexplained + departed
	last.to = b.Window.Seconds()
	return list, events
}
