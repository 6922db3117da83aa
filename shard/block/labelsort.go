package block

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"slices"

	"github.com/strandline-db/strandline/shard/internal/spill"
	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/wal/varint"
)

const (
	// labelIndexBytes is the size at which a writer moves its label index to a sorted run.
	labelIndexBytes = 4 << 20
	// mergeWidth is the maximum number of runs that are read at a time.
	mergeWidth = 96
)

// labelPostings is a label and the ordinals of its series.
type labelPostings struct {
	name, value []byte
	count       uint64
	last        uint64 // the highest ordinal
	deltas      []byte // the ordinals, encoded as in a postings section
}

// reset makes p a copy of a label, without series.
func (p *labelPostings) reset(name, value []byte) {
	*p = labelPostings{name: append(p.name[:0], name...), value: append(p.value[:0], value...), deltas: p.deltas[:0]}
}

// add appends an ordinal that is higher than those of p.
func (p *labelPostings) add(ord uint64) {
	p.deltas = binary.AppendUvarint(p.deltas, ord-p.last)
	p.last = ord
	p.count++
}

// addAll appends the ordinals of next, which are higher than those of p.
func (p *labelPostings) addAll(next *labelPostings) {
	first, size := binary.Uvarint(next.deltas)
	p.add(first)
	p.deltas = append(p.deltas, next.deltas[size:]...)
	p.count += next.count - 1
	p.last = next.last
}

func (p *labelPostings) compare(q *labelPostings) int {
	if order := bytes.Compare(p.name, q.name); order != 0 {
		return order
	}
	return bytes.Compare(p.value, q.value)
}

// postingsSeq calls fn for labels in ascending order of name and value. The argument is valid until fn returns.
type postingsSeq func(fn func(*labelPostings) error) error

// labelSorter is an external merge sort of postings. Each run has higher ordinals than the previous one.
type labelSorter struct {
	ctx    context.Context
	buffer *spill.Buffer
	runs   []spill.Segment
}

// addRun stores a sequence as the last run.
func (s *labelSorter) addRun(labels postingsSeq) error {
	var record, size []byte
	err := labels(func(p *labelPostings) error {
		record = appendBytes(record[:0], p.name)
		record = appendBytes(record, p.value)
		record = binary.AppendUvarint(record, p.count)
		record = binary.AppendUvarint(record, p.last)
		record = append(record, p.deltas...)
		size = binary.AppendUvarint(size[:0], uint64(len(record)))
		if _, err := s.buffer.Write(size); err != nil {
			return err
		}
		_, err := s.buffer.Write(record)
		return err
	})
	if err != nil {
		return err
	}
	run, err := s.buffer.Cut()
	s.runs = append(s.runs, run)
	return err
}

// finish returns the union of the runs and a last sequence.
func (s *labelSorter) finish(last postingsSeq) (postingsSeq, error) {
	if len(s.runs) == 0 {
		return last, nil
	}
	if err := s.addRun(last); err != nil {
		return nil, err
	}
	for len(s.runs) > mergeWidth {
		runs := s.runs
		s.runs = nil
		for group := range slices.Chunk(runs, mergeWidth) {
			if err := s.addRun(s.merge(group)); err != nil {
				return nil, err
			}
		}
	}
	return s.merge(s.runs), nil
}

// merge returns the union of consecutive runs.
func (s *labelSorter) merge(runs []spill.Segment) postingsSeq {
	return func(fn func(*labelPostings) error) error {
		var queue runQueue
		for i, run := range runs {
			if err := queue.advance(&runReader{in: s.buffer.Open(run), order: i}); err != nil {
				return err
			}
		}
		var merged labelPostings
		for len(queue) > 0 {
			if s.ctx.Err() != nil {
				return storage.Cause(s.ctx)
			}
			merged.reset(queue[0].current.name, queue[0].current.value)
			for len(queue) > 0 && queue[0].current.compare(&merged) == 0 {
				r := queue[0]
				queue = slices.Delete(queue, 0, 1)
				merged.addAll(&r.current)
				if err := queue.advance(r); err != nil {
					return err
				}
			}
			if err := fn(&merged); err != nil {
				return err
			}
		}
		return nil
	}
}

// runReader is a position in a run.
type runReader struct {
	in      spill.Reader
	order   int // of the run
	record  []byte
	current labelPostings // refers to record
}

// runQueue has the unfinished runs, sorted by their current label and then by their order.
type runQueue []*runReader

// advance reads the next label of a run that is not in the queue, and inserts the run unless it has ended.
func (q *runQueue) advance(r *runReader) error {
	size, err := binary.ReadUvarint(r.in)
	if err == io.EOF {
		return nil
	}
	if err != nil {
		return err
	}
	r.record = slices.Grow(r.record[:0], int(size))[:size]
	if _, err := io.ReadFull(r.in, r.record); err != nil {
		return err
	}
	fields := varint.Reader{B: r.record}
	r.current.name = fields.Bytes()
	r.current.value = fields.Bytes()
	r.current.count = fields.Uvarint()
	r.current.last = fields.Uvarint()
	r.current.deltas = fields.B
	at, _ := slices.BinarySearchFunc(*q, r, func(a, b *runReader) int {
		return cmp.Or(a.current.compare(&b.current), a.order-b.order)
	})
	*q = slices.Insert(*q, at, r)
	return nil
}

// appendBytes appends the length of b, followed by b.
func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}
