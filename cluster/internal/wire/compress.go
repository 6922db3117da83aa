package wire

import (
	"encoding/binary"

	"github.com/klauspost/compress/s2"

	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/varint"
)

// This file compresses log entries and operations for the network. A general compressor gains little on a write, in which
// every few bytes have another series number and value. These are therefore moved to columns of their own, and the
// remaining layout is short or repetitive. Decompression restores the exact bytes.

const (
	// maxDecompressed limits the original size of all compressed data in one message, in bytes. More is sent uncompressed.
	maxDecompressed = 32 << 20
	// maxExpansion limits the size of the layout and the numbers, relative to the original size. It is usually below 1.
	maxExpansion = 2
	// minCompressed is the size in bytes below which compression does not pay for its header.
	minCompressed = 48
	// fieldBits is the size of a shard.Field in the layout.
	fieldBits = 2
)

// columns are the parts of compressed data.
type columns struct {
	layout, numbers, floats []byte
}

// compressor compresses the data of one message. The zero value is ready for use.
type compressor struct {
	compressed int // original bytes so far
}

// compress returns data in compressed form, which is at most one byte longer and must not be modified.
func (c *compressor) compress(data []byte) []byte {
	if len(data) >= minCompressed && len(data) <= maxDecompressed-c.compressed {
		if encoded := split(data).encode(len(data)); encoded != nil {
			c.compressed += len(data)
			return encoded
		}
	}
	return append([]byte{0}, data...)
}

// columnCoder has the state that is carried from field to field.
type columnCoder struct {
	columns
	values floatCoder
	number uint64 // of the previous series

	numberAt, floatAt int // the offsets of the next fields to read
}

// split distributes data to the columns.
func split(data []byte) columns {
	// The capacities suffice for the usual write, which has one float for each known series.
	var c columnCoder
	c.numbers = make([]byte, 0, len(data)/8)
	c.floats = make([]byte, 0, len(data)/3)

	copied := 0
	shard.EachField(data, func(field shard.Field, from, to int) {
		c.addLiteral(data[copied:from], field)
		copied = to

		switch field {
		case shard.FieldNumber:
			c.addNumber(data, from)
		case shard.FieldFloat:
			c.addFloat(data, from)
		case shard.FieldScrape:
			series := uint64(0)
			for ; from < to; series++ {
				from = c.addNumber(data, from) + len(shard.ScrapeMarker)
				from = c.addFloat(data, from)
			}
			c.layout = binary.AppendUvarint(c.layout, series)
		}
	})

	c.addLiteral(data[copied:], 0)
	return c.columns
}

// addNumber adds the series number at data[at:], and returns the offset after it.
func (c *columnCoder) addNumber(data []byte, at int) (next int) {
	number, next := varint.UvarintAt(data, at)
	c.numbers = binary.AppendUvarint(c.numbers, zigzag(int64(number-c.number)))
	c.number = number
	return next
}

// addFloat adds the float at data[at:], and returns the offset after it.
func (c *columnCoder) addFloat(data []byte, at int) (next int) {
	c.floats = c.values.append(c.floats, binary.LittleEndian.Uint64(data[at:]))
	return at + 8
}

// addLiteral adds bytes to the layout, and the kind of the field that follows them, or 0.
func (c *columns) addLiteral(literal []byte, next shard.Field) {
	c.layout = binary.AppendUvarint(c.layout, uint64(len(literal))<<fieldBits|uint64(next))
	c.layout = append(c.layout, literal...)
}

// encode returns the compressed form of the columns of size bytes of data, or nil if that is not shorter.
func (c columns) encode(size int) []byte {
	repetitive := append(c.layout, c.numbers...)
	if len(repetitive) > maxExpansion*size { // The receiver would reject it.
		return nil
	}

	dst := make([]byte, 0, 3*binary.MaxVarintLen64+len(c.floats)+s2.MaxEncodedLen(len(repetitive)))
	dst = PutUvarints(dst, uint64(size), uint64(len(c.layout)))
	dst = PutBytes(dst, c.floats)
	dst = append(dst, s2.Encode(dst[len(dst):], repetitive)...)
	if len(dst) > size {
		return nil
	}
	return dst
}

// decompress is the inverse of compress for data of this message. The result may alias compressed.
func (d *Decoder) decompress(compressed []byte) []byte {
	r := Decode(compressed)
	size := r.Count()
	if size == 0 && !r.Bad {
		return r.B
	}

	// The sizes are checked before any allocation, so that a small message cannot exhaust the memory.
	if r.Bad || size > maxDecompressed-d.decompressed {
		d.Fail()
		return nil
	}
	d.decompressed += size

	c, ok := r.columns(size)
	if !ok {
		d.Fail()
		return nil
	}
	data, ok := c.join(size)
	if !ok {
		d.Fail()
	}
	return data
}

// columns decodes the columns of size bytes of data.
func (d *Decoder) columns(size int) (c columns, ok bool) {
	layoutSize := d.Count()
	c.floats = d.Bytes()

	repetitiveSize, err := s2.DecodedLen(d.B)
	if err != nil || repetitiveSize > maxExpansion*size || layoutSize > repetitiveSize {
		return c, false
	}

	repetitive, err := s2.Decode(nil, d.B)
	if err != nil {
		return c, false
	}
	c.layout = repetitive[:layoutSize]
	c.numbers = repetitive[layoutSize:]
	return c, true
}

// join is the inverse of split. It fails unless the result has the given size and uses all columns completely.
func (c columns) join(size int) (data []byte, ok bool) {
	coder := columnCoder{columns: c}
	layout := varint.Reader{B: c.layout}

	// Both loops check the size, so that invalid counts cannot exhaust the memory.
	data = make([]byte, 0, size)
	for len(layout.B) > 0 && len(data) <= size {
		token := layout.Uvarint()
		data = append(data, layout.Take(token>>fieldBits)...)

		switch shard.Field(token & (1<<fieldBits - 1)) {
		case shard.FieldNumber:
			data = coder.appendNumber(data)
		case shard.FieldFloat:
			data = coder.appendFloat(data)
		case shard.FieldScrape:
			for series := layout.Uvarint(); series > 0 && len(data) <= size; series-- {
				data = append(coder.appendNumber(data), shard.ScrapeMarker...)
				data = coder.appendFloat(data)
			}
		}
	}

	isComplete := !layout.Bad && coder.numberAt == len(c.numbers) && coder.floatAt == len(c.floats)
	return data, isComplete && len(data) == size
}

// appendNumber appends the next series number in its original form.
func (c *columnCoder) appendNumber(dst []byte) []byte {
	var delta uint64
	delta, c.numberAt = varint.UvarintAt(c.numbers, c.numberAt)
	c.number += uint64(unzigzag(delta))
	return binary.AppendUvarint(dst, c.number)
}

// appendFloat appends the next float in its original form.
func (c *columnCoder) appendFloat(dst []byte) []byte {
	var floatBits uint64
	floatBits, c.floatAt = c.values.read(c.floats, c.floatAt)
	return binary.LittleEndian.AppendUint64(dst, floatBits)
}
