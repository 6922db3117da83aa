package ingest

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// This file is the only path from the labels of a text to a series key. The scanner of each format lists the labels of a line
// as they were sent, as strings that refer to its input, and keyBuilder copies their bytes once, into the key.

// extraLabel is a label that a URL parameter adds to every series.
type extraLabel struct {
	labels.Label
	// override replaces the series' own label of that name, or removes it if Value is empty.
	override bool
}

// seriesKey is the result of a keyBuilder.
type seriesKey struct {
	bytes   []byte // canonical, unless invalid is set
	invalid error
	// discarded is a hash of the labels that bytes does not show as they were sent. If two equal keys differ in it, they were
	// sent as different series.
	discarded uint64
	// bytes[nameFrom:nameTo] is the label with the metric name. Both are 0 if an extra label overrides it.
	nameFrom, nameTo int
}

// set copies another key.
func (k *seriesKey) set(other *seriesKey) {
	buffer := k.bytes[:0]
	*k = *other
	k.bytes = append(buffer, other.bytes...)
}

// setRenamed copies another key with a different metric name, which must be valid.
func (k *seriesKey) setRenamed(other *seriesKey, name string) {
	if other.nameTo == 0 {
		k.set(other)
		return
	}

	key := append(k.bytes[:0], other.bytes[:other.nameFrom]...)
	key = model.AppendKeyLabel(key, metricName, name)
	k.nameFrom = other.nameFrom
	k.nameTo = len(key)
	k.bytes = append(key, other.bytes[other.nameTo:]...)
	k.invalid = other.invalid
	k.discarded = other.discarded
}

// discard adds a label to k.discarded. The order of the calls has no effect.
func (k *seriesKey) discard(l *labels.Label) {
	k.discarded += (xxhash.Sum64String(l.Name) | 1) * xxhash.Sum64String(l.Value)
}

// keyBuilder builds the keys of one text. The zero value is ready for use.
type keyBuilder struct {
	// keepsLast uses the last value of a repeated label. Otherwise, such a series is invalid.
	keepsLast bool

	extra     []extraLabel // sorted by name, without duplicates
	extraSize int64        // in a key, in bytes

	order []int32 // the positions of the last labels, sorted by name
}

func (b *keyBuilder) setExtra(extra []extraLabel) {
	b.extra = extra
	b.extraSize = 0
	for _, x := range extra {
		b.extraSize += int64(labelSize(x.Name, x.Value))
	}
}

// build sets k to the key with some labels in any order and the extra labels. It omits labels with empty values, and reuses
// the memory of k.
func (b *keyBuilder) build(k *seriesKey, ls []labels.Label) {
	hasRepeats := b.write(k, ls)

	// The labels are sorted and have values, so only these cases remain for model.CheckKey.
	switch {
	case k.nameTo == 0 && !hasName(k.bytes):
		k.invalid = errNoName()
	case hasRepeats || len(ls) > 0 && ls[b.order[0]].Name == "" || !utf8.Valid(k.bytes):
		k.invalid = model.CheckKey(k.bytes)
	}
}

// write is build without the validation. It reports whether a name is repeated.
func (b *keyBuilder) write(k *seriesKey, ls []labels.Label) (hasRepeats bool) {
	hasRepeats = b.sort(ls)
	*k = seriesKey{bytes: k.bytes[:0]}

	key, extra := k.bytes, b.extra
	for i, position := range b.order {
		l := &ls[position]
		if hasRepeats && b.keepsLast && i+1 < len(ls) && ls[b.order[i+1]].Name == l.Name {
			k.discard(l)
			continue
		}

		for len(extra) > 0 && extra[0].Name < l.Name {
			key = extra[0].appendTo(key)
			extra = extra[1:]
		}
		if len(extra) > 0 && extra[0].Name == l.Name {
			x := &extra[0]
			extra = extra[1:]
			k.discard(l)
			if x.override || l.Value == "" {
				key = x.appendTo(key)
				continue
			}
		} else if l.Value == "" {
			k.discard(l)
			continue
		}

		from := len(key)
		key = model.AppendKeyLabel(key, l.Name, l.Value)
		if l.Name == metricName {
			k.nameFrom = from
			k.nameTo = len(key)
		}
	}
	for i := range extra {
		key = extra[i].appendTo(key)
	}
	k.bytes = key
	return hasRepeats
}

func (x *extraLabel) appendTo(key []byte) []byte {
	if x.Value == "" {
		return key
	}
	return model.AppendKeyLabel(key, x.Name, x.Value)
}

// sort sets b.order, and reports whether a name is repeated. It starts with the order of the previous labels, because
// consecutive lines mostly have the same names.
func (b *keyBuilder) sort(ls []labels.Label) (hasRepeats bool) {
	if len(b.order) != len(ls) {
		b.order = slices.Grow(b.order[:0], len(ls))
		for i := range int32(len(ls)) {
			b.order = append(b.order, i)
		}
	}
	if b.isAscending(ls) {
		return false
	}

	slices.SortFunc(b.order, func(x, y int32) int { return cmp.Or(strings.Compare(ls[x].Name, ls[y].Name), int(x-y)) })
	return !b.isAscending(ls)
}

func (b *keyBuilder) isAscending(ls []labels.Label) bool {
	for i := 1; i < len(b.order); i++ {
		x, y := ls[b.order[i-1]].Name, ls[b.order[i]].Name
		firstByteDecides := x != "" && y != "" && x[0] < y[0]
		if !firstByteDecides && x >= y {
			return false
		}
	}
	return true
}

// hashWithout returns a hash of some labels in any order, without the metric name and one other label. buf is scratch memory,
// which it also returns.
func (b *keyBuilder) hashWithout(buf []byte, ls []labels.Label, name string) (uint64, []byte) {
	b.sort(ls)
	buf = buf[:0]
	for _, position := range b.order {
		if l := &ls[position]; l.Name != metricName && l.Name != name {
			buf = model.AppendKeyLabel(buf, l.Name, l.Value)
		}
	}
	return xxhash.Sum64(buf), buf
}

// BuildKey returns the key of a series whose labels are in any order, for a text format that another package reads. It omits
// labels with empty values. The error wraps model.ErrBadLabels.
func BuildKey(ls []labels.Label) ([]byte, error) {
	var key seriesKey
	new(keyBuilder).build(&key, ls)
	return key.bytes, key.invalid
}

// exemplarKey returns the labels of an exemplar as a key. The storage validates it.
func exemplarKey(ls []labels.Label) []byte {
	var key seriesKey
	new(keyBuilder).write(&key, ls)
	return key.bytes
}
