package ingest

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
)

const (
	// readAhead is the maximum size of a read by a recordReader.
	readAhead = 64 << 10
	// costRecord is the expansion that is charged for each line of text.
	costRecord = 128
)

// recordReader reads the lines of a text, and reserves memory for its longest record (a line, or a point of line protocol).
// The parser calls endRecord after each record.
type recordReader struct {
	line   string // without its line break; valid until the next call of scan
	number int    // of that line

	r      io.Reader
	lines  *bufio.Scanner
	budget *budget
	limit  int64                  // maximum size of a record
	memory func(size int64) int64 // what the parser allocates for a record

	size     int64 // bytes read since the last call of endRecord
	reserved int64
	searched int // bytes of the incomplete line that have no line feed
}

// recordReader returns a reader that uses the buffer of the batch's decoder.
func (t *textBatch) recordReader(r io.Reader, limit int64, memory func(size int64) int64) *recordReader {
	if t.d.input == nil {
		t.d.input = make([]byte, readAhead)
	}

	in := &recordReader{r: r, budget: t.budget, limit: limit, memory: memory}
	in.lines = bufio.NewScanner(in)
	in.lines.Buffer(t.d.input[:0:min(limit, readAhead)], int(limit))
	in.lines.Split(in.split)
	return in
}

// scan advances to the next line. It returns false at the end of the text, and after an error.
func (r *recordReader) scan() bool {
	// After a failed read, the line may end in the middle of a number.
	if !r.lines.Scan() || r.lines.Err() != nil {
		return false
	}

	r.line = view(r.lines.Bytes())
	r.number++
	return true
}

// err returns the error that has ended scan, or nil.
func (r *recordReader) err() error {
	err := r.lines.Err()
	if err != nil && errors.Is(err, bufio.ErrTooLong) {
		return errLongLine(r.limit)
	}
	return err
}

func (r *recordReader) endRecord() error {
	r.size = 0
	return r.budget.expand(costRecord)
}

// split is like bufio.ScanLines, which takes quadratic time for a long line because it searches it again after every read.
func (r *recordReader) split(data []byte, atEOF bool) (advance int, line []byte, _ error) {
	i := bytes.IndexByte(data[r.searched:], '\n')
	if i < 0 && !atEOF {
		r.searched = len(data)
		return 0, nil, nil
	}

	end := r.searched + i
	r.searched = 0
	if i < 0 {
		return bufio.ScanLines(data, atEOF)
	}
	return end + 1, bytes.TrimSuffix(data[:end], []byte("\r")), nil
}

// Read implements io.Reader for r.lines.
func (r *recordReader) Read(p []byte) (int, error) {
	if r.size > r.limit+readAhead {
		return 0, errLongLine(r.limit)
	}

	n, err := r.r.Read(p[:min(len(p), readAhead)])
	r.size += int64(n)
	if r.size > readAhead {
		if err := r.budget.grow(&r.reserved, r.memory(r.size)); err != nil {
			return 0, err
		}
	}
	return n, err
}

func errLongLine(limit int64) error {
	return fmt.Errorf("%w: a line is longer than %d bytes", ErrTooLarge, limit)
}
