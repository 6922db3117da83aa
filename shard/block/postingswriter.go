package block

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/strandline-db/strandline/shard/internal/spill"
	"github.com/strandline-db/strandline/shard/model"
)

// postingsWriter encodes the postings section of one label name. The section starts with the directory and the number
// of values, so its pages wait in a spill buffer until these are known.
type postingsWriter struct {
	enc    *zstd.Encoder
	frames *spill.Buffer // the compressed pages after the first

	values    uint64
	inflated  int64  // total size of the pages before compression
	previous  []byte // the last value
	first     []byte // the first page once it is full, without the number of values
	page      []byte // the page that is being filled
	separator []byte // of that page
	directory []byte // the entries of the pages after the first
	frame     []byte
}

// add appends a value that is greater than the previous one.
func (w *postingsWriter) add(p *labelPostings) error {
	if len(w.page) >= pieceSize {
		if err := w.endPage(); err != nil {
			return err
		}
		w.separator = append(w.separator[:0], p.value[:model.SharedPrefix(w.previous, p.value)+1]...)
	}
	before := len(w.page)
	w.page = appendBytes(w.page, p.value)
	w.page = binary.AppendUvarint(w.page, p.count)
	w.page = append(w.page, p.deltas...)
	w.inflated += int64(len(w.page) - before)
	w.previous = append(w.previous[:0], p.value...)
	w.values++
	return nil
}

func (w *postingsWriter) endPage() error {
	page := w.page
	w.page = w.page[:0]
	if w.first == nil {
		w.first = bytes.Clone(page)
		return nil
	}
	w.frame = w.enc.EncodeAll(page, w.frame[:0])
	w.directory = appendDirectoryEntry(w.directory, w.separator, w.frame)
	_, err := w.frames.Write(w.frame)
	return err
}

// finish writes the section.
func (w *postingsWriter) finish(out io.Writer) error {
	count := binary.AppendUvarint(nil, w.values)
	w.inflated += int64(len(count))
	if w.first == nil {
		_, err := out.Write(appendSection(nil, append(count, w.page...), w.enc))
		return err
	}
	if err := w.endPage(); err != nil {
		return err
	}
	rest, err := w.frames.Cut()
	if err != nil {
		return err
	}
	first := w.enc.EncodeAll(append(count, w.first...), nil)
	directory := appendSection(nil, append(appendDirectoryEntry(nil, nil, first), w.directory...), w.enc)
	start := binary.LittleEndian.AppendUint32([]byte(directoryStart), uint32(len(directory)))
	body := io.MultiReader(bytes.NewReader(start), bytes.NewReader(directory), bytes.NewReader(first), w.frames.Open(rest))
	checksum := crc32.New(castagnoli)
	if _, err := io.Copy(io.MultiWriter(out, checksum), body); err != nil {
		return err
	}
	_, err = out.Write(binary.LittleEndian.AppendUint32(nil, checksum.Sum32()))
	return err
}

func appendDirectoryEntry(dst, separator, frame []byte) []byte {
	dst = appendBytes(dst, separator)
	dst = binary.AppendUvarint(dst, uint64(len(frame)))
	return binary.AppendUvarint(dst, uint64(crc32.Checksum(frame, castagnoli)))
}
