package targets

import (
	"iter"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

// Address has the labels that a target shares with all of its series. The targets of different senders can have the same.
type Address struct{ Job, Instance string }

// AddressOf returns the address of a target or a series.
func AddressOf(ls labels.Labels) Address {
	return Address{Job: ls.Get(commonmodel.JobLabel), Instance: ls.Get(commonmodel.InstanceLabel)}
}

// Table has the targets of one read. It is safe for concurrent use.
type Table struct {
	readAt    time.Time
	byHash    map[uint64]*Target // by the hash of the labels
	byAddress map[Address][]*Target
	// isTruncated means that there are more than maxTargets.
	isTruncated bool
}

func newTable(readAt time.Time, byHash map[uint64]*Target) *Table {
	t := &Table{readAt: readAt, byHash: byHash, byAddress: map[Address][]*Target{}}
	for _, target := range byHash {
		address := AddressOf(target.labels)
		t.byAddress[address] = append(t.byAddress[address], target)
	}
	return t
}

// IsCurrent reports whether the latest reads have succeeded.
func (t *Table) IsCurrent(now time.Time) bool { return now.Sub(t.readAt) < 2*maxRest }

// IsComplete reports whether the table is current, and has all targets.
func (t *Table) IsComplete(now time.Time) bool { return t.IsCurrent(now) && !t.isTruncated }

// State describes a target independently of any query.
type State struct {
	Labels   labels.Labels
	Last     time.Time // of its latest sample or stale marker
	Interval time.Duration
	Ended    bool
	// Silent means that its samples are much later than usual, but not for the grace period yet.
	Silent bool
}

func (t *Target) state() State {
	isSilent := t.timeline.measured && t.pause.seenAt.Equal(t.readAt) && !t.isGone()
	return State{Labels: t.labels, Last: t.timeline.Last, Interval: t.timeline.Interval, Ended: t.timeline.Ended, Silent: isSilent}
}

// Lookup returns the target whose labels have a hash.
func (t *Table) Lookup(hash uint64) (_ State, ok bool) {
	target, ok := t.byHash[hash]
	if !ok {
		return State{}, false
	}
	return target.state(), true
}

// All returns the targets in no particular order.
func (t *Table) All() iter.Seq[State] {
	return func(yield func(State) bool) {
		for _, target := range t.byHash {
			if !yield(target.state()) {
				return
			}
		}
	}
}

// Silent returns the addresses of the targets that are silent for a query, and the earliest Silence.LastSample.
func (t *Table) Silent(q Query) (addresses []Address, earliest time.Time) {
	earliest = q.At
	for address, list := range t.byAddress {
		isSilent := false
		for _, target := range list {
			s, ok := target.Silence(q)
			isSilent = isSilent || ok
			if ok && s.LastSample.Before(earliest) {
				earliest = s.LastSample
			}
		}
		if isSilent {
			addresses = append(addresses, address)
		}
	}
	return addresses, earliest
}

// targetsOf returns the targets from which a series can be.
//
// A series has the address of its target, but honor_labels lets it replace the other labels. Those of kube-state-metrics
// have the namespace and the pod that they describe. So its target is the one with which it has the most labels in common.
// A target whose labels it has without exception takes precedence, so that the up of another team cannot displace that one.
func (t *Table) targetsOf(series labels.Labels) []*Target {
	list := t.byAddress[AddressOf(series)]
	if len(list) <= 1 {
		return list
	}

	var found []*Target
	var best similarity
	for _, target := range list {
		score := similarityOf(target.labels, series)
		if found == nil || best.less(score) {
			best = score
			found = append(found[:0], target)
		} else if score == best {
			found = append(found, target)
		}
	}
	return found
}

// Status is what the target of a series shows about it.
type Status struct {
	// Silent is the target if it is silent, and otherwise nil.
	Silent  *Target
	Silence Silence
	// Lag is the maximum by which the samples are later than their interval while their sender is always late, or 0.
	Lag time.Duration
}

// StatusOf returns the status of a series for a query. If several targets are equally similar to it, one has probably
// replaced the others, so all of them must be silent.
func (t *Table) StatusOf(series labels.Labels, q Query) (status Status) {
	allSilent := true
	for _, target := range t.targetsOf(series) {
		if target.timeline.Ended {
			continue
		}
		if target.isLate() {
			status.Lag = max(status.Lag, target.lag.usual+target.slack())
		}

		s, ok := target.Silence(q)
		allSilent = allSilent && (ok || target.isGone())
		if ok && (status.Silent == nil || s.Since.After(status.Silence.Since)) {
			status.Silent = target
			status.Silence = s
		}
	}

	if !allSilent {
		return Status{Lag: status.Lag}
	}
	return status
}

// similarity counts the labels of a target that a series has with the same value, and those that it does not.
type similarity struct{ equal, different int }

func similarityOf(target, series labels.Labels) (s similarity) {
	target.Range(func(l labels.Label) {
		switch {
		case l.Name == commonmodel.MetricNameLabel:
		case series.Get(l.Name) == l.Value:
			s.equal++
		default:
			s.different++
		}
	})
	return s
}

func (s similarity) less(other similarity) bool {
	if isExact := s.different == 0; isExact != (other.different == 0) {
		return !isExact
	}
	return s.equal < other.equal || s.equal == other.equal && s.different > other.different
}
