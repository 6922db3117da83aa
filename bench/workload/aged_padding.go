package workload

import (
	"encoding/binary"
	"errors"
	"os"

	"github.com/klauspost/compress/zstd"

	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/wal/varint"
)

// padBlock inserts a hole of about the given size before the table of contents of a block that was just written,
// and lists the hole as chunk pages. It returns the new size of the file. See shard/block/FORMAT.md.
func padBlock(path string, padding int64) (size int64, err error) {
	const footerBytes, checksumBytes, compressed = 28, 4, 1
	le := binary.LittleEndian
	file, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	footer := file[len(file)-footerBytes:]
	offset := le.Uint64(footer)
	toc := file[offset+1 : len(file)-footerBytes-checksumBytes]
	if file[offset] == compressed {
		if toc, err = zstd.DecodeTo(nil, toc); err != nil {
			return 0, err
		}
	}
	toc, offset = addChunkPages(toc, offset, uint64(padding))
	section := zstd.EncodeTo([]byte{compressed}, toc)
	section = le.AppendUint32(section, header.Checksum(section))
	le.PutUint64(footer, offset)
	le.PutUint64(footer[8:], uint64(len(section)))
	le.PutUint32(footer[20:], header.Checksum(footer[:20]))

	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return 0, err
	}
	n, err := f.WriteAt(append(section, footer...), int64(offset))
	return int64(offset) + int64(n), errors.Join(err, f.Close())
}

// addChunkPages returns a table of contents with additional pages from an offset on, and the end of the last one.
func addChunkPages(toc []byte, offset, bytes uint64) (padded []byte, end uint64) {
	r := varint.Reader{B: toc}
	r.Take(r.Uvarint()) // the block's Meta
	padded = append(padded, toc[:len(toc)-len(r.B)]...)
	pages := r.Uvarint()
	var table []byte
	for range 2 * pages {
		table = binary.AppendUvarint(table, r.Uvarint())
	}
	sizes := rng(offset)
	for end = offset; end < offset+bytes; pages++ {
		size := 28<<10 + sizes.next()%(5<<10) // 32 KiB of chunks, which compress only slightly
		table = binary.AppendUvarint(binary.AppendUvarint(table, end), size)
		end += size
	}
	padded = append(binary.AppendUvarint(padded, pages), table...)
	return append(padded, r.B...), end
}
