package block

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCacheResize(t *testing.T) {
	c := NewCache(1000)
	fill := func() {
		for i := range int64(20) {
			c.put(&cacheEntry{key: cacheKey{off: i}, value: i, bytes: 100})
		}
	}
	fill()
	require.NotNil(t, c.get(cacheKey{off: 10}))
	c.Resize(400)
	require.EqualValues(t, 400, c.Stats().Bytes)
	require.NotNil(t, c.get(cacheKey{off: 10}), "a recently used entry stays")
	c.Resize(0)
	fill()
	require.Zero(t, c.Stats().Bytes)
	c.Resize(1000)
	fill()
	require.EqualValues(t, 1000, c.Stats().Bytes)
}
