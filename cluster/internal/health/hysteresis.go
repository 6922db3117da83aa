package health

import (
	"cmp"
	"slices"
	"time"
)

// delays returns how long a cause must persist before it counts, and how long it must be absent before it is cleared.
//
// The onset outlasts the time in which the reports disagree after a node stops or starts. A cause that its
// source already debounces, or that ends with a single event, is cleared immediately.
func (c Cause) delays() (onset, recovery time.Duration) {
	switch c {
	case CauseDown, CauseIsolated:
		return 2 * time.Second, 0
	case CauseInbound, CauseOutbound:
		return 2 * time.Second, 10 * time.Second
	case CauseClock:
		return time.Second, 10 * time.Second
	case CauseLink, CauseAlertmanager, CauseTargets:
		return 5 * time.Second, 10 * time.Second
	case CauseSlow, causeDistant, CauseSlowDisk:
		return 5 * time.Second, 20 * time.Second
	case causeSlowerDisk:
		return 5 * time.Second, 2 * time.Minute
	case CauseUnstable:
		return time.Second, 10 * time.Second
	case CauseDiscovery:
		return 10 * time.Second, 0
	}
	return 0, 0
}

// history has the recent findings, by node and cause.
type history map[findingKey]finding

type findingKey struct {
	node  string
	cause Cause
}

type finding struct {
	detail      string
	first, last time.Time // when it was diagnosed
	confirmed   bool
}

// confirm adds a diagnosis to the history. It returns the new history, and the diagnosed records with the
// confirmed problems in place of the current ones.
func confirm(previous history, diagnosed map[string]Record, now time.Time) (history, map[string]Record) {
	next := history{}
	for key, f := range previous {
		_, isMember := diagnosed[key.node]
		_, recovery := key.cause.delays()
		if isMember && f.confirmed && now.Sub(f.last) < recovery {
			next[key] = f
		}
	}
	records := make(map[string]Record, len(diagnosed))
	for node, r := range diagnosed {
		for _, p := range r.Problems {
			key := findingKey{node, p.Cause}
			f, known := previous[key]
			if !known {
				f.first = now
			}
			onset, _ := p.Cause.delays()
			f.detail = p.Detail
			f.last = now
			f.confirmed = f.confirmed || now.Sub(f.first) >= onset
			next[key] = f
		}
		r.Problems = nil
		records[node] = r
	}
	for key, f := range next {
		if !f.confirmed {
			continue
		}
		r := records[key.node]
		switch key.cause {
		case causeDistant:
			r.distant = true
		case causeSlowerDisk:
			r.slowerDisk = true
		default:
			r.Problems = append(r.Problems, Problem{Cause: key.cause, Detail: f.detail, Since: f.first.UTC()})
			slices.SortFunc(r.Problems, func(a, b Problem) int { return cmp.Compare(a.Cause, b.Cause) })
		}
		records[key.node] = r
	}
	return next, records
}
