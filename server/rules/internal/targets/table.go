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
	byHash    map[uint64]*Target    // by the hash of the labels
	byAddress map[Address][]*Target // only the addresses of irregular targets
	// labelUses counts the targets that have each label.
	labelUses func() map[labels.Label]uses
}

type uses struct{ all, irregular int }

func newTable(readAt time.Time, byHash map[uint64]*Target) *Table {
	t := &Table{readAt: readAt, byHash: byHash, byAddress: map[Address][]*Target{}}
	t.labelUses = sync.OnceValue(t.countLabels)

	for _, target := range byHash {
		if target.isIrregular() {
			t.byAddress[AddressOf(target.labels)] = nil
		}
	}
	for _, target := range byHash {
		address := AddressOf(target.labels)
		if list, ok := t.byAddress[address]; ok {
			t.byAddress[address] = append(list, target)
		}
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

// IsRegular reports whether no target is silent for any query.
func (t *Table) IsRegular() bool { return len(t.byAddress) == 0 }

// SilenceOf returns the target of a series if it is silent for a query, and otherwise nil.
//
// A series has the address of its target, but honor_labels lets it replace the other labels. Those of kube-state-metrics
// have the namespace and the pod that they describe. So its target is the one with which it has the most labels in
// common. If several are equally similar, one has probably replaced the others, and all of them must be silent.
func (t *Table) SilenceOf(series labels.Labels, q Query) (found *Target, silence Silence) {
	var best similarity
	allSilent := false
	for i, target := range t.byAddress[AddressOf(series)] {
		score := similarityOf(target.labels, series)
		if i > 0 && score.less(best) {
			continue
		}
		if i == 0 || best.less(score) {
			best = score
			found = nil
			allSilent = true
		}
		if target.timeline.Ended {
			continue
		}

		s, ok := target.Silence(q)
		allSilent = allSilent && (ok || target.isGone())
		if ok && (found == nil || s.Since.After(silence.Since)) {
			found = target
			silence = s
		}
	}

	if !allSilent {
		return nil, Silence{}
	}
	return found, silence
}

// isGone reports whether the target has been silent for the grace period.
func (t *Target) isGone() bool {
	return t.readAt.Sub(t.timeline.Due())-t.lag.usual > t.grace-t.timeline.Interval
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
	return s.equal < other.equal || s.equal == other.equal && s.different > other.different
}

// Sender returns the labels that name the sender of a silent target. Remote write does not mark external labels, so these
// are the labels that cover the most targets without covering a regular one. The result only has labels of the given
// series, because the reader of that series may not be allowed to see the others.
func (t *Table) Sender(target *Target, series labels.Labels) labels.Labels {
	var name []labels.Label
	most := 0
	target.labels.Range(func(l labels.Label) {
		count := t.labelUses()[l]
		if l.Name == commonmodel.MetricNameLabel || series.Get(l.Name) != l.Value || count.irregular < count.all || count.all < most {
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
