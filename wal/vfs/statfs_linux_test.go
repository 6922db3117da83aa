package vfs

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSpaceIsCountedInFragments(t *testing.T) {
	for name, st := range map[string]syscall.Statfs_t{
		"ext4":                    {Bsize: 4096, Frsize: 4096, Blocks: 1000, Bavail: 10},
		"virtiofs of a Mac":       {Bsize: 1 << 20, Frsize: 4096, Blocks: 1000, Bavail: 10},
		"without a fragment size": {Bsize: 4096, Blocks: 1000, Bavail: 10},
	} {
		require.Equal(t, space{free: 10 * 4096, capacity: 1000 * 4096}, spaceOf(&st), name)
	}
}
