package overlap

// CacheGeneration is the number of series that a SeriesCache is guaranteed to remember.
const CacheGeneration = 1 << 20

// SeriesCache maps the hashes of the most recently stored series to values. The zero value is empty.
type SeriesCache[V any] struct {
	current, previous map[uint64]V
	Evicted           bool // some series may have been removed
}

// Get returns the value of a series, if it is remembered.
func (c *SeriesCache[V]) Get(hash uint64) (V, bool) {
	if v, ok := c.current[hash]; ok {
		return v, true
	}
	v, ok := c.previous[hash]
	return v, ok
}

// Put sets the value of a series.
func (c *SeriesCache[V]) Put(hash uint64, v V) {
	if c.current == nil || len(c.current) >= CacheGeneration {
		c.Evicted = c.previous != nil
		c.previous = c.current
		c.current = map[uint64]V{}
	}
	c.current[hash] = v
}
