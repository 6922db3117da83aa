package budget

import (
	"cmp"
	"slices"
)

// Usage is the memory of some reads, and their number in each State.
type Usage struct {
	Bytes   int64 `json:"bytes"`
	Queued  int   `json:"queued"`
	Running int   `json:"running"`
	Waiting int   `json:"waiting"`
	Sending int   `json:"sending"`
	Holding int   `json:"holding"`
}

// Add adds x to u.
func (u *Usage) Add(x Usage) {
	*u = Usage{u.Bytes + x.Bytes, u.Queued + x.Queued, u.Running + x.Running, u.Waiting + x.Waiting, u.Sending + x.Sending, u.Holding + x.Holding}
}

// ByState returns the counters of u.
func (u *Usage) ByState() map[State]*int {
	return map[State]*int{Queued: &u.Queued, Running: &u.Running, Waiting: &u.Waiting, Sending: &u.Sending, Holding: &u.Holding}
}

// ClientUsage is the usage of one client.
type ClientUsage struct {
	Class  Class
	Client string
	Usage
}

// Clients returns the usage of each client that has a read, most memory first.
func (s Status) Clients() (all []ClientUsage) {
	index := map[clientKey]int{}
	for _, r := range s.Reads {
		key := clientKey{r.Class, r.Client}
		if _, ok := index[key]; !ok {
			index[key], all = len(all), append(all, ClientUsage{Class: r.Class, Client: r.Client})
		}
		c := &all[index[key]]
		c.Bytes += r.Bytes
		*c.ByState()[r.State]++
	}
	slices.SortStableFunc(all, func(x, y ClientUsage) int { return cmp.Compare(y.Bytes, x.Bytes) })
	return all
}
