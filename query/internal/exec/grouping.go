package exec

import (
	"slices"
	"unsafe"

	"github.com/prometheus/prometheus/promql/parser"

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
func (by grouping) selects(name string) bool {
	_, isListed := slices.BinarySearch(by.names, name)
	return isListed != by.without
}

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
	return by.intersect(other).equal(other)
}

func (by grouping) equal(other grouping) bool {
	return by.without == other.without && slices.Equal(by.names, other.names)
}

// fingerprint returns that of the selected labels of a series, and leaves their key in buf.
func (by grouping) fingerprint(s *series, buf *[]byte) uint64 {
	*buf = by.key((*buf)[:0], s)
	return model.Fingerprint(*buf)
}

// key appends the selected labels of a series, as a canonical key.
func (by grouping) key(dst []byte, s *series) []byte {
	if by.selectsNone() {
		return dst
	}

	names := by.names
	for cursor := s.cursor(); by.without || len(names) > 0; {
		label := cursor.Next()
		if label == "" {
			break
		}

		name := nameOf(label)
		for len(names) > 0 && sortsBefore(names[0], name) {
			names = names[1:]
		}
		named := len(names) > 0 && names[0] == name
		if named {
			names = names[1:]
		}

		if named != by.without && !s.drops(name) {
			dst = append(dst, label...)
		}
	}
	return dst
}

// sortsBefore is a < b. The first byte usually decides, which avoids a call.
func sortsBefore(a, b string) bool {
	if len(a) > 0 && len(b) > 0 && a[0] != b[0] {
		return a[0] < b[0]
	}
	return a < b
}

// nameOf returns the name of a label that is encoded as in a canonical key. Unlike model.NextKeyLabel, it does not
// validate short labels.
func nameOf(label string) string {
	if label[1] < 0x80 {
		return label[4 : 4+label[3]]
	}
	return nameOfLong(label)
}

func nameOfLong(label string) string {
	name, _, _, _ := model.NextKeyLabel(model.KeyBytes(label))
	return unsafe.String(unsafe.SliceData(name), len(name))
}

// mergeKeys appends the labels of two canonical keys that have no name in common.
func mergeKeys(dst, a, b []byte) []byte {
	cursorA, cursorB := model.NewKeyCursor(a), model.NewKeyCursor(b)
	labelA, labelB := cursorA.Next(), cursorB.Next()
	for labelA != "" || labelB != "" {
		if labelA == "" || labelB != "" && sortsBefore(nameOf(labelB), nameOf(labelA)) {
			dst = append(dst, labelB...)
			labelB = cursorB.Next()
		} else {
			dst = append(dst, labelA...)
			labelA = cursorA.Next()
		}
	}
	return dst
}

// groups numbers the groups of series in the order in which they first appear.
type groups struct {
	by      *projection
	numbers table
	list    []series // by number; initially without values
	// order is a hash of the first series of each group, in the order of the groups.
	order uint64
}

func (ev *evaluation) newGroups(by grouping) *groups {
	return &groups{by: ev.newProjection(by), numbers: ev.newTable()}
}

// newBytes returns the memory of the group that of has just created, without its values.
func (x *groups) newBytes() int { return groupBytes + len(x.list[len(x.list)-1].key) }

// of returns the number of the group of a series.
func (x *groups) of(s *series) (k int, isNew bool) {
	k, isNew = x.numbers.number(x.by.of(s))
	if isNew {
		x.list = x.by.ev.pools.series.append(x.list, x.by.selected(s))
		x.order = combineFingerprints(x.order, s.fingerprint())
	}
	return k, isNew
}

// finish returns the groups, and releases the rest.
func (x *groups) finish() []series {
	x.numbers.release()
	list := x.list
	x.list = nil
	return list
}

// discard releases the groups.
func (x *groups) discard() { x.by.ev.pools.series.put(x.finish()) }
