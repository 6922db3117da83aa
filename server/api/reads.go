package api

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// maxListedReads limits the reads in the response of status/reads.
const maxListedReads = 100

// readsStatus is the response of status/reads. It describes only this node.
type readsStatus struct {
	Node          string        `json:"node,omitempty"`
	CapacityBytes int64         `json:"capacityBytes"` // 0: no limit
	Slots         int           `json:"slots"`         // per class
	Total         budget.Usage  `json:"total"`
	Failures      readFailures  `json:"failures"` // since startup
	Clients       []clientUsage `json:"clients"`  // most memory first
	Reads         []activeRead  `json:"reads"`    // most memory first
}

type readFailures struct {
	TooLarge     int64 `json:"tooLarge"`
	NoMemory     int64 `json:"noMemory"`
	QueueFull    int64 `json:"queueFull"`
	QueueTimeout int64 `json:"queueTimeout"`
	Evicted      int64 `json:"evicted"`
}

type clientUsage struct {
	Class  string `json:"class"`  // client, peer or rule
	Client string `json:"client"` // a user, a token or an address
	budget.Usage
}

type activeRead struct {
	ID      string       `json:"id"`
	Class   string       `json:"class"`
	Client  string       `json:"client"`
	What    string       `json:"what"`  // an expression, or a path with its selectors
	State   budget.State `json:"state"` // queued, running, waiting, sending or holding
	Seconds float64      `json:"seconds"`
	Bytes   int64        `json:"bytes"`
}

func (a *API) readsStatus(context.Context, *form) (*answer, error) {
	s, now := a.opts.Budget.Status(), a.opts.Clock.Now()
	out := readsStatus{Node: a.opts.Node.NodeName(), Slots: s.Slots, Failures: readFailures(s.Failures), Clients: []clientUsage{}, Reads: []activeRead{}}
	if s.Capacity < math.MaxInt64 {
		out.CapacityBytes = s.Capacity
	}
	for _, c := range s.Clients() {
		out.Total.Add(c.Usage)
		out.Clients = append(out.Clients, clientUsage{c.Class.String(), c.Client, c.Usage})
	}
	slices.SortStableFunc(s.Reads, func(x, y budget.ReadStatus) int { return cmp.Compare(y.Bytes, x.Bytes) })
	for _, r := range s.Reads[:min(len(s.Reads), maxListedReads)] {
		out.Reads = append(out.Reads, activeRead{fmt.Sprintf("%016x", r.ID), r.Class.String(), r.Client, fmt.Sprintf("%.1000s", r.What),
			r.State, now.Sub(r.Since).Seconds(), r.Bytes})
	}
	return reflected(out), nil
}
