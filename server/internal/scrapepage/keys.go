package scrapepage

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"slices"
	"unsafe"

	"github.com/strandline-db/strandline/shard/model"
)

// The series of a target share most of their labels. The keys of the new series of one scrape are therefore stored in a
// dictionary that has each label once.

// maxDictionaries is the number of dictionaries above which the keys of a Page are moved to a single one.
const maxDictionaries = 64

// dictionary has the keys of some series. It is immutable once a Table has one of them.
type dictionary struct {
	text  []byte // distinct labels, encoded as in a key
	parts []span // distinct runs of labels in text
	// codes has these uvarints for each key: its length, and then the position of each of its parts.
	codes  []byte
	series int
}

type span struct{ from, to uint32 }

// bytes returns the memory of the dictionary. The allocator rounds sizes up.
func (d *dictionary) bytes() int64 {
	size := len(d.text) + spanBytes*len(d.parts) + len(d.codes)
	return int64(dictionaryBytes + size + min(size/8, 16<<10))
}

// uvarint decodes the number at an offset in codes, and returns the offset after it.
func (d *dictionary) uvarint(offset int) (number, next int) {
	for shift := 0; ; shift += 7 {
		b := d.codes[offset]
		offset++
		number |= int(b&0x7f) << shift
		if b < 0x80 {
			return number, offset
		}
	}
}

func (s *series) keyLen() int {
	length, _ := s.dictionary.uvarint(int(s.code))
	return length
}

func (s *series) appendKey(dst []byte) []byte {
	d := s.dictionary
	missing, next := d.uvarint(int(s.code))
	for missing > 0 {
		var position int
		position, next = d.uvarint(next)
		part := d.parts[position]
		dst = append(dst, d.text[part.from:part.to]...)
		missing -= int(part.to - part.from)
	}
	return dst
}

// keyEncoder fills a dictionary. The zero value is ready for use.
type keyEncoder struct {
	dictionary *dictionary // nil until the first key
	seed       maphash.Seed
	offsets    map[uint32]uint32 // of the labels in text, by hash
	positions  map[span]uint32   // in parts
}

// newSeries returns a series with a copy of a key.
func (e *keyEncoder) newSeries(key []byte) *series {
	if e.dictionary == nil {
		*e = keyEncoder{dictionary: &dictionary{}, seed: maphash.MakeSeed(), offsets: map[uint32]uint32{}, positions: map[span]uint32{}}
	}
	d := e.dictionary
	s := &series{dictionary: d, code: uint32(len(d.codes))}
	d.series++
	d.codes = binary.AppendUvarint(d.codes, uint64(len(key)))
	var from, to int // the current part
	for rest := key; len(rest) > 0; {
		_, _, next, _ := model.NextKeyLabel(rest) // the key is well-formed
		label := rest[:len(rest)-len(next)]
		rest = next
		if !bytes.HasPrefix(d.text[to:], label) {
			if offset := e.offsetOf(label); offset != to {
				e.addPart(from, to)
				from = offset
				to = offset
			}
		}
		to += len(label)
	}
	e.addPart(from, to)
	return s
}

// offsetOf returns the offset of a label in the text, to which it adds a new one.
func (e *keyEncoder) offsetOf(label []byte) int {
	d := e.dictionary
	hash := uint32(maphash.Bytes(e.seed, label))
	offset, ok := e.offsets[hash]
	if !ok || !bytes.HasPrefix(d.text[offset:], label) {
		offset = uint32(len(d.text))
		d.text = append(d.text, label...)
		e.offsets[hash] = offset
	}
	return int(offset)
}

// addPart adds a run of labels, which can be empty, to the last key.
func (e *keyEncoder) addPart(from, to int) {
	if from == to {
		return
	}
	d, part := e.dictionary, span{uint32(from), uint32(to)}
	position, ok := e.positions[part]
	if !ok {
		position = uint32(len(d.parts))
		d.parts = append(d.parts, part)
		e.positions[part] = position
	}
	d.codes = binary.AppendUvarint(d.codes, uint64(position))
}

// bytes returns the memory that the dictionary will have after finish.
func (e *keyEncoder) bytes() int64 {
	if e.dictionary == nil {
		return 0
	}
	return e.dictionary.bytes()
}

// finish releases the spare capacity of the dictionary. No key may be added afterwards.
func (e *keyEncoder) finish() {
	if d := e.dictionary; d != nil {
		d.text = bytes.Clone(d.text)
		d.parts = slices.Clone(d.parts)
		d.codes = bytes.Clone(d.codes)
	}
}

// keyMeter adds up the memory of keys. A dictionary counts completely as long as one of its series exists. The zero value is
// ready for use.
type keyMeter struct {
	counted  map[*dictionary]struct{}
	previous *dictionary
	bytes    int64
	share    float64 // of one series in previous, in bytes
	needed   float64 // the sum of the shares
}

func (m *keyMeter) add(s *series) {
	if d := s.dictionary; d != m.previous {
		m.previous = d
		m.share = float64(d.bytes()) / float64(d.series)
		if m.counted == nil {
			m.counted = map[*dictionary]struct{}{}
		}
		if _, ok := m.counted[d]; !ok {
			m.counted[d] = struct{}{}
			m.bytes += d.bytes()
		}
	}
	m.needed += m.share
}

// fragmented reports whether a single new dictionary for the keys would probably be much smaller.
func (m *keyMeter) fragmented() bool {
	return len(m.counted) > maxDictionaries || float64(m.bytes) > 2*m.needed
}

// asString converts bytes without copying them. They must not change while the result is in use.
func asString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
