package otlp

import (
	"hash/maphash"

	"google.golang.org/protobuf/encoding/protowire"
)

// attributeSets is a direct-mapped cache of the attributes of the data points in one request. The metrics of a library,
// and the replicas of a service, mostly repeat the same attributes, so their points can share the decoded ones.
type attributeSets [512]struct {
	encoded string // consecutive protobuf fields in the body
	decoded span
}

// addPointAttributes decodes the current field of f, and may consume the attributes that follow it. rest is the message
// from that field on. It returns all attributes of the point so far, given its earlier ones.
func (d *decoder) addPointAttributes(earlier span, f *fields, rest []byte) span {
	if earlier.from == earlier.to {
		if n := repeatedLength(rest, f.number); n > 0 {
			f.rest = rest[n:]
			return d.attributeSet(rest[:n])
		}
	}
	from := earlier.from
	if earlier.to != len(d.attributes) { // The attributes of a point must be consecutive.
		from = len(d.attributes)
		for _, a := range within(d.attributes, earlier) {
			d.attributes = push(d.meter, d.attributes, a)
		}
	}
	d.addAttribute(f.bytes())
	return span{from, len(d.attributes)}
}

// repeatedLength returns the size of the leading fields of a message that have a number below 16 and a one-byte length.
func repeatedLength(b []byte, number protowire.Number) (n int) {
	tag := byte(protowire.EncodeTag(number, protowire.BytesType))
	for n+2 <= len(b) && b[n] == tag && b[n+1] < 0x80 && n+2+int(b[n+1]) <= len(b) {
		n += 2 + int(b[n+1])
	}
	return n
}

// attributeSet decodes consecutive attribute fields, unless they are cached.
func (d *decoder) attributeSet(b []byte) span {
	set := &d.attributeSets[maphash.Bytes(d.seed, b)%uint64(len(d.attributeSets))]
	if set.encoded == view(b) {
		return set.decoded
	}
	set.encoded = view(b)
	set.decoded.from = len(d.attributes)
	f := d.fields(b)
	for f.next() {
		d.addAttribute(f.bytes())
	}
	set.decoded.to = len(d.attributes)
	return set.decoded
}
