package exec

import (
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/schema"

	"github.com/strandline-db/strandline/shard/model"
)

// reserved are the labels that are dropped together with the metric name.
var reserved = []string{"__name__", "__type__", "__unit__"}

// grouping selects some of the labels of a series: those of its group in an aggregation, or its
// signature in vector matching.
type grouping struct {
	names   []string // sorted and unique
	without bool     // all other labels are selected
}

func groupingOf(names []string, without bool) grouping {
	return grouping{names: slices.Compact(slices.Sorted(slices.Values(names))), without: without}
}

// allLabels selects every label.
func allLabels() grouping { return grouping{without: true} }

func newGrouping(e *parser.AggregateExpr) grouping {
	if e.Without {
		return groupingOf(slices.Concat(e.Grouping, reserved), true)
	}
	return groupingOf(e.Grouping, false)
}

// newSignature selects the labels that must be equal for two series to match.
func newSignature(m *parser.VectorMatching) grouping {
	if m.On {
		return groupingOf(m.MatchingLabels, false)
	}
	return groupingOf(slices.Concat(m.MatchingLabels, reserved), true)
}

// selects reports whether the label is among the selected ones.
func (by grouping) selects(name string) bool { return slices.Contains(by.names, name) != by.without }

// selectsNone reports whether all series are in one group.
func (by grouping) selectsNone() bool { return !by.without && len(by.names) == 0 }

// keepsNames reports whether two groups can differ only in reserved labels.
func (by grouping) keepsNames() bool { return slices.ContainsFunc(reserved, by.selects) }

// intersect selects the labels that both groupings select.
func (by grouping) intersect(other grouping) grouping {
	switch {
	case by.without && other.without:
		return groupingOf(slices.Concat(by.names, other.names), true)
	case by.without:
		by, other = other, by
	}
	return grouping{names: slices.DeleteFunc(slices.Clone(by.names), func(name string) bool { return !other.selects(name) })}
}

// includes reports whether by selects every label that other selects.
func (by grouping) includes(other grouping) bool {
	both := by.intersect(other)
	return both.without == other.without && slices.Equal(both.names, other.names)
}

// key appends the selected labels of a series, as a canonical key.
func (by grouping) key(dst []byte, s *series) []byte {
	if by.selectsNone() {
		return dst
	}
	names := by.names
	for key := s.encoded(); len(key) > 0 && (by.without || len(names) > 0); {
		name, size := firstLabel(key)
		for len(names) > 0 && sortsBefore(names[0], name) {
			names = names[1:]
		}
		named := len(names) > 0 && names[0] == string(name)
		if named {
			names = names[1:]
		}
		if named != by.without && !(s.nameless && schema.IsMetadataLabel(string(name))) {
			dst = append(dst, key[:size]...)
		}
		key = key[size:]
	}
	return dst
}

// sortsBefore is a < b. The first byte usually decides, which avoids a call.
func sortsBefore(a string, b []byte) bool {
	if len(a) > 0 && len(b) > 0 && a[0] != b[0] {
		return a[0] < b[0]
	}
	return a < string(b)
}

// firstLabel returns the name and the encoded size of the first label of a canonical key. Unlike
// model.NextKeyLabel, it does not validate short labels.
func firstLabel(key []byte) (name []byte, size int) {
	if key[1] < 0x80 {
		return key[4 : 4+key[3]], 2 + int(key[1])
	}
	name, _, rest, _ := model.NextKeyLabel(key)
	return name, len(key) - len(rest)
}

// mergeKeys appends the labels of two canonical keys that have no name in common.
func mergeKeys(dst, a, b []byte) []byte {
	for len(a) > 0 && len(b) > 0 {
		nameA, sizeA := firstLabel(a)
		if nameB, sizeB := firstLabel(b); string(nameB) < string(nameA) {
			dst, b = append(dst, b[:sizeB]...), b[sizeB:]
		} else {
			dst, a = append(dst, a[:sizeA]...), a[sizeA:]
		}
	}
	return append(append(dst, a...), b...)
}

// groups numbers the groups of series in the order in which they first appear.
type groups struct {
	by   grouping
	at   map[string]int
	list []series // by number; initially without values
	// order is a hash of the first series of each group, in the order of the groups.
	order uint64
	last  int // the group of the previous series, which is often that of the next
	buf   []byte
}

func newGroups(by grouping) *groups { return &groups{by: by, at: map[string]int{}} }

// newBytes returns the memory of the group that of has just created, without its values.
func (x *groups) newBytes() int { return groupBytes + len(x.buf) }

// of returns the number of the group of a series.
func (x *groups) of(s *series) (k int, isNew bool) {
	x.buf = x.by.key(x.buf[:0], s)
	if len(x.list) > 0 && string(x.buf) == string(x.list[x.last].key) {
		return x.last, false
	}
	k, ok := x.at[string(x.buf)]
	if !ok {
		key := string(x.buf)
		k, x.at[key] = len(x.list), len(x.list)
		x.list = append(x.list, series{key: model.KeyBytes(key)})
		x.order = bits.RotateLeft64(x.order, 7)*0x9e3779b97f4a7c15 + xxhash.Sum64(s.encoded())
	}
	x.last = k
	return k, !ok
}
