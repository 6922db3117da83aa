package vfs

import (
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
)

// isSameFile reports whether a path leads to a file. It also returns false if it cannot determine that.
//
// Unlike stat, it does not request the file's times. Since Linux 6.13, reading them makes the next write record a new
// time, which adds an update of the inode to every commit.
func isSameFile(name string, file fs.FileInfo) bool {
	want, ok := file.Sys().(*syscall.Stat_t)
	if !ok {
		return false
	}

	var found unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, name, 0, unix.STATX_INO, &found); err != nil || found.Mask&unix.STATX_INO == 0 {
		return false
	}
	return found.Ino == want.Ino && unix.Mkdev(found.Dev_major, found.Dev_minor) == uint64(want.Dev)
}
