package shard

import (
	"cmp"
	"context"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/rollup"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// Hash reads everything the shard holds above its retention cut and returns a hash of
// it together with the index of the last applied entry. Replicas at the same index
// have the same hash, however their samples are stored. It never reads the object store.
func (s *Shard) Hash(ctx context.Context) (index, sum uint64, err error) {
	return s.BeginHash()(ctx)
}

// BeginHash fixes, quickly, what finish hashes, which is to be called once: in apply, to
// hash what the shard holds at one entry.
func (s *Shard) BeginHash() (finish func(context.Context) (index, sum uint64, err error)) {
	_, finish = s.BeginHashOf(math.MinInt64, math.MaxInt64)
	return finish
}

// BeginHashOf is BeginHash for the samples of a range of time, in milliseconds, inclusive. take is
// to be called soon if finish must wait: until one of them is, writes save what they change.
func (s *Shard) BeginHashOf(minT, maxT int64) (take func(context.Context) error, finish func(context.Context) (index, sum uint64, err error)) {
	parts := s.querier.hashParts(minT, maxT)
	take = func(ctx context.Context) (err error) {
		for _, p := range parts {
			err = cmp.Or(p.sel.copyHead(ctx), err)
		}
		return err
	}
	return take, func(ctx context.Context) (index, sum uint64, err error) {
		for _, p := range parts {
			at, partSum, partErr := p.hash(ctx)
			index, sum, err = at, bits.RotateLeft64(sum, 1)^partSum, cmp.Or(err, partErr)
		}
		return index, sum, err
	}
}

// hashSelection hashes the series of a selection in the order of their labels, and closes it.
func hashSelection(ctx context.Context, sel *Selection) (index, sum uint64, err error) {
	defer func() {
		if cerr := sel.Close(); err == nil {
			err = cerr
		}
	}()
	ctx = block.Sequential(ctx)
	h := seriesHasher{digest: xxhash.New(), reader: seriesReader{ctx: ctx, memory: budget.Meter{Read: budget.Of(ctx)}}}
	defer h.reader.memory.ReleaseTo(0)
	if err := sel.eachInOrder(ctx, h.add); err != nil {
		return 0, 0, err
	}
	return sel.applied, h.digest.Sum64(), nil
}

// seriesHasher computes the same hash as hashSeries, but holds only one cold window of a series at a time.
type seriesHasher struct {
	digest *xxhash.Digest
	reader seriesReader
	buf    []byte
}

// add adds a series, unless it has no data. All floats are hashed first, so the windows that also have other kinds of
// data are read again for each of them.
func (h *seriesHasher) add(x *selected) error {
	r := &h.reader
	windows := x.byColdWindow()
	var withHistograms, withExemplars, withIntervals []*selected
	found := false
	for _, window := range windows {
		if err := h.read(window); err != nil {
			return err
		}
		if r.m.empty() && len(r.ex) == 0 {
			continue
		}
		if len(windows) == 1 {
			h.buf = hashSeries(h.digest, h.buf, x.Key(), &r.m, r.ex)
			return nil
		}
		if !found {
			h.write(appendHashedKey(h.buf[:0], x.Key()))
			found = true
		}
		h.write(appendHashedFloats(h.buf[:0], &r.m.cols))
		if len(r.m.hist) > 0 {
			withHistograms = append(withHistograms, window)
		}
		if len(r.ex) > 0 {
			withExemplars = append(withExemplars, window)
		}
		if len(r.m.intervals) > 0 {
			withIntervals = append(withIntervals, window)
		}
	}
	if !found {
		return nil
	}

	h.write(append(h.buf[:0], hashedHistograms))
	if err := h.addWindows(withHistograms, func(dst []byte) []byte { return appendHashedHistograms(dst, r.m.hist) }); err != nil {
		return err
	}
	h.write(append(h.buf[:0], hashedExemplars))
	if err := h.addWindows(withExemplars, func(dst []byte) []byte { return appendHashedExemplars(dst, r.ex) }); err != nil {
		return err
	}
	return h.addWindows(withIntervals, func(dst []byte) []byte { return appendHashedIntervals(dst, r.m.intervals) })
}

// addWindows reads each window, and adds the bytes that encode then appends.
func (h *seriesHasher) addWindows(windows []*selected, encode func(dst []byte) []byte) error {
	for _, window := range windows {
		if err := h.read(window); err != nil {
			return err
		}
		h.write(encode(h.buf[:0]))
	}
	return nil
}

// read replaces the contents of the reader with the data of x.
func (h *seriesHasher) read(x *selected) error {
	r := &h.reader
	r.memory.ReleaseTo(0)
	if err := x.gather(r); err != nil {
		return err
	}
	// An interval belongs to the range that contains its first sample.
	r.m.intervals = slices.DeleteFunc(r.m.intervals, func(iv rollup.Interval) bool { return iv.T[0] < x.sel.minT || iv.T[0] > x.sel.maxT })
	return nil
}

// write adds buf to the hash, and keeps it as scratch.
func (h *seriesHasher) write(buf []byte) {
	_, _ = h.digest.Write(buf) // never fails
	h.buf = buf
}

// The tags that precede the sections of a hashed series.
const (
	hashedHistograms byte = iota
	hashedExemplars
)

// hashSeries adds the stored data of a series to a hash. It returns buf, which it uses as scratch.
func hashSeries(d *xxhash.Digest, buf, key []byte, m *merger, ex []blob) []byte {
	buf = appendHashedKey(buf[:0], key)
	buf = appendHashedFloats(buf, &m.cols)
	buf = appendHashedHistograms(append(buf, hashedHistograms), m.hist)
	buf = appendHashedExemplars(append(buf, hashedExemplars), ex)
	buf = appendHashedIntervals(buf, m.intervals)
	_, _ = d.Write(buf) // never fails
	return buf
}

func appendHashedKey(dst, key []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(key))), key...)
}

func appendHashedFloats(dst []byte, c *model.Columns) []byte {
	for i, t := range c.T {
		st := int64(0)
		if i < len(c.ST) {
			st = c.ST[i]
		}
		dst = binary.LittleEndian.AppendUint64(dst, uint64(t))
		dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(c.V[i]))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(st))
	}
	return dst
}

func appendHashedHistograms(dst []byte, histograms []blob) []byte {
	for _, b := range histograms {
		dst = appendHashedBlob(dst, b)
	}
	return dst
}

func appendHashedExemplars(dst []byte, exemplars []blob) []byte {
	for i, b := range exemplars {
		if i+1 < len(exemplars) && exemplars[i+1].t == b.t {
			continue // Replicas of earlier versions have only the last exemplar of each timestamp.
		}
		dst = appendHashedBlob(dst, b)
	}
	return dst
}

func appendHashedBlob(dst []byte, b blob) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(b.t))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(b.st))
	return append(binary.AppendUvarint(dst, uint64(len(b.data))), b.data...)
}

func appendHashedIntervals(dst []byte, ivs intervals) []byte {
	for i := range ivs {
		dst = ivs[i].AppendCanonical(dst)
	}
	return dst
}
