package repair

import (
	"slices"

	"github.com/strandline-db/strandline/server/rules/internal/arrival"
)

const (
	// maxPause limits the time between two repairs while a sender is always late.
	maxPause = 150 * second
	// paceTolerance is the difference up to which two lags count as the same.
	paceTolerance = 45 * second
	// paceMemory is how long a lag is remembered. The repairs of other groups arrive with lags of their own, but not before
	// each repair of this one.
	paceMemory = 4 * maxPause
)

// pace spaces out the repairs of a constant lag. Each of them evaluates all slots within that lag again, however recently the
// previous one did. The lag of a backlog is new and falls quickly, so its repairs are not delayed.
type pace struct {
	pending   lateSamples   // since the start of the last repair
	repaired  []lateSamples // by the recent repairs
	pause     int64
	notBefore int64
}

// lateSamples summarizes the arrivals that one repair handles.
type lateSamples struct {
	at    int64 // the start of the repair
	lag   int64 // of the oldest sample; 0 if there is none
	ahead int64 // of Arrival.Last after Arrival.At, which is largest for the newest sample
}

// observe records samples that have outdated some slots. Unusually old or new ones end the pause.
func (p *pace) observe(a arrival.Arrival) {
	x := lateSamples{lag: a.At - a.First, ahead: a.Last - a.At}
	if p.pending.lag == 0 {
		p.pending = x
	}
	p.pending.lag = max(p.pending.lag, x.lag)
	p.pending.ahead = max(p.pending.ahead, x.ahead)

	asOld := slices.ContainsFunc(p.repaired, func(known lateSamples) bool { return x.lag <= known.lag+paceTolerance })
	asNew := slices.ContainsFunc(p.repaired, func(known lateSamples) bool { return x.ahead <= known.ahead+paceTolerance })
	if !asOld || !asNew {
		p.notBefore = 0
	}
}

// start records the start of a repair. It doubles the pause if the lag has occurred before, up to half of that lag.
func (p *pace) start(now int64) {
	current := p.pending
	current.at = now
	p.pending = lateSamples{}
	p.repaired = slices.DeleteFunc(p.repaired, func(known lateSamples) bool { return now-known.at > paceMemory })
	if current.lag == 0 {
		return
	}

	recurs := slices.ContainsFunc(p.repaired, func(known lateSamples) bool {
		return max(current.lag, known.lag)-min(current.lag, known.lag) <= paceTolerance
	})
	p.repaired = append(p.repaired, current)
	if len(p.repaired) == 1 {
		p.pause = 0
	}
	if recurs {
		p.pause = min(2*max(p.pause, minPause), current.lag/2, maxPause)
		p.notBefore = now + p.pause
	}
}
