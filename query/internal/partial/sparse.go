package partial

import (
	"encoding/binary"

	"github.com/strandline-db/strandline/query/internal/nativehist"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// cover extends the span of p to the steps from from to before to. It returns the number of added steps.
func (p *Points) cover(op Op, from, to int) int {
	if from >= to {
		return 0
	}
	if len(p.N) == 0 {
		p.From = from
	}
	if p.N == nil && to == from+1 {
		p.useSingle(op)
	}
	before, after := max(0, p.From-from), max(0, to-p.From-len(p.N))
	p.From -= before
	p.N = pad(true, p.N, before, after)
	p.V = pad(op.values(), p.V, before, after)
	p.C = pad(op.sums(), p.C, before, after)
	p.H = pad(p.H != nil, p.H, before, after)
	p.sums = pad(p.sums != nil, p.sums, before, after)
	p.best = pad(op.Ranks(), p.best, before, after)
	if len(p.N) > 1 {
		p.single = singleStep{}
	}
	return before + after
}

// useSingle makes the columns that op uses grow into p.single.
func (p *Points) useSingle(op Op) {
	p.N = p.single.n[:0]
	if op.values() {
		p.V = p.single.v[:0]
	}
	if op.sums() {
		p.C = p.single.c[:0]
	}
}

// pad adds zero elements to both ends of a column, if it is used.
func pad[T any](used bool, column []T, before, after int) []T {
	if !used {
		return column
	}
	if before > 0 {
		column = append(make([]T, before, before+len(column)+after), column...)
	}
	return append(column, make([]T, after)...)
}

// appendSparse encodes the fields of a version 5 response that follow the annotations.
func (a *Answer) appendSparse(dst []byte, op Op, put labelsEncoder) []byte {
	dst = putUvarint(dst, uint64(len(a.Groups)))
	for _, p := range a.Groups {
		dst = putUvarint(putUvarint(put(dst, p.ref, p.Labels, p.First), uint64(p.From)), uint64(len(p.N)))
		dst = putBools(dst, p.H != nil, false, false)
		for i, end := 0, 0; i < len(p.N); i = end {
			for end++; end < len(p.N) && p.equalAt(i, end); {
				end++
			}
			if dst = putUvarint(putUvarint(dst, uint64(end-i)), p.N[i]); p.H == nil && p.N[i] > 0 && op.values() {
				if dst = putShortFloat(dst, p.V[i]); op.sums() {
					dst = putShortFloat(dst, p.C[i])
				}
			}
		}
		if p.H != nil {
			dst = p.appendHistograms(dst)
		}
	}
	dst = putUvarint(putSeries(dst, a.Candidates, put), uint64(len(a.JoinKeys)))
	for _, key := range a.JoinKeys {
		dst = binary.LittleEndian.AppendUint64(dst, key)
	}
	return dst
}

func (p *Points) equalAt(i, k int) bool {
	return p.N[i] == p.N[k] && (p.V == nil || sameBits(p.V[i], p.V[k])) && (p.C == nil || sameBits(p.C[i], p.C[k]))
}

// sparse is the inverse of appendSparse. It fails if the groups exceed maxPoints.
func (d *decoder) sparse(memory *budget.Meter, a *Answer, op Op, steps, maxPoints int) error {
	room := maxPoints // for native histograms
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		p := &Points{}
		p.ref, p.Labels, p.First = d.bothLabels()
		from := d.between(0, steps)
		maxPoints -= p.cover(op, from, from+d.between(0, min(steps-from, maxPoints)))
		isHistogram := d.bool()
		for i := 0; i < len(p.N) && !d.Bad; {
			end, count := i+d.between(1, len(p.N)-i), d.Uvarint()
			if fill(p.N[i:end], count); !isHistogram && count > 0 && op.values() {
				if fill(p.V[i:end], d.shortFloat()); op.sums() {
					fill(p.C[i:end], d.shortFloat())
				}
			}
			i = end
		}
		if isHistogram {
			room -= len(p.N) * nativehist.EmptySamples
			if room < 0 || !op.sums() {
				d.Fail()
				return nil
			}
			d.histograms(p)
		}
		if err := memory.Add(p.bytes()); err != nil {
			return err
		}
		a.Groups = append(a.Groups, p)
	}
	a.Candidates = d.series(steps)
	for n := d.Uvarint(); n > 0 && !d.Bad; n-- {
		a.JoinKeys = append(a.JoinKeys, d.uint64())
	}
	return memory.Add((&Answer{Candidates: a.Candidates}).Bytes())
}

func fill[T any](column []T, v T) {
	for i := range column {
		column[i] = v
	}
}
