package health

import "time"

// Report is what a node observes about itself and its links to the other nodes. It is sent as JSON.
type Report struct {
	Life     uint64 `json:"life"`               // random ID of the process
	Starting bool   `json:"starting,omitempty"` // the node does not serve requests yet
	DiskFull bool   `json:"diskFull,omitempty"`
	// WrongClock is the result of Monitor.Time, so that all nodes agree about a clock near the tolerance.
	WrongClock bool `json:"wrongClock,omitempty"`
	// DiskCritical reports that the disk is so full that the node rejects replicated samples.
	DiskCritical bool `json:"diskCritical,omitempty"`
	// Recent reports that the process is younger than outageWindow, so Link.Outages can be too low.
	Recent bool `json:"recent,omitempty"`
	// SpareBytes is the free disk space above min-free-bytes. It is nil if free space is not checked.
	SpareBytes *int64 `json:"spareBytes,omitempty"`
	// Fsync is zero while it is unknown.
	Fsync FsyncTime `json:"fsync,omitzero"`
	Conditions
	// Links omits the nodes about which there is not enough evidence yet.
	Links map[string]Link `json:"links,omitempty"`
}

// Conditions are the problems that a node detects outside of its storage. An empty string means that there is no
// problem. The texts are shown to users, so they must not contain secrets.
type Conditions struct {
	Alertmanager string `json:"alertmanager,omitempty"` // why no Alertmanager accepts its alerts
	Discovery    string `json:"discovery,omitempty"`    // why its service discovery has not synchronized
	Targets      string `json:"targets,omitempty"`      // the scrape targets that it cannot reach, although other nodes can
	// Discovering is set while Discovery is expected to improve, because the node has just started. It distinguishes
	// such a node from the others if one provider fails on all of them.
	Discovering bool `json:"discovering,omitempty"`
}

// Link is the state of the connection that one node opens to another.
type Link struct {
	Failing   bool          `json:"failing,omitempty"`
	Flapping  bool          `json:"flapping,omitempty"`  // it has been interrupted repeatedly
	Outages   int           `json:"outages,omitempty"`   // the total weight of the recent interruptions
	RoundTrip time.Duration `json:"roundTrip,omitempty"` // the minimum of the recent probes
}

// Cause is the kind of a problem.
type Cause string

// The causes. They are label values of a metric, so they must not change.
const (
	CauseDown         Cause = "down"         // no node can reach it, or it is starting
	CauseIsolated     Cause = "isolated"     // the observing node has no contact with any other
	CauseOutbound     Cause = "outbound"     // it cannot connect to most nodes
	CauseInbound      Cause = "inbound"      // most nodes cannot connect to it
	CauseLink         Cause = "link"         // a link between it and another node fails
	CauseUnstable     Cause = "unstable"     // it pauses or restarts repeatedly
	CauseSlow         Cause = "slow"         // its round-trip time is far above that of the others
	CauseClock        Cause = "clock"        // its clock differs from the median
	CauseDisk         Cause = "disk"         // its disk is nearly full
	CauseSlowDisk     Cause = "slow-disk"    // its fsync time is far above that of the others
	CauseAlertmanager Cause = "alertmanager" // see Conditions
	CauseDiscovery    Cause = "discovery"    // see Conditions
	CauseTargets      Cause = "targets"      // see Conditions
)

// causeDistant means that a node is so far from the others that it should not lead. That can be intended, so
// it is not reported as a problem.
const causeDistant Cause = "distant"

// causeSlowerDisk means that a node should not lead, because its disk is slower than the others or recently was. It is
// not reported either. It begins at a lower threshold than CauseSlowDisk and lasts longer, so that leadership does not
// return between two episodes, and a brief episode still raises no alert.
const causeSlowerDisk Cause = "slower-disk"

// Problem is a reason why a node is unhealthy.
type Problem struct {
	Cause Cause `json:"cause"`
	// Detail completes a sentence whose subject is the node, such as "cannot connect to n1, n2".
	Detail string    `json:"detail"`
	Since  time.Time `json:"since"`
}

// Record is the health of one node. The zero value is that of a healthy node.
type Record struct {
	Problems        []Problem `json:"problems,omitempty"`
	CannotReach     []string  `json:"cannotReach,omitempty"`     // the nodes to which it cannot connect
	UnreachableFrom []string  `json:"unreachableFrom,omitempty"` // the nodes that cannot connect to it
	RoundTrip       float64   `json:"roundTripSeconds"`          // the median from the other nodes; 0 if unknown
	ClockOffset     float64   `json:"clockOffsetSeconds"`        // positive if it is ahead of the median; 0 if unknown
	SpareBytes      *int64    `json:"spareBytes,omitempty"`      // see Report
	DiskCritical    bool      `json:"-"`                         // see Report

	distant      bool // see causeDistant
	slowerDisk   bool // see causeSlowerDisk
	keepsWriting bool // see KeepsWriting
}

// Has reports whether the node has a problem with the cause.
func (r Record) Has(cause Cause) bool {
	for _, p := range r.Problems {
		if p.Cause == cause {
			return true
		}
	}
	return false
}
