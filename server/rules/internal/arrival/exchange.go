package arrival

import (
	"maps"
	"slices"
)

// Cursors has the Report.Sequence that a node has last received from each Report.Process.
type Cursors map[string]uint64

// Report has the arrivals of the samples that one node has received.
type Report struct {
	Process  string               `json:"process"`
	Sequence uint64               `json:"sequence"`
	Groups   map[uint64][]Arrival `json:"groups,omitempty"`
	Links    []Link               `json:"links,omitempty"`
}

// Link means that one group reads the results of another.
type Link struct {
	Reader uint64 `json:"reader"`
	Writer uint64 `json:"writer"`
	Upstream
}

// Cursors returns the argument for the Report of another node.
func (t *Tracker) Cursors() Cursors {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.mu.peers)
}

// Report returns the arrivals at this node that another one does not have.
func (t *Tracker) Report(known Cursors) Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := Report{Process: t.id, Sequence: t.mu.sequence, Groups: map[uint64][]Arrival{}}
	for id, h := range t.mu.histories {
		if own := slices.DeleteFunc(h.after(known[t.id]), func(a Arrival) bool { return a.remote }); len(own) > 0 {
			r.Groups[id] = own
		}
		for writer, u := range h.upstream {
			if u.sequence > known[t.id] {
				r.Links = append(r.Links, Link{Reader: id, Writer: writer, Upstream: u})
			}
		}
	}
	return r
}

// Merge adds the reports of the other nodes. A node that is missing sends all of its arrivals again next time.
func (t *Tracker) Merge(reports []Report) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.peers = Cursors{}
	for _, r := range reports {
		t.mu.peers[r.Process] = r.Sequence
		for _, l := range r.Links {
			if h := t.mu.histories[l.Reader]; h != nil {
				h.addUpstream(l.Writer, l.Upstream, 0)
			}
		}
		for id, list := range r.Groups {
			h := t.mu.histories[id]
			if h == nil {
				continue
			}
			for _, a := range list {
				a.remote = true
				t.addLocked(h, a)
			}
		}
	}
}
