package otlp

import (
	"hash/maphash"
	"math/bits"
	"slices"
	"unsafe"

	"github.com/strandline-db/strandline/server/ingest"
)

// sample is the value of one series at one millisecond.
type sample struct {
	id     ingest.SampleID
	v      float64 // for a native histogram, its sum
	entry  int     // index of its series, counted across batches
	point  int32   // the first point that it includes
	native bool    // it is the native histogram of that point
}

// sampleSet has the samples of a request by ID. It is a hash table with linear probing, whose slots are small
// enough to stay in the CPU cache. With a Go map, every sample causes a cache miss.
type sampleSet struct {
	seed maphash.Seed
	all  []sample
	// A slot is 0 if it is empty. Its bits below len(slots) are 1 + an index in all, and the others are from the hash.
	slots []uint32
}

// init empties the set, and makes room for n samples.
func (s *sampleSet) init(m *meter, seed maphash.Seed, n int) {
	slots := 1 << bits.Len(uint(2*n))
	m.spend(n*int(unsafe.Sizeof(sample{})) + 4*slots)
	if m.err != nil {
		return
	}
	s.seed = seed
	s.all = slices.Grow(s.all[:0], n)
	s.slots = slices.Grow(s.slots[:0], slots)[:slots]
	clear(s.slots)
}

// find returns the sample with the given ID, which the caller may replace. If the set has none, it adds
// an empty one.
func (s *sampleSet) find(id ingest.SampleID) (_ *sample, existed bool) {
	hash := maphash.Comparable(s.seed, id)
	mask := uint32(len(s.slots) - 1)
	tag := uint32(hash) &^ mask
	for i := uint32(hash); ; i++ {
		slot := &s.slots[i&mask]
		if *slot == 0 {
			added := extend(&s.all)
			added.id = id
			*slot = tag | uint32(len(s.all))
			return added, false
		}
		if found := &s.all[*slot&mask-1]; *slot&^mask == tag && found.id == id {
			return found, true
		}
	}
}

// checkBatchSize is the number of samples that are compared with those of other requests in one call. The tables of
// recent samples are larger than the CPU cache, so individual lookups are several times slower.
const checkBatchSize = 128

// checkBatch has the samples that wait for that comparison.
type checkBatch struct {
	ids     [checkBatchSize]ingest.SampleID
	origins [checkBatchSize]uint64
	points  [checkBatchSize]int32
	n       int
}

func (b *checkBatch) add(id ingest.SampleID, origin uint64, point int32) {
	b.ids[b.n] = id
	b.origins[b.n] = origin
	b.points[b.n] = point
	b.n++
}
