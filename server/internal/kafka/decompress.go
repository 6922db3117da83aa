package kafka

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// recordOverhead is the approximate memory of a kgo.Record. The smallest record has 7 bytes.
	recordOverhead = 192
	// minBatchBytes is the lowest limit on the memory of a decompressed record batch.
	minBatchBytes = 32 << 20
)

// errFetchFull makes the client end a fetch early. It fetches the remaining batches again later.
var errFetchFull = errors.New("the memory limit for fetched records is reached")

// decompressor limits the memory of decompressed record batches, individually and between two polls.
// The client limits only the size of each batch, and one fetch can have thousands of them.
type decompressor struct {
	inner  kgo.Decompressor // rejects batches of more than limit bytes
	limit  int64
	memory int64        // limits used and held together, including the batch that is being decompressed
	used   atomic.Int64 // since the last poll
	held   atomic.Int64 // by the last poll, until its records are stored
}

// maxBatchMemory limits one batch, including the overhead of its records.
func (d *decompressor) maxBatchMemory() int64 { return min(3*d.limit, d.memory/4*3) }

// Decompress implements kgo.Decompressor. It returns kgo.ErrMaxDecompress for every batch that can
// never be decompressed, because only that error makes the client report the offsets to skip.
func (d *decompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if used := d.used.Load(); used >= d.limit || used+d.held.Load() >= d.memory-d.maxBatchMemory() {
		return nil, errFetchFull
	}
	batch, err := d.inner.Decompress(src, codec)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", kgo.ErrMaxDecompress, err)
	}
	overhead := recordOverhead * countRecords(batch)
	if overhead > 2*d.limit || int64(len(batch))+overhead > d.maxBatchMemory() {
		return nil, kgo.ErrMaxDecompress
	}
	d.used.Add(int64(len(batch)) + overhead)
	return batch, nil
}

// countRecords counts the records of a decompressed batch. Each starts with its length.
func countRecords(batch []byte) (n int64) {
	for ; ; n++ {
		length, width := binary.Varint(batch)
		if length <= 0 || length > int64(len(batch)-width) {
			return n
		}
		batch = batch[width+int(length):]
	}
}

// batchMarker is a kgo.PoolRecords that pools nothing. With a pool, the records of each batch share a
// Context, which is the only part of a kgo.Record that identifies its batch.
type batchMarker struct{}

// GetRecords implements kgo.PoolRecords.
func (batchMarker) GetRecords(n int) []kgo.Record { return make([]kgo.Record, n) }

// PutRecords implements kgo.PoolRecords.
func (batchMarker) PutRecords([]kgo.Record) {}
