package bodypool

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBodyPoolSizes(t *testing.T) {
	var p Pool
	require.Nil(t, p.Get(MinSize), "a buffer below the smallest class")
	require.Nil(t, p.Get(MaxSize+1), "a buffer above the largest class")
	var classes []int
	for size := MinSize + 1; size <= MaxSize; {
		buffer := p.Get(size)
		capacity := cap(*buffer)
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
