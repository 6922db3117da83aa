package assign

import (
	"context"

	"github.com/strandline-db/strandline/server/httpjson"
)

// The previous release has no deltas. This file lets it be a member or the leader of a cluster with this release.

// callFullReport is sent by the leader. Its query is the last known fullReport.Revision.
var callFullReport = httpjson.Call[uint64, fullReport]{Path: "/assign/report", Timeout: requestTimeout}

// fullReport is the state of a node, with all its units.
type fullReport struct {
	nodeState
	Revision uint64            // changes with Shares, except for the costs
	Shares   *[kinds]fullShare // nil if the leader has this revision
	// Unhealthy means that Leaving is set only because the node is unhealthy. The leader uses Cluster.Penalty for that.
	Unhealthy bool `json:",omitempty"`
	// HasDeltas is set if the node also serves callReport.
	HasDeltas bool
}

// fullShare is the encoding of a share in a fullReport.
type fullShare struct {
	Offers  map[uint64]uint64  // versions by ID
	Running map[uint64]float64 // costs by ID
	Sources map[uint64]Source  `json:",omitempty"`
}

// fullReport serves callFullReport.
func (m *Member) fullReport(known uint64) fullReport {
	m.lock()
	defer m.mu.Unlock()
	r := fullReport{nodeState: m.reportStateLocked(), Revision: m.mu.revision, HasDeltas: true}
	if known == r.Revision {
		return r
	}
	r.Shares = new([kinds]fullShare)
	for kind, w := range m.work {
		s := fullShare{Offers: make(map[uint64]uint64, len(w.offers)), Running: w.runningLocked(w.costs), Sources: w.sources}
		for id, version := range w.offers {
			s.Offers[id] = version ^ m.mu.settings
		}
		r.Shares[kind] = s
	}
	return r
}

// requestFullReport requests a fullReport, and converts it to a report.
func requestFullReport(ctx context.Context, c Cluster, name string, known uint64) (report, error) {
	full, err := callFullReport.OnNode(ctx, c, name, known)
	if err != nil {
		return report{}, err
	}
	r := report{nodeState: full.nodeState}
	r.Leaving = full.Leaving && !full.Unhealthy
	if !full.HasDeltas {
		r.fullRevision = full.Revision
	}
	if full.Shares != nil {
		for kind, s := range full.Shares {
			for i, l := range newShare(s.Offers, 0, s.Running, s.Sources) {
				r.Deltas[kind][i] = fullDelta(l)
			}
		}
	}
	return r, nil
}
