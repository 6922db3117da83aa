package model

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
	"unicode/utf8"
	"unsafe"

	"github.com/cespare/xxhash/v2"
	prommodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

// A label key is the identity of a series as bytes. It holds the series' labels as remote-write 1.0
// puts them on the wire: one Label message after another, each as field 1, with the name in field 1
// and the value in field 2.
//
//	0a <len> 0a <len> name 12 <len> value   0a <len> 0a <len> ...
//
// So the label bytes of a well-behaved request are the key. A known series is found by hashing them
// where they lie, and no label is decoded.
//
// Only canonical keys are stored: names are sorted and unique, no name or value is empty, every
// length is a minimal varint, and all text is valid UTF-8.

// HashVersion identifies the hash function of HashKey. Each data directory records it, because it
// determines the shard of a series.
const HashVersion = 1

// PairHashVersion is the hash version of data directories that assign series to shards by PairHash.
const PairHashVersion = 2

// HashKey hashes a canonical key (xxHash64, seed 0).
func HashKey(key []byte) uint64 { return xxhash.Sum64(key) }

// ShardOf maps a key's hash to one of n shards by its high bits, so that the low
// bits stay useful to hash tables inside the shard.
func ShardOf(hash uint64, n int) int {
	return int((hash >> 32) * uint64(n) >> 32)
}

// PairHash hashes a canonical key without the label called name, given the key's HashKey. Series
// that differ only in that label have the same hash.
func PairHash(key []byte, hash uint64, name string) uint64 {
	from, to := keySpan(key, name)
	if from == to {
		return hash
	}
	var d xxhash.Digest
	d.Reset()
	_, _ = d.Write(key[:from]) // never fails
	_, _ = d.Write(key[to:])
	return d.Sum64()
}

// KeyHas reports whether a canonical key has the label called name, which must not be empty.
func KeyHas(key []byte, name string) bool {
	from, to := keySpan(key, name)
	return from < to
}

// AppendKeyWithout appends a canonical key without the label called name.
func AppendKeyWithout(dst, key []byte, name string) []byte {
	from, to := keySpan(key, name)
	return append(append(dst, key[:from]...), key[to:]...)
}

// keySpan returns where in a canonical key the label called name, which is not empty, lies;
// an empty span if it has none.
func keySpan(key []byte, name string) (from, to int) {
	for from < len(key) {
		// A look at the name is enough to pass a label, which this does for every series of
		// a request: 0a, length, 0a, length of the name, name. Longer lengths are rare.
		b := key[from:]
		var n []byte
		if len(b) >= 4 && b[1] < 0x80 && b[3] < 0x80 && len(b) >= 4+int(b[3]) && len(b) >= 2+int(b[1]) {
			n, to = b[4:4+b[3]], from+2+int(b[1])
		} else {
			long, _, rest, ok := NextKeyLabel(b)
			if !ok {
				break
			}
			n, to = long, len(key)-len(rest)
		}
		if len(n) > 0 && n[0] > name[0] {
			break // what is usual
		}
		if string(n) >= name {
			if string(n) == name {
				return from, to
			}
			break
		}
		from = to
	}
	return 0, 0
}

// AppendKeyLabel appends one label to a key under construction. The caller
// appends labels in order of name.
func AppendKeyLabel(dst []byte, name, value string) []byte {
	if inner := 4 + len(name) + len(value); inner < 0x80 { // every length takes one byte
		from := len(dst)
		dst = slices.Grow(dst, 2+inner)[:from+2+inner]
		label := dst[from:]
		binary.LittleEndian.PutUint32(label, 0x0a|uint32(inner)<<8|0x0a<<16|uint32(len(name))<<24)
		label = label[4+copy(label[4:], name):]
		binary.LittleEndian.PutUint16(label, 0x12|uint16(len(value))<<8)
		copy(label[2:], value)
		return dst
	}
	inner := 1 + uvarintLen(len(name)) + len(name) + 1 + uvarintLen(len(value)) + len(value)
	dst = append(dst, 0x0a)
	dst = binary.AppendUvarint(dst, uint64(inner))
	dst = append(dst, 0x0a)
	dst = binary.AppendUvarint(dst, uint64(len(name)))
	dst = append(dst, name...)
	dst = append(dst, 0x12)
	dst = binary.AppendUvarint(dst, uint64(len(value)))
	return append(dst, value...)
}

// AppendKey appends the canonical key of ls to dst.
func AppendKey(dst []byte, ls labels.Labels) []byte {
	ls.Range(func(l labels.Label) {
		if l.Value != "" {
			dst = AppendKeyLabel(dst, l.Name, l.Value)
		}
	})
	return dst
}

// NextKeyLabel splits the first label off a key. The slices alias key. It
// accepts only the canonical field order and lengths; ok is false otherwise.
func NextKeyLabel(key []byte) (name, value, rest []byte, ok bool) {
	if len(key) >= 6 && key[0] == 0x0a && key[1] < 0x80 && key[2] == 0x0a { // every length takes one byte
		end, v := 2+int(key[1]), 4+int(key[3])
		if v+2 <= end && end <= len(key) && key[v] == 0x12 && v+2+int(key[v+1]) == end {
			return key[4:v], key[v+2 : end], key[end:], true
		}
	}
	body, rest, ok := keyField(key, 0x0a)
	if !ok {
		return nil, nil, nil, false
	}
	name, body, ok = keyField(body, 0x0a)
	if !ok {
		return nil, nil, nil, false
	}
	value, body, ok = keyField(body, 0x12)
	return name, value, rest, ok && len(body) == 0
}

func keyField(b []byte, tag byte) (field, rest []byte, ok bool) {
	if len(b) < 2 || b[0] != tag {
		return nil, nil, false
	}
	n, w := uint64(b[1]), 1
	if n >= 0x80 {
		if n, w = binary.Uvarint(b[1:]); w <= 0 || uvarintLen(int(n)) != w {
			return nil, nil, false
		}
	}
	if n > uint64(len(b)-1-w) {
		return nil, nil, false
	}
	return b[1+w : 1+w+int(n)], b[1+w+int(n):], true
}

// CheckKey returns an error that wraps ErrBadLabels if key is not canonical.
func CheckKey(key []byte) error {
	// Each string is between ASCII bytes, so it is valid if the whole key is. The reverse is not true for long labels.
	allValid := utf8.Valid(key)
	var prev []byte
	for rest := key; len(rest) > 0; {
		name, value, next, ok := NextKeyLabel(rest)
		switch {
		case !ok:
			return fmt.Errorf("%w: malformed label bytes", ErrBadLabels)
		case len(name) == 0:
			return fmt.Errorf("%w: empty label name", ErrBadLabels)
		case len(value) == 0:
			return fmt.Errorf("%w: empty value of label %.200q", ErrBadLabels, name)
		case !allValid && (!utf8.Valid(name) || !utf8.Valid(value)):
			return fmt.Errorf("%w: label %.200q is not valid UTF-8", ErrBadLabels, name)
		case prev != nil && string(prev) >= string(name):
			return fmt.Errorf("%w: label %.200q is repeated or out of order", ErrBadLabels, name)
		}
		prev, rest = name, next
	}
	if prev == nil {
		return fmt.Errorf("%w: a series needs at least one label", ErrBadLabels)
	}
	return nil
}

// CanonicalKey appends the canonical form of the labels in raw to dst. The input may be unsorted,
// have empty values (which are dropped, as in Prometheus) or use valid protobuf encodings that
// CheckKey rejects. It fails with ErrBadLabels for malformed bytes, an empty or duplicate name, an
// empty label set, or invalid UTF-8.
func CanonicalKey(dst, raw []byte) ([]byte, error) {
	type pair struct{ name, value string }
	var pairs []pair
	for rest := raw; len(rest) > 0; {
		body, next, ok := looseField(rest, 0x0a)
		if !ok {
			return nil, fmt.Errorf("%w: malformed label bytes", ErrBadLabels)
		}
		var p pair
		for len(body) > 0 {
			tag := body[0]
			f, b, ok := looseField(body, tag)
			if !ok || (tag != 0x0a && tag != 0x12) {
				return nil, fmt.Errorf("%w: malformed label bytes", ErrBadLabels)
			}
			if tag == 0x0a {
				p.name = string(f)
			} else {
				p.value = string(f)
			}
			body = b
		}
		if p.name == "" { // Fail early: an empty label takes 2 bytes in raw, but 32 in pairs.
			return nil, fmt.Errorf("%w: empty label name", ErrBadLabels)
		}
		if p.value != "" {
			pairs = append(pairs, p)
		}
		rest = next
	}
	sort.SliceStable(pairs, func(i, j int) bool { return pairs[i].name < pairs[j].name })
	start := len(dst)
	for _, p := range pairs {
		dst = AppendKeyLabel(dst, p.name, p.value)
	}
	return dst, CheckKey(dst[start:])
}

func looseField(b []byte, tag byte) (field, rest []byte, ok bool) {
	if len(b) == 0 || b[0] != tag {
		return nil, nil, false
	}
	n, w := binary.Uvarint(b[1:])
	if w <= 0 || n > uint64(len(b)-1-w) {
		return nil, nil, false
	}
	return b[1+w : 1+w+int(n)], b[1+w+int(n):], true
}

// KeyLabels decodes a key, whose labels may be in any order, into labels that do not alias it. Names and values of 16 MiB or
// more, which older data may contain, are truncated; see labelText.
func KeyLabels(key []byte) labels.Labels { return LabelsOf(string(key)) }

// LabelsOf is like KeyLabels, but the labels may retain the key's memory.
func LabelsOf(key string) labels.Labels { return NewKeyCursor(KeyBytes(key)).Labels() }

// KeyBytes converts a key to a byte slice without copying. The result must not be modified.
func KeyBytes(key string) []byte { return unsafe.Slice(unsafe.StringData(key), len(key)) }

// CompareKeys orders canonical keys as labels.Compare orders their labels.
func CompareKeys(a, b []byte) int {
	i := SharedPrefix(a, b)
	if i == min(len(a), len(b)) {
		return len(a) - len(b) // fewer labels come first
	}
	for {
		nameA, valueA, restA, okA := NextKeyLabel(a)
		if end := len(a) - len(restA); okA && end <= i { // the difference lies behind this label
			a, b, i = restA, b[end:], i-end
			continue
		}
		nameB, valueB, _, _ := NextKeyLabel(b)
		if c := bytes.Compare(nameA, nameB); c != 0 {
			return c
		}
		return bytes.Compare(valueA, valueB)
	}
}

// KeyValue returns the value of the label called name, aliasing key; nil if the
// key has no such label.
func KeyValue(key []byte, name string) []byte {
	for rest := key; len(rest) > 0; {
		n, v, next, ok := NextKeyLabel(rest)
		if !ok {
			return nil
		}
		switch {
		case string(n) == name:
			return v
		case string(n) > name: // they are in order
			return nil
		}
		rest = next
	}
	return nil
}

// HasCounterName reports whether the metric name of a canonical key has the suffix of a counter, or of a counter in a
// classic histogram or summary.
func HasCounterName(key []byte) bool {
	name := KeyValue(key, prommodel.MetricNameLabel)
	switch string(name[max(0, bytes.LastIndexByte(name, '_')):]) {
	case "_total", "_count", "_sum", "_bucket":
		return true
	}
	return false
}

func uvarintLen(n int) int {
	w := 1
	for v := uint64(n); v >= 0x80; v >>= 7 {
		w++
	}
	return w
}
