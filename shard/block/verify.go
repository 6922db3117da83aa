package block

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"math"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Verify reads everything in the block: every checksum, the order of the series,
// that postings and series say the same, and, through decode, every chunk unless the block is tiered.
func (r *Reader) Verify(ctx context.Context, decode func(kind chunk.Kind, data []byte) error) error {
	r = r.WithContext(Sequential(ctx))
	if err := r.Load(); err != nil {
		return err
	}
	if err := r.VerifySums(ctx, nil); err != nil {
		return err
	}
	var prev []byte
	var metas []ChunkMeta
	scan := r.Scan()
	var samples int64
	chunks := 0
	minT, maxT := int64(math.MaxInt64), int64(math.MinInt64)
	for ord := range uint32(r.meta.Series) {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		err := scan.Seek(ord)
		if err == nil {
			metas, err = r.Chunks(scan.List, metas[:0], true)
		}
		if err != nil {
			return err
		}
		page := int(ord / seriesPerPage)
		if err := model.CheckKey(scan.Key); err != nil {
			return r.corruptPage(seriesTablePart, page, err)
		}
		if ord > 0 && bytes.Compare(prev, scan.Key) >= 0 {
			return r.corruptPage(seriesTablePart, page, fmt.Errorf("%w: series out of order", errFormat))
		}
		prev = append(prev[:0], scan.Key...)
		for i := range metas {
			m := &metas[i]
			if err := r.verifyChunk(m, decode); err != nil {
				return err
			}
			samples, chunks = samples+int64(m.Count), chunks+1
			minT, maxT = min(minT, m.MinT), max(maxT, m.MaxT)
		}
	}
	if samples != r.meta.Samples || chunks != r.meta.Chunks || minT != r.meta.MinT || maxT != r.meta.MaxT {
		return r.corrupt(0, fmt.Errorf("%w: the sample count in the table of contents does not match the series", errFormat))
	}
	return r.verifyPostings()
}

func (r *Reader) verifyChunk(m *ChunkMeta, decode func(kind chunk.Kind, data []byte) error) error {
	if r.Tiered() {
		return nil
	}
	data, err := r.Chunk(m)
	if err != nil {
		return err
	}
	if err := decode(m.Kind, data); err != nil {
		return r.corruptPage(chunkTablePart, int(m.page), err)
	}
	return nil
}

// VerifySums reads every section and verifies its checksum. The sections must fill the file without
// a gap, so that no byte goes unchecked. pace, if not nil, receives the size of each read, and may
// wait. For a tiered block, it reads only the index file.
func (r *Reader) VerifySums(ctx context.Context, pace func(bytes int) error) error {
	_, err := r.verifySections(ctx, io.Discard, pace)
	return err
}

// VerifySumsTo is VerifySums for a local block, and also writes the whole file to w.
func (r *Reader) VerifySumsTo(ctx context.Context, w io.Writer, pace func(bytes int) error) error {
	r = r.WithContext(ctx)
	if _, err := io.Copy(w, io.NewSectionReader(r.f, 0, headerSize)); err != nil {
		return err
	}
	end, err := r.verifySections(ctx, w, pace)
	if err != nil {
		return err
	}
	_, err = io.Copy(w, io.NewSectionReader(r.f, end, r.meta.Bytes-end))
	return err
}

// verifySections verifies the sections, writes them to w, and returns the offset of their end.
func (r *Reader) verifySections(ctx context.Context, w io.Writer, pace func(bytes int) error) (end int64, _ error) {
	r = r.WithContext(ctx)
	c, err := r.readContents() // verifies it again, and keeps nothing in memory
	if err != nil {
		return 0, err
	}
	if r.Tiered() {
		c.chunkPages = nil
	}
	at := int64(headerSize)
	buf := make([]byte, min(sectionBufferBytes, r.meta.Bytes))
	if err := budget.Of(ctx).Reserve(int64(len(buf))); err != nil {
		return 0, err
	}
	defer budget.Of(ctx).Release(int64(len(buf)))
	afterRead := func(part []byte) error {
		if _, err := w.Write(part); err != nil || pace == nil {
			return err
		}
		return pace(len(part))
	}
	for p := range c.sections {
		if p.off != at {
			return 0, r.corrupt(at, fmt.Errorf("%w: unexpected bytes between sections", errFormat))
		}
		if _, err := r.streamSection(io.NewSectionReader(r.f, p.off, int64(p.len)), p, buf, afterRead); err != nil {
			return 0, err
		}
		at += int64(p.len)
	}
	return at, nil
}

// verifyPostings compares the labels of each series with those that the postings assign to it. It
// compares sums of hashes, because looking up the series of each list would read every page many times.
func (r *Reader) verifyPostings() error {
	type posting struct{ label, ord uint64 }
	seed := maphash.MakeSeed()
	var sum uint64
	labels := 0
	var label []byte
	names, err := r.Names()
	if err != nil {
		return err
	}
	for _, name := range names {
		if err := r.eachValue(name, "", func(v string, ids []uint32) (bool, error) {
			label = model.AppendKeyLabel(label[:0], name, v)
			hash := HashKey(label)
			for _, ord := range ids {
				sum += maphash.Comparable(seed, posting{hash, uint64(ord)})
			}
			labels += len(ids)
			return true, nil
		}); err != nil {
			return err
		}
	}
	scan := r.TransientScan()
	for ord := range r.meta.Series {
		if err := scan.Locate(uint32(ord)); err != nil {
			return err
		}
		for key := scan.Key; len(key) > 0; labels-- {
			_, _, rest, _ := model.NextKeyLabel(key)
			sum -= maphash.Comparable(seed, posting{HashKey(key[:len(key)-len(rest)]), uint64(ord)})
			key = rest
		}
	}
	if labels < 0 {
		return r.corrupt(0, fmt.Errorf("%w: a series is missing from the postings", errFormat))
	}
	if sum != 0 {
		return r.corrupt(0, fmt.Errorf("%w: a postings list includes a series that does not have the label", errFormat))
	}
	return nil
}

// Dump describes a block; with verbose also each series and chunk.
func Dump(fsys vfs.FS, path string, w io.Writer, verbose bool) (err error) {
	r, err := Open(fsys, path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	if err = enc.Encode(r.meta); err == nil && r.Tiered() {
		_, err = fmt.Fprintf(w, "This file is only the index. The samples are in the object store: %s\n", r.Descriptor())
	}
	if err != nil || !verbose {
		return err
	}
	for ord := range uint32(r.meta.Series) {
		key, no, metas, err := r.Series(ord, nil, nil)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(w, "%d %s\n", no, model.KeyLabels(key)); err != nil {
			return err
		}
		for _, m := range metas {
			if _, err := fmt.Fprintf(w, "    kind %d, %d to %d, %d samples, %d bytes\n", m.Kind, m.MinT, m.MaxT, m.Count, m.len); err != nil {
				return err
			}
		}
	}
	return nil
}
