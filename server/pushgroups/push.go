package pushgroups

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"unsafe"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/metaowner"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// Sender is the client of a push.
type Sender struct {
	Team       string
	Scope      *scope.Scope
	Share      metaowner.Owner // whose limits apply
	IsOperator bool            // an admin without a scope, who can change every group
}

// Mode specifies what a push does with the previous series of its group.
type Mode int

// The modes of the methods PUT, POST and DELETE.
const (
	ReplaceGroup Mode = iota
	ReplaceMetrics
	DeleteGroup
)

// Push collects the samples of one request. It uses bounded memory.
type Push struct {
	mode        Mode
	sender      Sender
	grouping    labels.Labels
	groupingKey []byte // the same labels
	at          int64

	series   []series
	keys     []byte         // of series
	position map[string]int // in series, by key
	bytes    int            // of series
	tooLarge bool

	// These have hashes, because samples with their own timestamps are not limited.
	names map[uint64]bool // of the metrics in the request
	timed map[uint64]bool // of the keys of the series that have their own timestamps
}

// NewPush begins a push. at is the timestamp of its samples, in Unix milliseconds. The labels that the scope of the sender sets
// become grouping labels, so that each tenant has its own groups.
func NewPush(mode Mode, by Sender, grouping map[string]string, at int64) *Push {
	all := labels.NewBuilder(by.Scope.Fixed())
	by.Scope.Fixed().Range(func(l labels.Label) {
		if strings.HasPrefix(l.Name, "__") { // No path could specify it.
			all.Del(l.Name)
		}
	})
	for name, value := range grouping {
		if value != "" {
			all.Set(name, value)
		}
	}

	ls := all.Labels()
	return &Push{mode: mode, sender: by, grouping: ls, groupingKey: model.AppendKey(nil, ls), at: at, names: map[uint64]bool{}, timed: map[uint64]bool{}}
}

// Add copies the samples of a batch that have the timestamp of the push. Others describe their own time, so they are not repeated.
func (p *Push) Add(b *model.Batch) {
	p.addNames(b)
	if p.tooLarge {
		return
	}

	if p.position == nil {
		expected := min(len(b.Series), maxGroupSeries) + 1 // with TimeMetric
		p.position = make(map[string]int, expected)
		p.series = make([]series, 0, expected)
	}

	size := 0
	for i := range b.Series {
		size += len(b.Series[i].Key)
	}

	// The series refer to the earlier keys, so growing the buffer would keep both copies.
	size = min(size, maxGroupBytes)
	if size > cap(p.keys)-len(p.keys) {
		p.keys = make([]byte, 0, size)
	}

	for i := 0; i < len(b.Series) && !p.tooLarge; i++ {
		s := &b.Series[i]
		keys := p.appendWithGroupingLabels(p.keys, s.Key)
		key := slices.Clip(keys[len(p.keys):])
		if x, isCurrent := p.currentValue(b, s); isCurrent {
			x.key = key
			p.keys = keys
			p.put(x)
		} else {
			remember(p.timed, key)
		}
	}
}

// addNames records the metrics that a batch replaces.
func (p *Push) addNames(b *model.Batch) {
	// A histogram or a summary replaces all series of its name, even if it no longer has some of them.
	for _, m := range b.Metadata {
		remember(p.names, []byte(m.Metric))
		for _, suffix := range temporality.FamilySuffixes(m.Type) {
			remember(p.names, []byte(m.Metric+suffix))
		}
	}

	var previous []byte
	for i := range b.Series {
		if name := model.KeyValue(b.Series[i].Key, commonmodel.MetricNameLabel); !bytes.Equal(name, previous) {
			remember(p.names, name)
			previous = name
		}
	}
}

// remember adds the hash of a text to a set, unless that is larger than any group needs.
func remember(set map[uint64]bool, text []byte) {
	if len(set) < 8*maxGroupSeries {
		set[model.HashKey(text)] = true
	}
}

// currentValue returns the sample of a series that has the timestamp of the push.
func (p *Push) currentValue(b *model.Batch, s *model.BatchSeries) (x series, found bool) {
	for k := s.From; k < s.To; k++ {
		if b.T[k] == p.at {
			x = series{pushedAt: p.at, start: b.StartAt(k), value: b.V[k]}
			found = true
		}
	}
	for k := s.HFrom; k < s.HTo; k++ {
		if h := &b.Hist[k]; h.T == p.at {
			x = series{pushedAt: p.at, start: h.ST, histogram: encodeHistogram(h)}
			found = true
		}
	}
	return x, found
}

// appendWithGroupingLabels appends a key with the grouping labels that it lacks, which are those of the sender's scope. The
// series then stays the same if a sender with another scope continues the group.
func (p *Push) appendWithGroupingLabels(dst, key []byte) []byte {
	unread := key
	for added := p.groupingKey; len(added) > 0; {
		name, _, nextAdded, _ := model.NextKeyLabel(added)
		own, _, nextOwn, ok := model.NextKeyLabel(unread)
		for ok && bytes.Compare(own, name) < 0 {
			unread = nextOwn
			own, _, nextOwn, ok = model.NextKeyLabel(unread)
		}

		if !bytes.Equal(own, name) {
			dst = append(dst, key[:len(key)-len(unread)]...)
			dst = append(dst, added[:len(added)-len(nextAdded)]...)
			key = unread
		}
		added = nextAdded
	}
	return append(dst, key...)
}

func (p *Push) put(x series) {
	p.bytes += x.size()
	if p.bytes > maxGroupBytes || len(p.series) > maxGroupSeries+1 { // TimeMetric does not count.
		p.tooLarge = true
		return
	}

	if i, isRepeated := p.position[string(x.key)]; isRepeated {
		p.series[i] = x
		return
	}
	p.position[unsafe.String(unsafe.SliceData(x.key), len(x.key))] = len(p.series) // Keys never change.
	p.series = append(p.series, x)
}

// has reports whether the push has a current value for a series.
func (p *Push) has(key []byte) bool {
	_, found := p.position[string(key)]
	return found
}

// recordKey returns the key of the sender's own record. Other teams can have groups with the same labels.
func (p *Push) recordKey() string {
	sum := sha256.Sum256([]byte(p.sender.Team + "\n" + p.sender.Scope.String()))
	return fmt.Sprintf("%s%x", prefixOf(p.grouping), sum[:8])
}

// mayChange reports whether the push can replace or delete a group with its labels. That is not only the sender's own record,
// because a group must survive a change of its scope, and the introduction of teams.
func (p *Push) mayChange(g *group, keys keyMapper) bool {
	switch {
	case p.sender.IsOperator || g.key == p.recordKey():
		return true
	case g.Team != "" && g.Team != p.sender.Team: // The scopes of teams can overlap.
		return false
	}
	return keys.isWithin(g, p.sender.Scope)
}

// result returns the group that replaces some previous ones. It has no series if the push deletes them.
func (p *Push) result(previous []*group) *group {
	next := &group{key: p.recordKey(), header: header{
		Labels: p.grouping.Map(), Team: p.sender.Team, Scope: p.sender.Scope.String(), Share: p.sender.Share.Suffix(), PushedAt: p.at}}
	next.series = slices.Clip(p.series)
	if p.mode != ReplaceMetrics {
		return next
	}

	kept := map[string]bool{}
	for _, g := range previous {
		for _, x := range g.series {
			if !p.has(x.key) && !kept[string(x.key)] && !p.names[model.HashKey(x.name())] {
				kept[string(x.key)] = true
				next.series = append(next.series, x)
			}
		}
	}
	return next
}
