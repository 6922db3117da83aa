package otlp

import (
	"cmp"
	"encoding/hex"
	"hash/maphash"
	"slices"
	"strconv"
	"unicode/utf8"

	"go.opentelemetry.io/collector/pdata/pcommon"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// maxDepth is the maximum nesting of messages, as in the C++ and Java protobuf libraries.
	maxDepth = 100
	// attributeDepth is the depth of the value of a data point's attribute.
	attributeDepth = 8
	tooDeep        = "attribute values are nested too deeply (maximum %d levels of messages)"

	// labelOverhead is the approximate size of a label without its name and value, in bytes.
	labelOverhead = 8
	// elementBytes is the memory that formatting an element of an array or a map requires.
	elementBytes = 128
	// maxExemplarRunes is the limit of OpenMetrics for the labels of an exemplar.
	maxExemplarRunes = 128
)

// attribute is an attribute whose value is formatted as a label value.
type attribute struct{ key, value string }

func (a attribute) size() int64 { return labelOverhead + int64(len(a.key)+len(a.value)) }

func attributesSize(attributes []attribute) (size int64) {
	for _, a := range attributes {
		size += a.size()
	}
	return size
}

// hashAttributes returns a hash that does not depend on the order of the attributes.
func (d *decoder) hashAttributes(attributes []attribute) (hash uint64) {
	for _, a := range attributes {
		hash += maphash.Comparable(d.seed, a)
	}
	return hash
}

// addAttribute decodes a KeyValue and appends it to d.attributes.
func (d *decoder) addAttribute(b []byte) {
	a, ok := d.shortAttribute(b)
	if !ok || !utf8.ValidString(a.key) || !utf8.ValidString(a.value) {
		key, value := d.keyValue(b)
		a = attribute{key, d.format(value)}
	}
	d.attributes = push(d.meter, d.attributes, a)
}

// shortAttribute decodes the usual forms of a KeyValue, a string or an integer, in which every length is one byte:
//
//	0a <len> key 12 <len> 0a <len> string
//	0a <len> key 12 <len> 18 <varint>
//
// The SDKs write the key first, and the Collector writes the value first.
func (d *decoder) shortAttribute(b []byte) (_ attribute, ok bool) {
	if len(b) < 6 || len(b) >= 0x80 || 4+int(b[1]) > len(b) {
		return attribute{}, false
	}
	key, value := b[:2+b[1]], b[2+b[1]:]
	if int(value[1]) != len(value)-2 {
		return attribute{}, false
	}
	if key[0] == 0x12 {
		key, value = value, key
	}
	switch {
	case key[0] != 0x0a || value[0] != 0x12 || len(value) < 4:
	case value[2] == 0x0a && int(value[3]) == len(value)-4:
		return attribute{view(key[2:]), view(value[4:])}, true
	case value[2] == 0x18:
		if v, n := protowire.ConsumeVarint(value[3:]); n == len(value)-3 {
			return attribute{view(key[2:]), d.formatInt(int64(v))}, true
		}
	}
	return attribute{}, false
}

func (d *decoder) formatInt(v int64) string {
	d.scratch = strconv.AppendInt(d.scratch[:0], v, 10)
	return view(d.keep(d.scratch))
}

func (d *decoder) keyValue(b []byte) (key string, value []byte) {
	for f := d.fields(b); f.next(); {
		switch f.number {
		case 1:
			key = f.string()
		case 2:
			value = f.bytes()
		}
	}
	return key, value
}

// The fields of an AnyValue.
const (
	stringValue = iota + 1
	boolValue
	intValue
	doubleValue
	arrayValue
	mapValue
	bytesValue
)

// alternative returns the field of an AnyValue that is set. Its number is 0 if the value is empty.
func (d *decoder) alternative(value []byte) (set fields) {
	for f := d.fields(value); f.next(); {
		if f.number <= bytesValue {
			set = f
		}
	}
	return set
}

// format returns an AnyValue as a label value.
func (d *decoder) format(value []byte) string {
	switch f := d.alternative(value); f.number {
	case 0:
		return ""
	case stringValue:
		return f.string()
	case boolValue:
		return strconv.FormatBool(f.varint() != 0)
	case intValue:
		return d.formatInt(int64(f.varint()))
	}
	// The other types are rare, and their format is defined by the Collector's library.
	d.spend(2 * len(value))
	raw := d.goValue(value, attributeDepth)
	v := pcommon.NewValueEmpty()
	if d.err != nil || v.FromRaw(raw) != nil {
		return ""
	}
	text := v.AsString()
	d.spend(len(text))
	return text
}

// keep returns a copy of b that is valid until the request ends.
func (d *decoder) keep(b []byte) []byte {
	d.spend(2 * len(b))
	return append(d.text.allocate(len(b)), b...)
}

// goValue converts an AnyValue to the types that pcommon.Value.FromRaw accepts.
func (d *decoder) goValue(value []byte, depth int) any {
	if depth > maxDepth {
		d.malformed(tooDeep, maxDepth)
		return nil
	}
	switch f := d.alternative(value); f.number {
	case stringValue:
		return f.string()
	case boolValue:
		return f.varint() != 0
	case intValue:
		return int64(f.varint())
	case doubleValue:
		return f.double()
	case bytesValue:
		return f.bytes()
	case arrayValue:
		elements := []any{}
		for f := d.fields(f.bytes()); f.next(); {
			if f.number == 1 {
				d.spend(elementBytes)
				elements = append(elements, d.goValue(f.bytes(), depth+2))
			}
		}
		return elements
	case mapValue:
		entries := map[string]any{}
		for f := d.fields(f.bytes()); f.next(); {
			if f.number == 1 {
				d.spend(2 * elementBytes)
				key, value := d.keyValue(f.bytes())
				entries[key] = d.goValue(value, depth+3)
			}
		}
		return entries
	}
	return nil
}

// addExemplar decodes an Exemplar and appends it to d.exemplars, unless it has no value.
func (d *decoder) addExemplar(b []byte) {
	var e model.Exemplar
	var traceID, spanID string
	hasValue := false
	first := len(d.attributes)
	for f := d.fields(b); f.next(); {
		switch f.number {
		case 2:
			e.T = milliseconds(f.fixed64())
		case 3:
			e.Value, hasValue = f.double(), true
		case 6:
			e.Value, hasValue = float64(int64(f.fixed64())), true
		case 4:
			spanID = d.formatID("span_id", f.bytes(), 8)
		case 5:
			traceID = d.formatID("trace_id", f.bytes(), 16)
		case 7:
			d.addAttribute(f.bytes())
		}
	}
	if hasValue {
		e.Labels = d.exemplarLabels(first, attribute{"trace_id", traceID}, attribute{"span_id", spanID})
		d.exemplars = push(d.meter, d.exemplars, e)
	}
	clear(d.attributes[first:])
	d.attributes = d.attributes[:first] // The attributes of the data point must be consecutive.
}

// formatID returns a trace or span ID of the given size in hexadecimal, or "" if it is missing or zero.
func (d *decoder) formatID(name string, id []byte, size int) string {
	if len(id) != 0 && len(id) != size {
		d.malformed("the %s of an exemplar has %d bytes instead of %d", name, len(id), size)
		return ""
	}
	if !slices.ContainsFunc(id, func(b byte) bool { return b != 0 }) {
		return ""
	}
	d.scratch = hex.AppendEncode(d.scratch[:0], id)
	return view(d.keep(d.scratch))
}

// exemplarLabels returns the key of the IDs and of d.attributes[first:]. An ID replaces an attribute with
// its name. If the labels would be too long, only the IDs remain.
func (d *decoder) exemplarLabels(first int, ids ...attribute) []byte {
	ids = slices.DeleteFunc(ids, func(id attribute) bool { return id.value == "" })
	others := slices.DeleteFunc(d.attributes[first:], func(a attribute) bool {
		return slices.ContainsFunc(ids, func(id attribute) bool { return id.key == a.key })
	})
	d.attributes = d.attributes[:first+len(others)]
	for _, id := range ids {
		d.attributes = push(d.meter, d.attributes, id)
	}
	all, runes := d.attributes[first:], 0
	for _, a := range all {
		runes += utf8.RuneCountInString(a.key) + utf8.RuneCountInString(a.value)
	}
	if runes > maxExemplarRunes {
		all = all[len(others):]
	}
	slices.SortFunc(all, func(a, b attribute) int { return cmp.Compare(a.key, b.key) })
	d.scratch = d.scratch[:0]
	for _, a := range all {
		d.scratch = appendLabel(d.scratch, a.key, a.value)
	}
	return d.keep(d.scratch)
}
