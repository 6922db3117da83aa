package vfs

import (
	"cmp"
	"syscall"
)

// blockSize returns the unit of the block counts in st. Bsize is only the preferred size of a transfer, which is 256
// times larger on the bind mounts of Docker Desktop and Lima.
func blockSize(st *syscall.Statfs_t) uint64 { return uint64(cmp.Or(st.Frsize, st.Bsize)) }
