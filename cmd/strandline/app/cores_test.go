package app

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCoresForMemoryLimit(t *testing.T) {
	for _, c := range []struct {
		available int
		limit     int64
		want      int
	}{
		{2, 64 << 20, 2},
		{64, 64 << 20, 4},
		{64, 460 << 20, 4},
		{64, 1843 << 20, 14},
		{64, 8 << 30, 64},
		{64, math.MaxInt64, 64},
	} {
		require.Equal(t, c.want, coresFor(c.available, c.limit), "%+v", c)
	}
}
