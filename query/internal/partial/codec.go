package partial

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/varint"
)

// The first byte of a message is its version. Messages use the lowest version that can express them.
const (
	version          = 1
	tracedVersion    = 2 // adds Request.Trace and Cost.Sources
	objectsVersion   = 3 // adds Request.Objects, which implies Request.Trace, and Cost.Objects
	histogramVersion = 4 // adds sums of native histograms
	extendedVersion  = 5 // adds sparse groups, topk, bottomk and joins
	// scopedVersion is followed by Request.Scope and a request of an earlier version.
	scopedVersion = 6
	// numberedVersion is followed by the fields of Request.Numbered, or the new entries of a dictionary, and then by a
	// message of an earlier version.
	numberedVersion = 8
	// startsVersion is followed by Request.Starts and a request up to version 6. Version 7 is no longer used.
	startsVersion = 9
)

func versionOf(traced, objects, histograms, extended bool) byte {
	switch {
	case extended:
		return extendedVersion
	case histograms:
		return histogramVersion
	case objects:
		return objectsVersion
	case traced:
		return tracedVersion
	}
	return version
}

func (d *decoder) version() (byte, error) {
	v := d.Byte()
	if v < version || v > extendedVersion {
		return 0, fmt.Errorf("%w: unsupported version %d", ErrMalformed, v)
	}
	return v, nil
}

// ErrMalformed: bytes are no request or answer, or of another version.
var ErrMalformed = errors.New("malformed fragment")

func putUvarint(dst []byte, v uint64) []byte { return binary.AppendUvarint(dst, v) }

func putString[T ~[]byte | ~string](dst []byte, s T) []byte {
	return append(putUvarint(dst, uint64(len(s))), s...)
}

func putFloat(dst []byte, v float64) []byte {
	return binary.LittleEndian.AppendUint64(dst, math.Float64bits(v))
}

// putShortFloat omits trailing zero bits, which integers and compensation terms mostly consist of.
func putShortFloat(dst []byte, v float64) []byte {
	return putUvarint(dst, bits.ReverseBytes64(math.Float64bits(v)))
}

func putTime(dst []byte, t time.Time) []byte {
	return putUvarint(binary.AppendVarint(dst, t.Unix()), uint64(t.Nanosecond()))
}

func putBools(dst []byte, a, b, c bool) []byte {
	var v byte
	for i, x := range []bool{a, b, c} {
		if x {
			v |= 1 << i
		}
	}
	return append(dst, v)
}

func putLabels(dst []byte, ls labels.Labels) []byte {
	return putString(dst, model.AppendKey(nil, ls))
}

// decoder reads what the put functions write. After the first fault every call returns zero.
type decoder struct {
	varint.Reader
	dictionary *dictionary // nil unless the message is a numbered response
}

func (d *decoder) uint64() uint64 { return math.Float64bits(d.Float()) }

func (d *decoder) bools() (a, b, c bool) {
	v := d.Byte()
	if v > 7 {
		d.Fail()
	}
	return v&1 != 0, v&2 != 0, v&4 != 0
}

func (d *decoder) bool() bool {
	v, _, _ := d.bools()
	return v
}

// between reads an integer that must be in the range from low to high.
func (d *decoder) between(low, high int) int {
	v := int(d.Uvarint())
	if v < low || v > high {
		d.Fail()
		return 0
	}
	return v
}

func (d *decoder) shortFloat() float64 { return math.Float64frombits(bits.ReverseBytes64(d.Uvarint())) }

func (d *decoder) string() string { return string(d.Bytes()) }

func (d *decoder) time() time.Time {
	sec, nsec := d.Varint(), d.Uvarint()
	// Far enough for any query, and milliseconds fit in 64 bits.
	if nsec >= 1e9 || sec > math.MaxInt64/2000 || sec < math.MinInt64/2000 {
		d.Fail()
		return time.Time{}
	}
	return time.Unix(sec, int64(nsec))
}

// key reads a canonical key, which may be empty.
func (d *decoder) key() []byte {
	key := d.Bytes()
	if len(key) > 0 && model.CheckKey(key) != nil {
		d.Fail()
		return nil
	}
	return key
}

func (d *decoder) labels() labels.Labels {
	key := d.key()
	if len(key) == 0 {
		return labels.EmptyLabels()
	}
	return model.KeyLabels(key)
}

func (d *decoder) end() error {
	if d.Bad || len(d.B) > 0 {
		return ErrMalformed
	}
	return nil
}

// putLast appends a count that ends a message. 0 is left out, so that nodes of earlier versions
// understand the message.
func putLast(dst []byte, n int64) []byte {
	if n == 0 {
		return dst
	}
	return putUvarint(dst, uint64(n))
}

func (d *decoder) last() int64 {
	if len(d.B) == 0 {
		return 0
	}
	n := int64(d.Uvarint())
	if n <= 0 {
		d.Fail()
	}
	return n
}
