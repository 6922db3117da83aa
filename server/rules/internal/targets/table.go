package targets

import (
	"sync"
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
	// labelUses counts the targets that have each label.
	labelUses func() map[labels.Label]uses
}

type uses struct{ all, overdue, irregular int }

func newTable(readAt time.Time, byHash map[uint64]*Target) *Table {
	t := &Table{readAt: readAt, byHash: byHash, byAddress: map[Address][]*Target{}}
	t.labelUses = sync.OnceValue(t.countLabels)

	for _, target := range byHash {
		address := AddressOf(target.labels)
		t.byAddress[address] = append(t.byAddress[address], target)
	}
	return t
}

func (t *Table) countLabels() map[labels.Label]uses {
	counts := map[labels.Label]uses{}
	for _, target := range t.byHash {
		if target.timeline.Ended {
			continue
		}
		isIrregular := target.isIrregular()
		target.labels.Range(func(l labels.Label) {
			count := counts[l]
			count.all++
			if target.isOverdue() {
				count.overdue++
			}
			if isIrregular {
				count.irregular++
			}
			counts[l] = count
		})
	}
	return counts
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

// Sender returns the labels that name the sender of a silent target. Remote write does not mark external labels, so these
// are the labels that cover the most targets without covering a regular one. The result only has labels of the given
// series, because the reader of that series may not be allowed to see the others.
func (t *Table) Sender(target *Target, series labels.Labels) labels.Labels {
	hasStopped := target.isOverdue() && target.timeline.Last.Equal(target.pause.lastSample)
	isExclusive := func(count uses) bool {
		if hasStopped { // After an outage, all targets are irregular.
			return count.overdue == count.all
		}
		return count.irregular == count.all
	}

	var name []labels.Label
	most := 0
	target.labels.Range(func(l labels.Label) {
		count := t.labelUses()[l]
		if l.Name == commonmodel.MetricNameLabel || series.Get(l.Name) != l.Value || !isExclusive(count) || count.all < most {
			return
		}
		if count.all > most {
			most = count.all
			name = nil
		}
		name = append(name, l)
	})

	if len(name) == 0 {
		return series.MatchLabels(true, commonmodel.InstanceLabel, commonmodel.JobLabel)
	}
	return labels.New(name...)
}
