package bodypool

import (
	"runtime"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"
)

func TestBodyPoolSizes(t *testing.T) {
	var p Pool
	require.Nil(t, p.Get(MinSize), "a buffer below the smallest class")
	var classes []int
	for size := MinSize + 1; size <= MaxSize; {
		buffer := p.Get(size)
		capacity := cap(buffer.Bytes)
		require.GreaterOrEqual(t, capacity, size, "capacity for %d bytes", size)
		require.LessOrEqual(t, capacity, size+size/4, "capacity for %d bytes", size)
		class, _ := sizeClass(size)
		returnedTo, _ := sizeClass(capacity)
		require.Equal(t, class, returnedTo, "class to which a buffer for %d bytes returns", size)
		p.Put(buffer)
		classes = append(classes, class)
		size = capacity + 1
	}
	require.IsIncreasing(t, classes, "each capacity must have its own class")
	require.Len(t, classes, len(p.classes), "number of classes")
}

func TestLargeBufferIsReused(t *testing.T) {
	const size = 3*MaxSize + 1000 // inside a size class
	for _, c := range []struct {
		name   string
		next   int
		reused bool
	}{
		{"same size", size, true},
		{"slightly smaller", size - 1, true},
		{"much smaller", size / 2, false},
		{"slightly larger", size + 1, true},
		{"much larger", size * 2, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var p Pool
			first := p.Get(size)
			p.Put(first)
			next := p.Get(c.next)
			require.Equal(t, c.reused, first == next, "buffer is reused")
			require.GreaterOrEqual(t, cap(next.Bytes), c.next)
			require.NotSame(t, next, p.Get(c.next), "a buffer in use must not be returned again")
		})
	}
}

func TestCollectionFreesTransientBuffers(t *testing.T) {
	var p Pool
	for _, size := range []int{MinSize + 1, MaxSize + 1} {
		buffer := p.GetTransient(size)
		memory := weak.Make(&buffer.Bytes[:1][0])
		p.Put(buffer)
		runtime.GC()
		require.Nil(t, memory.Value(), "idle buffer of %d bytes after a collection", size)
		require.GreaterOrEqual(t, cap(p.GetTransient(size).Bytes), size, "capacity of its replacement")
	}
}
