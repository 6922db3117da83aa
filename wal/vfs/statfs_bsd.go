//go:build darwin || freebsd

package vfs

import "syscall"

// blockSize returns the unit of the block counts in st.
func blockSize(st *syscall.Statfs_t) uint64 { return uint64(st.Bsize) }
