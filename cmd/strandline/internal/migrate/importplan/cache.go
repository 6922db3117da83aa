package importplan

// cacheGeneration is the number of series that a seriesCache is guaranteed to remember.
const cacheGeneration = 1 << 20

// seriesCache maps the hashes of the most recently stored series to values. The zero value is empty.
type seriesCache[V any] struct {
	current, previous map[uint64]V
	evicted           bool // some series may have been removed
}

func (c *seriesCache[V]) get(hash uint64) (V, bool) {
	if v, ok := c.current[hash]; ok {
		return v, true
	}
	v, ok := c.previous[hash]
	return v, ok
}

func (c *seriesCache[V]) put(hash uint64, v V) {
	if c.current == nil || len(c.current) >= cacheGeneration {
		c.evicted = c.previous != nil
		c.previous = c.current
		c.current = map[uint64]V{}
	}
	c.current[hash] = v
}
