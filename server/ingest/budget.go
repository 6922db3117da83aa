package ingest

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"

	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/shard/model"
)

const (
	// requestMemory is the maximum memory of one request, as a multiple of MaxBodyBytes. With the
	// body as received, this leaves an eighth of the default Options.Memory to other requests.
	requestMemory = 6
	// minRequestMemory applies instead if it is larger, so that a low MaxBodyBytes does not
	// reject ordinary requests.
	minRequestMemory = 32 << 20

	// A request expands when labels that occur once in the body are repeated in many series.
	// Ordinary requests expand to less than 30 times their decoded size. The limit is freeExpansion
	// plus decodedExpansion bytes per decoded byte.
	freeExpansion    = 16 << 20
	decodedExpansion = 64
	// wireExpansion keeps compression and expansion from multiplying. Beyond unfold times
	// MaxBodyBytes, a request may expand to this many bytes per compressed byte.
	wireExpansion = 1024
)

// budget limits the memory and the CPU time of one request. A decoder calls reserve before it
// allocates memory, and expand before it does work that is not proportional to the bytes it has
// read. Both fail once the client has disconnected. A nil budget has no limits.
type budget struct {
	ctx     context.Context
	pool    *semaphore.Weighted // shared by all requests
	maxBody int64
	maxHeld int64 // maximum that one request can acquire from pool

	h         *Handler // for Options.SpareMemory
	usesSpare bool
	spareLeft int64

	wire, decoded int64 // size of the body as received, and decompressed so far
	expanded      int64
	reserved      int64
	held          int64 // the part of reserved that was acquired from pool
}

// reserve reserves n bytes of memory until release. It fails with ErrTooLarge if the request can never
// succeed, and with model.ErrOverloaded if other requests hold the memory.
func (b *budget) reserve(n int64) error {
	if b == nil {
		return nil
	}
	if limit := max(requestMemory*b.maxBody, minRequestMemory); b.reserved+n > limit {
		return fmt.Errorf("%w: decoding it requires more than %d bytes of memory; send smaller batches or raise max-body-bytes", ErrTooLarge, limit)
	}
	acquire := min(n, b.maxHeld-b.held)
	if b.usesSpare || b.reserved+n > max(b.maxHeld, minRequestMemory) || !b.pool.TryAcquire(acquire) {
		if acquire = 0; !b.reserveSpare(n) {
			return fmt.Errorf("%w: memory limit for in-flight request bodies reached; retry later", model.ErrOverloaded)
		}
	}
	b.reserved, b.held = b.reserved+n, b.held+acquire
	return b.ctx.Err()
}

// reserveSpare reserves n bytes of Options.SpareMemory, if the request is large and no other is using that.
func (b *budget) reserveSpare(n int64) bool {
	if !b.usesSpare && b.h.o.SpareMemory != nil && b.reserved+n > b.maxBody/4 && b.h.spareInUse.CompareAndSwap(false, true) {
		b.usesSpare, b.spareLeft = true, b.h.o.SpareMemory.SpareBytes()
	}
	b.spareLeft -= n
	return b.usesSpare && b.spareLeft >= 0
}

// grow raises the reservation for a reusable buffer from *size to n bytes.
func (b *budget) grow(size *int64, n int64) error {
	if n <= *size {
		return nil
	}
	more := n - *size
	*size = n
	return b.reserve(more)
}

// release returns all reserved memory to the pool.
func (b *budget) release() {
	b.pool.Release(b.held)
	if b.usesSpare {
		b.h.spareInUse.Store(false)
	}
	b.reserved, b.held, b.usesSpare = 0, 0, false
}

func (b *budget) expansionLimit() int64 {
	return min(freeExpansion+decodedExpansion*b.decoded, max(freeExpansion, unfold*b.maxBody)+wireExpansion*b.wire)
}

// expand accounts for n bytes of series and samples, or for work that takes as long as storing them.
func (b *budget) expand(n int64) error {
	if b == nil {
		return nil
	}
	if b.expanded += n; b.expanded > b.expansionLimit() {
		return errExpansion(b.expansionLimit())
	}
	return b.ctx.Err()
}

func errExpansion(limit int64) error {
	return fmt.Errorf("%w: it expands to more than %d bytes of labels and samples; send smaller batches, or fewer or shorter labels", ErrTooLarge, limit)
}

const (
	// readAhead is the maximum size of a read by a recordReader.
	readAhead = 64 << 10
	// costRecord is the expansion that is charged for each line of text.
	costRecord = 128
)

// recordReader reserves memory for the longest record (a line, or a point of line protocol) while a
// parser reads it. The parser calls next after each record.
type recordReader struct {
	r      io.Reader
	budget *budget
	limit  int64                  // maximum size of a record
	memory func(size int64) int64 // what the parser allocates for a record

	size     int64 // bytes read since the last call of next
	reserved int64
}

// Read implements io.Reader.
func (r *recordReader) Read(p []byte) (int, error) {
	if r.size > r.limit+readAhead {
		return 0, errLongLine(r.limit)
	}
	n, err := r.r.Read(p[:min(len(p), readAhead)])
	if r.size += int64(n); r.size > readAhead {
		if err := r.budget.grow(&r.reserved, r.memory(r.size)); err != nil {
			return 0, err
		}
	}
	return n, err
}

func (r *recordReader) next() error {
	r.size = 0
	return r.budget.expand(costRecord)
}

// lines returns a scanner of the lines in r. With bufio.ScanLines alone, a long line would take
// quadratic time, because it is searched from its start again after every read.
func (r *recordReader) lines() *bufio.Scanner {
	s, searched := bufio.NewScanner(r), 0
	s.Buffer(make([]byte, 1<<10), int(r.limit)) // small, because a Kafka record may have only one line
	s.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		if !atEOF && bytes.IndexByte(data[searched:], '\n') < 0 {
			searched = len(data)
			return 0, nil, nil
		}
		searched = 0
		return bufio.ScanLines(data, atEOF)
	})
	return s
}

func errLongLine(limit int64) error {
	return fmt.Errorf("%w: a line is longer than %d bytes", ErrTooLarge, limit)
}
