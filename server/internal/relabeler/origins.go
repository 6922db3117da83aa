package relabeler

import "sync"

// recentSeries is the minimum number of new series that origins remembers.
const recentSeries = 1 << 16

// origins detects different series that have the same labels after relabeling, also across batches.
// It only sees series that are not cached, because checking the others would cost time for every sample.
type origins struct {
	mu                sync.Mutex
	current, previous map[uint64]uint64 // hash of the first input, by hash of the output
}

// collides records that the rules turn input into output, and reports whether they have recently
// turned another input into the same output.
func (o *origins) collides(input, output uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if first, ok := o.current[output]; ok {
		return first != input
	}
	first, ok := o.previous[output]
	if !ok {
		first = input
	}
	if o.current == nil || len(o.current) == recentSeries {
		o.current, o.previous = map[uint64]uint64{}, o.current
	}
	o.current[output] = first
	return first != input
}
