package block

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"unsafe"

	"github.com/klauspost/compress/zstd"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/serieskeys"
	"github.com/strandline-db/strandline/shard/internal/spill"
	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Meta describes a block. Times are milliseconds, inclusive.
type Meta struct {
	ID          string `json:"id"`
	Shard       int    `json:"shard"`
	MinT        int64  `json:"minT"`
	MaxT        int64  `json:"maxT"`
	Tier        uint8  `json:"tier"`
	Level       int    `json:"level"`
	Series      int    `json:"series"`
	Chunks      int    `json:"chunks"`
	Samples     int64  `json:"samples"`
	Bytes       int64  `json:"bytes"` // of the file; set by Finish and Open
	FromIndex   uint64 `json:"fromIndex"`
	ToIndex     uint64 `json:"toIndex"`
	Compression int    `json:"compression"`
	// Origin is set only in blocks that were built for the object store, except by older versions.
	Origin Origin `json:"origin,omitzero"`
}

// Origin describes which series belonged to the shard that wrote a block, and its store.
type Origin struct {
	// Layout and PairLabel assign the series to Meta.Shard. Layout is zero if they are unknown.
	Layout    model.Layout `json:"layout,omitzero"`
	PairLabel string       `json:"pairLabel,omitempty"`
	// Previous is an earlier store ID under which the shard still had the object of another window, or "".
	Previous string `json:"previous,omitempty"`
	// Level is the feature level of the store, and CreationLevel that at which it was created. Older versions omit both.
	Level         int `json:"level,omitempty"`
	CreationLevel int `json:"creationLevel,omitempty"`
	// CreationDefaults is the generation of defaults with which the store was created.
	CreationDefaults int `json:"creationDefaults,omitempty"`
}

// ChunkMeta describes the contents and the location of a chunk.
type ChunkMeta struct {
	Kind       chunk.Kind
	MinT, MaxT int64
	Count      int
	Stats      chunk.Stats // of Floats only
	page       uint32
	off, len   uint32 // inside the page
}

// Size returns the size of the chunk in bytes, before its page is compressed. It excludes shared timestamps.
func (m *ChunkMeta) Size() int { return int(m.len) }

// WriterOptions configure a Writer.
type WriterOptions struct {
	Meta Meta // what identifies the block; counts, times and bytes are filled in
	// Compression of chunk data: 0 none, except Snappy for start timestamps, else a zstd level from 1 (fast) to 4 (small).
	Compression int
	// Symbols, if set, has labels whose text the writer shares instead of keeping a copy.
	Symbols *serieskeys.Symbols
	// FromHead specifies that Symbols has all labels. The head then bounds the label index, so it stays in memory. That
	// saves time and disk space, which a flush may lack. With many series, it also selects a faster compression.
	FromHead bool
	// Concurrent is the number of blocks that the caller writes at a time. They divide the memory for label indexes.
	Concurrent int
	// Sibling, if set, is a writer with the same Compression whose encoders this one shares.
	Sibling *Writer
	// MaxSectionBytes, if not 0, lowers the format's limit on the stored size of a section.
	MaxSectionBytes int64
	// ForObjectStore leaves a timestamp column in its chunk until it recurs, because shared columns stay on the local disk.
	ForObjectStore bool
}

// ErrTooLarge means that the series do not fit into one block, usually because of the values of one label.
var ErrTooLarge = errors.New("section is too large to be read back")

// Writer writes one block. It sorts a large label index in temporary files, so that its memory does not grow with the
// number of labels.
type Writer struct {
	f    storage.Writable
	path string
	off  int64
	meta Meta

	maxSection int64

	version  uint32 // the lowest that can represent the sections so far
	fromHead bool

	indexEnc     *zstd.Encoder
	chunkEnc     *zstd.Encoder // nil: chunks as they are
	encoderBytes int           // 0 if the encoders are those of a sibling
	buf          []byte

	page          []byte // chunk page being filled
	pageHasStarts bool   // a chunk in page has start timestamps
	chunkPages    []place
	timestamps    timestampWriter

	key, prevKey []byte
	no           uint64
	chunks       []ChunkMeta
	open         bool // a series is begun

	series      []byte // series page being filled
	inPage      int
	pageKey     []byte // key before, in the page
	seriesPages []place

	labels        labelIndex // of the series since the last run of sorter
	maxLabelBytes int
	sorter        labelSorter
	frames        *spill.Buffer // see postingsWriter
	memory        budget.Meter
}

// pageBufferBytes is the approximate memory of the pages that a Writer fills and compresses.
const pageBufferBytes = 4 * chunkPageSize

// encoderBytes returns the approximate memory of a Writer's encoders.
func encoderBytes(compression int) int {
	return [...]int{1 << 20, 3 << 20, 4 << 20, 8 << 20, 40 << 20}[max(0, min(compression, 4))]
}

// NewWriter is Create for a file system.
func NewWriter(fsys vfs.FS, path string, o WriterOptions) (*Writer, error) {
	return Create(context.Background(), storage.Local{FS: fsys}, path, o)
}

// Create starts a block, which appears at path when it is finished. The writer charges its memory to the
// budget of ctx.
func Create(ctx context.Context, s storage.Storage, path string, o WriterOptions) (_ *Writer, err error) {
	w := &Writer{path: path, meta: o.Meta, labels: labelIndex{symbols: o.Symbols, columns: map[string]*labelColumn{}}}
	scratch := func() (storage.Scratch, error) { return s.CreateScratch(path) }
	w.maxLabelBytes = 2 * labelIndexBytes / max(2, o.Concurrent)
	if o.FromHead {
		w.maxLabelBytes = math.MaxInt
		w.labels.allShared = true
	}
	w.sorter = labelSorter{ctx: ctx, buffer: spill.New(scratch)}
	w.maxSection = min(cmp.Or(o.MaxSectionBytes, maxSection), maxSection)
	w.frames = spill.New(scratch)
	w.memory.Read = budget.Of(ctx)
	w.version = firstVersion
	w.fromHead = o.FromHead
	w.timestamps.repeatedOnly = o.ForObjectStore
	w.timestamps.known.limit = knownColumnLimit(w.memory.Read, o.Concurrent)
	w.meta.Compression = o.Compression
	w.meta.MinT, w.meta.MaxT = math.MaxInt64, math.MinInt64
	if o.Sibling != nil {
		w.indexEnc = o.Sibling.indexEnc
		w.chunkEnc = o.Sibling.chunkEnc
	} else if err := w.createEncoders(); err != nil {
		return nil, err
	}
	if w.f, err = s.Create(ctx, path); err != nil {
		return nil, err
	}
	if err := w.write(appendHeader(nil, magic, 0)); err != nil {
		return nil, errors.Join(err, w.f.Abort())
	}
	return w, nil
}

// knownColumnLimit returns the number of timestamp columns that each of some concurrent writers remembers. Together, they
// use at most a quarter of the memory that is left for the read.
func knownColumnLimit(read *budget.Read, concurrent int) int {
	return int(min(maxKnownColumns, read.Remaining()/4/knownColumnBytes)) / max(1, concurrent)
}

func newEncoder(level zstd.EncoderLevel) (*zstd.Encoder, error) {
	return zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(level),
		zstd.WithWindowSize(128<<10), zstd.WithEncoderCRC(false))
}

func (w *Writer) createEncoders() (err error) {
	w.encoderBytes = encoderBytes(w.meta.Compression)
	if w.meta.Compression <= 0 { // the block will be rewritten
		w.indexEnc, err = newEncoder(zstd.SpeedFastest)
		return err
	}
	if w.indexEnc, err = newEncoder(zstd.SpeedDefault); err != nil {
		return err
	}
	w.chunkEnc, err = newEncoder(zstd.EncoderLevel(min(w.meta.Compression, 4)))
	return err
}

func (w *Writer) write(b []byte) error {
	_, err := w.f.Write(b)
	w.off += int64(len(b))
	return err
}

// fileWriter is Writer.write as an io.Writer.
type fileWriter struct{ w *Writer }

func (f fileWriter) Write(b []byte) (int, error) { return len(b), f.w.write(b) }

// section writes b as a section, which is uncompressed if enc is nil.
func (w *Writer) section(b []byte, enc *zstd.Encoder) (place, error) {
	w.buf = appendSection(w.buf[:0], b, enc)
	return w.writeSection(w.buf, len(b))
}

// writeSection writes an encoded section, whose contents have a size in bytes.
func (w *Writer) writeSection(stored []byte, inflated int) (place, error) {
	start := w.off
	if err := w.write(stored); err != nil {
		return place{}, err
	}
	return w.sectionSince(start, int64(inflated))
}

// sectionSince returns the location of the section that has been written since an offset.
func (w *Writer) sectionSince(start, inflated int64) (place, error) {
	stored := w.off - start
	if stored > w.maxSection || inflated > maxInflated {
		return place{}, fmt.Errorf("%s: %w (%d bytes uncompressed, %d stored)", w.path, ErrTooLarge, inflated, stored)
	}
	return place{off: start, len: uint32(stored)}, nil
}

// limitMemory charges for the memory of the writer, and moves a full label index to a sorted run.
func (w *Writer) limitMemory() error {
	pages := cap(w.chunkPages) + cap(w.seriesPages) + cap(w.timestamps.pages)
	size := w.encoderBytes + pageBufferBytes + w.labels.bytes + w.timestamps.memoryBytes() + int(unsafe.Sizeof(place{}))*pages
	if len(w.sorter.runs) > 0 {
		size += 2 * spill.MemoryBytes
	}
	if err := w.memory.GrowTo(size); err != nil {
		return err
	}
	if w.labels.bytes < w.maxLabelBytes {
		return nil
	}
	return w.sorter.addRun(w.labels.drain)
}

// StartSeries starts the next series. Keys must be canonical and in ascending order.
func (w *Writer) StartSeries(key []byte, no uint64) error {
	if err := w.endSeries(); err != nil {
		return err
	}
	if w.meta.Series > 0 && bytes.Compare(key, w.prevKey) <= 0 {
		return fmt.Errorf("%s: series keys must be in ascending order", w.path)
	}
	if err := w.limitMemory(); err != nil {
		return err
	}
	if !w.labels.setKey(key) {
		return fmt.Errorf("%s: %w", w.path, model.CheckKey(key))
	}
	w.key = append(w.key[:0], key...)
	w.no = no
	w.open = true
	w.chunks = w.chunks[:0]
	return nil
}

// AddChunk adds a chunk to the current series. Its chunks must be sorted by kind, and then by time.
func (w *Writer) AddChunk(kind chunk.Kind, minT, maxT int64, count int, stats *chunk.Stats, data []byte) error {
	if !w.open || count <= 0 || maxT < minT {
		return fmt.Errorf("%s: a chunk requires a series, at least one sample and a valid time range", w.path)
	}
	if n := len(w.chunks); n > 0 && (kind < w.chunks[n-1].Kind || kind == w.chunks[n-1].Kind && minT <= w.chunks[n-1].MaxT) {
		return fmt.Errorf("%s: chunks of a series must not overlap", w.path)
	}
	m := ChunkMeta{Kind: kind, MinT: minT, MaxT: maxT, Count: count, page: uint32(len(w.chunkPages)), off: uint32(len(w.page))}
	if err := w.appendToPage(kind, data); err != nil {
		return err
	}
	m.len = uint32(len(w.page)) - m.off
	if stats != nil {
		m.Stats = *stats
	}
	w.chunks = append(w.chunks, m)
	w.meta.MinT, w.meta.MaxT = min(w.meta.MinT, minT), max(w.meta.MaxT, maxT)
	w.meta.Chunks++
	w.meta.Samples += int64(count)
	if len(w.page) >= chunkPageSize {
		return w.endChunkPage()
	}
	return nil
}

// appendToPage appends a chunk to the chunk page, with a reference instead of its timestamps if these can be shared.
func (w *Writer) appendToPage(kind chunk.Kind, data []byte) error {
	if hasTimestampColumn(kind) {
		column := data[:chunk.TimestampsLen(data)]
		if len(column) == 0 { // A reader could mistake it for a reference.
			return fmt.Errorf("%s: %w", w.path, chunk.ErrCorrupt)
		}
		w.pageHasStarts = w.pageHasStarts || chunk.HasStarts(data)

		var shared bool
		if len(column) >= minSharedColumn {
			w.page, shared = w.timestamps.share(w.page, column)
		}
		if shared {
			w.version = secondVersion
			data = data[len(column):]
		}
	}
	w.page = append(w.page, data...)
	if len(w.timestamps.page) >= timestampPageSize {
		return w.endTimestampPage()
	}
	return nil
}

func (w *Writer) endTimestampPage() error {
	t := &w.timestamps
	if len(t.page) == 0 {
		return nil
	}
	p, err := w.section(t.page, w.chunkEnc)
	t.pages = append(t.pages, p)
	t.page = t.page[:0]
	return err
}

// endChunkPage writes the current chunk page, unless it is empty.
func (w *Writer) endChunkPage() error {
	if len(w.page) == 0 {
		return nil
	}

	// Start timestamps add 8 bytes to each chunk, mostly the same ones. Snappy more than makes up for them in a block that is
	// otherwise uncompressed. The page stays uncompressed if the saving is not worth decompressing it.
	useSnappy := w.chunkEnc == nil && w.pageHasStarts
	if useSnappy {
		w.buf = appendSnappySection(w.buf[:0], w.page)
		useSnappy = len(w.buf) < len(w.page)-len(w.page)/16
	}
	if useSnappy {
		w.version = secondVersion
	} else {
		w.buf = appendSection(w.buf[:0], w.page, w.chunkEnc)
	}

	p, err := w.writeSection(w.buf, len(w.page))
	w.chunkPages = append(w.chunkPages, p)
	w.page = w.page[:0]
	w.pageHasStarts = false
	return err
}

// endSeries writes the series begun last into the series page and the postings.
func (w *Writer) endSeries() error {
	if !w.open {
		return nil
	}
	w.open = false
	shared := model.SharedPrefix(w.key, w.pageKey)
	b := binary.AppendUvarint(w.series, uint64(shared))
	b = binary.AppendUvarint(b, uint64(len(w.key)-shared))
	b = append(b, w.key[shared:]...)
	b = binary.AppendUvarint(b, w.no)
	b = binary.AppendUvarint(b, uint64(len(w.chunks)))
	var prevT int64
	var prevPage uint32
	for i := range w.chunks {
		m := &w.chunks[i]
		b = append(b, byte(m.Kind))
		b = binary.AppendVarint(b, m.MinT-prevT)
		b = binary.AppendUvarint(b, uint64(m.MaxT-m.MinT))
		b = binary.AppendUvarint(b, uint64(m.Count))
		b = binary.AppendUvarint(b, uint64(m.page-prevPage))
		b = binary.AppendUvarint(b, uint64(m.off))
		b = binary.AppendUvarint(b, uint64(m.len))
		if m.Kind == chunk.Floats {
			b = chunk.AppendStats(b, m.Stats)
		}
		prevT, prevPage = m.MaxT, m.page
	}
	w.series = b
	w.labels.addSeries(uint32(w.meta.Series))
	w.meta.Series++
	w.prevKey = append(w.prevKey[:0], w.key...)
	w.pageKey = append(w.pageKey[:0], w.key...)
	if w.inPage++; w.inPage == seriesPerPage {
		return w.endSeriesPage()
	}
	return nil
}

// largeFlushPages is the number of series pages after which a flush compresses them with Snappy. With zstd, they take a
// quarter of its CPU time, for a block that is soon compacted.
const largeFlushPages = 64

func (w *Writer) endSeriesPage() error {
	if w.inPage == 0 {
		return nil
	}
	isTemporary := w.fromHead && w.meta.Compression == 0
	if isTemporary && len(w.seriesPages) >= largeFlushPages {
		w.version = secondVersion
		w.buf = appendSnappySection(w.buf[:0], w.series)
	} else {
		w.buf = appendSection(w.buf[:0], w.series, w.indexEnc)
	}
	p, err := w.writeSection(w.buf, len(w.series))
	w.seriesPages = append(w.seriesPages, p)
	w.series = w.series[:0]
	w.inPage = 0
	w.pageKey = w.pageKey[:0]
	return err
}

// Finish writes the index and makes the contents durable. The caller must sync the directory.
func (w *Writer) Finish() (Meta, error) {
	if err := errors.Join(w.finish(), w.release()); err != nil {
		return Meta{}, err
	}
	w.meta.Bytes = w.off
	return w.meta, nil
}

func (w *Writer) finish() error {
	if err := w.endSeries(); err != nil {
		return err
	}
	if err := w.endChunkPage(); err != nil {
		return err
	}
	if err := w.endSeriesPage(); err != nil {
		return err
	}
	if err := w.endTimestampPage(); err != nil {
		return err
	}
	names, places, err := w.writePostings()
	if err != nil {
		return err
	}
	toc, err := w.toc(names, places)
	if err != nil {
		return err
	}
	p, err := w.section(toc, w.indexEnc)
	if err != nil {
		return err
	}
	if err := w.write(appendFooter(nil, p, magic, w.version)); err != nil {
		return err
	}
	return w.f.Finish()
}

// writePostings writes one section per label name.
func (w *Writer) writePostings() (names []string, places []place, _ error) {
	labels, err := w.sorter.finish(w.labels.drain)
	if err != nil {
		return nil, nil, err
	}
	var section *postingsWriter
	endSection := func() error {
		if section == nil {
			return nil
		}
		start := w.off
		if err := section.finish(fileWriter{w}); err != nil {
			return err
		}
		p, err := w.sectionSince(start, section.inflated)
		places = append(places, p)
		return err
	}
	err = labels(func(p *labelPostings) error {
		if section == nil || names[len(names)-1] != string(p.name) {
			if err := endSection(); err != nil {
				return err
			}
			names = append(names, string(p.name))
			section = &postingsWriter{enc: w.indexEnc, frames: w.frames}
		}
		return section.add(p)
	})
	if err == nil {
		err = endSection()
	}
	return names, places, err
}

func (w *Writer) toc(names []string, places []place) ([]byte, error) {
	meta, err := json.Marshal(w.meta)
	if err != nil {
		return nil, err
	}
	b := append(binary.AppendUvarint(nil, uint64(len(meta))), meta...)
	tables := [][]place{w.chunkPages, w.seriesPages}
	if w.version == secondVersion {
		tables = append(tables, w.timestamps.pages)
	}
	for _, pages := range tables {
		b = binary.AppendUvarint(b, uint64(len(pages)))
		for _, p := range pages {
			b = appendPlace(b, p)
		}
	}
	b = binary.AppendUvarint(b, uint64(len(names)))
	for i, n := range names {
		b = append(binary.AppendUvarint(b, uint64(len(n))), n...)
		b = appendPlace(b, places[i])
	}
	return b, nil
}

// Abort closes and removes an unfinished file. After Finish it does nothing.
func (w *Writer) Abort() error { return errors.Join(w.f.Abort(), w.release()) }

// release frees the temporary files and the charged memory. It is idempotent.
func (w *Writer) release() error {
	w.memory.ReleaseTo(0)
	return errors.Join(w.sorter.buffer.Close(), w.frames.Close())
}
