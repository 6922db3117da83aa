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
	d := xxhash.New()
	r := seriesReader{ctx: ctx, memory: budget.Meter{Read: budget.Of(ctx)}}
	var buf []byte
	err = sel.eachInOrder(ctx, func(series *selected) error {
		defer r.memory.ReleaseTo(0)
		if err := series.gather(&r); err != nil {
			return err
		}
		// An interval belongs to the range that contains its first sample.
		r.m.intervals = slices.DeleteFunc(r.m.intervals, func(iv rollup.Interval) bool { return iv.T[0] < sel.minT || iv.T[0] > sel.maxT })
		if len(r.m.cols.T)+len(r.m.hist)+len(r.m.intervals)+len(r.ex) > 0 {
			buf = hashSeries(d, buf, series.Key(), &r.m, r.ex)
		}
		return nil
	})
	if err != nil {
		return 0, 0, err
	}
	return sel.applied, d.Sum64(), nil
}

// hashSeries adds the stored data of a series to a hash. It returns buf, which it uses as scratch.
func hashSeries(d *xxhash.Digest, buf, key []byte, m *merger, ex []blob) []byte {
	buf = appendHashed(append(binary.AppendUvarint(buf[:0], uint64(len(key))), key...), m, ex)
	for i := range m.intervals {
		buf = m.intervals[i].AppendCanonical(buf)
	}
	_, _ = d.Write(buf) // never fails
	return buf
}

func appendHashed(dst []byte, m *merger, ex []blob) []byte {
	c := &m.cols
	for i, t := range c.T {
		st := int64(0)
		if i < len(c.ST) {
			st = c.ST[i]
		}
		dst = binary.LittleEndian.AppendUint64(dst, uint64(t))
		dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(c.V[i]))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(st))
	}
	for k, blobs := range [][]blob{m.hist, ex} {
		dst = append(dst, byte(k))
		for i, b := range blobs {
			if k == 1 && i+1 < len(blobs) && blobs[i+1].t == b.t {
				continue // replicas of earlier versions have the last exemplar of each time alone
			}
			dst = binary.LittleEndian.AppendUint64(dst, uint64(b.t))
			dst = binary.LittleEndian.AppendUint64(dst, uint64(b.st))
			dst = append(binary.AppendUvarint(dst, uint64(len(b.data))), b.data...)
		}
	}
	return dst
}
