package scrapepage

import (
	"math/bits"

	"github.com/strandline-db/strandline/shard/model/budget"
)

// sizeClass identifies the buffers for fewer than 4^class samples.
type sizeClass int

func classOf(samples int) sizeClass { return sizeClass(bits.Len32(uint32(samples))+1) / 2 }

// sizedPool reuses buffers only for scrapes of a similar size. Hundreds of small scrapes can wait for the same write, and each
// would otherwise hold the buffers of a large one.
type sizedPool[T any] [17]budget.Pool[T]

// get returns a pooled or a zero value.
func (p *sizedPool[T]) get(class sizeClass) *T {
	if v := p[class].Get(); v != nil {
		return v
	}
	return new(T)
}

// put returns a value to its class, unless its capacity in samples has grown far beyond that.
func (p *sizedPool[T]) put(class sizeClass, v *T, capacity int) {
	if classOf(capacity/2) <= class {
		p[class].Put(v)
	}
}
