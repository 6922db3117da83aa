package shard

import (
	"slices"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
)

// writeHistograms writes the histograms of a series in columnar chunks.
func (bw *blockWriter) writeHistograms(w *block.Writer, bs []blob, tier Tier) error {
	if len(bs) == 0 {
		return nil
	}
	size, effort := samplesPerChunk[tier], chunk.Balanced
	if tier == Cold {
		effort = chunk.Smallest
	}
	var c blobColumns
	c.set(bs)
	for i, end := 0, 0; i < len(bs); i = end {
		bw.buf, end = c.encodeHistograms(&bw.enc, bw.buf[:0], i, i+chunkLen(c.t[i:], size, rollupGrid(tier)), effort)
		if err := w.AddChunk(chunk.Blobs, c.t[i], c.t[end-1], end-i, nil, bw.buf); err != nil {
			return err
		}
	}
	return nil
}

func (bw *blockWriter) writeBlobs(w *block.Writer, kind chunk.Kind, bs []blob, size int) error {
	var c blobColumns
	for part := range slices.Chunk(bs, size) {
		c.set(part)
		bw.buf = bw.enc.Blobs(bw.buf[:0], c.t, c.starts(0, len(part)), c.data)
		if err := w.AddChunk(kind, c.t[0], c.t[len(part)-1], len(part), nil, bw.buf); err != nil {
			return err
		}
	}
	return nil
}
