package shard

import "github.com/strandline-db/strandline/wal/varint"

// Field is a kind of part of a write operation.
type Field uint8

// The numbers are part of the cluster protocol.
const (
	FieldNumber Field = iota + 1 // the number of a series: a uvarint above 0, without padding
	FieldFloat                   // the value of a sample: 8 bytes
	FieldScrape                  // one or more series, each with a FieldNumber, ScrapeMarker and a FieldFloat
)

// ScrapeMarker follows the number of a series that has only one float, with the timestamp of the previous sample.
const ScrapeMarker = "\x08\x00"

const fieldFloatBytes = 8

// EachField calls fn with the fields of a payload or an operation, in order. The field is data[from:to]. EachField accepts
// any input, and stops at the first byte that is not part of a write operation.
func EachField(data []byte, fn func(field Field, from, to int)) {
	r := newReader(data)
	if len(data) > 0 && data[0] == payloadVersion {
		r.Byte()
	}

	for r.Byte() == opWrite {
		r.Uvarint()
		for remaining := r.count(2); remaining > 0 && !r.Bad; {
			series, size := scrapePrefix(r.B, remaining)
			if series == 0 {
				r.eachFieldOfSeries(data, fn)
				remaining--
				continue
			}

			from := len(data) - len(r.B)
			fn(FieldScrape, from, from+size)
			r.Take(uint64(size))
			remaining -= series
		}
	}
}

// scrapePrefix returns how many of the first series in b form a FieldScrape, up to a limit, and their size.
func scrapePrefix(b []byte, limit int) (series, size int) {
	for ; series < limit; series++ {
		_, marker := varint.UvarintAt(b, size)
		end := marker + len(ScrapeMarker) + fieldFloatBytes
		if end > len(b) || !isFieldNumber(b[:marker]) || string(b[marker:marker+len(ScrapeMarker)]) != ScrapeMarker {
			break
		}
		size = end
	}
	return series, size
}

// isFieldNumber reports whether the uvarint at the end of b is above 0, and has no padding.
func isFieldNumber(b []byte) bool { return b[len(b)-1] != 0 }

// eachFieldOfSeries reads one series. r must read the end of data.
func (r *reader) eachFieldOfSeries(data []byte, fn func(field Field, from, to int)) {
	offset := func() int { return len(data) - len(r.B) }

	from := offset()
	if r.Uvarint() == 0 {
		r.Bytes()
	} else if isFieldNumber(data[:offset()]) {
		fn(FieldNumber, from, offset())
	}

	counts := r.Uvarint()
	for range counts >> 3 {
		r.Varint()
		r.Float()
		if r.Bad {
			return
		}
		fn(FieldFloat, offset()-fieldFloatBytes, offset())

		if counts&1 != 0 {
			r.Varint()
		}
	}
	r.passBlobs(counts)
}
