package model

import (
	"encoding/binary"
	"unsafe"

	"github.com/prometheus/prometheus/model/labels"
)

// KeyCursor reads the labels of a key one at a time, and copies nothing. The key is either a canonical key or a list of
// label numbers, so a reader that needs only some labels of a series never builds its key. Copying a cursor saves its
// position. The zero value has no labels.
type KeyCursor struct {
	rest       []byte
	dictionary *[]string // nil if rest is a canonical key
}

// NewKeyCursor returns a cursor for a canonical key, which must not be modified afterwards.
func NewKeyCursor(key []byte) KeyCursor { return KeyCursor{rest: key} }

// NewNumberedKeyCursor returns a cursor for a list of uvarints. Each is the index of a label in the dictionary, which has
// labels as they are encoded in a key. Neither argument may be modified afterwards.
func NewNumberedKeyCursor(numbers []byte, dictionary *[]string) KeyCursor {
	return KeyCursor{rest: numbers, dictionary: dictionary}
}

// Next returns the next label as it is encoded in a key, or "" after the last one.
func (c *KeyCursor) Next() string {
	rest := c.rest
	if len(rest) == 0 {
		return ""
	}
	if c.dictionary == nil {
		size := firstLabelSize(rest)
		c.rest = rest[size:]
		return unsafe.String(&rest[0], size)
	}

	number, width := uint64(rest[0]), 1
	if number >= 0x80 {
		number, width = binary.Uvarint(rest)
	}
	c.rest = rest[width:]
	return (*c.dictionary)[number]
}

// firstLabelSize returns the size of the first label of a key that is not empty. A malformed key counts as one label.
func firstLabelSize(key []byte) int {
	if len(key) > 1 && key[1] < 0x80 {
		return min(len(key), 2+int(key[1]))
	}
	_, rest, _ := keyField(key, 0x0a)
	return len(key) - len(rest)
}

// Labels decodes the remaining labels, like LabelsOf. They may be in any order.
func (c KeyCursor) Labels() labels.Labels {
	list := make([]labels.Label, 0, 24)
	for {
		name, value, _, ok := NextKeyLabel(KeyBytes(c.Next()))
		if !ok {
			return labels.New(list...)
		}
		list = append(list, labels.Label{Name: labelText(name), Value: labelText(value)})
	}
}

// compareCursors orders the remaining labels of two cursors as CompareKeys does.
func compareCursors(a, b KeyCursor) int {
	for {
		labelA, labelB := a.Next(), b.Next()
		if labelA != labelB {
			return CompareKeys(KeyBytes(labelA), KeyBytes(labelB))
		}
		if labelA == "" {
			return 0
		}
	}
}
