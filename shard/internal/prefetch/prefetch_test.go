package prefetch

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestPrefetchHasNoEffect passes every alignment and many sizes, including ranges beyond an allocation and nil.
func TestPrefetchHasNoEffect(t *testing.T) {
	data := bytes.Repeat([]byte{7}, 256)
	require.NotPanics(t, func() {
		for start := range len(data) + 1 {
			for _, size := range []int{0, 1, 63, 64, 65, 1000} {
				Head(data[start:], size)
				Tail(data[:start], size)
			}
		}
		Head(nil, 1)
		String("")
		Value[[4096]byte](nil)
	})
	require.Equal(t, bytes.Repeat([]byte{7}, 256), data)
}
