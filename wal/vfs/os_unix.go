//go:build linux || darwin || freebsd

package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
)

// checkPlatform succeeds, because this operating system is supported.
func checkPlatform(string) error { return nil }

// Lock implements FS by flock(2), which the system releases when the process ends.
func (OS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	for {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if !errors.Is(err, syscall.EINTR) {
			break
		}
	}
	if err == nil {
		return f, nil
	}
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = ErrLocked
	}
	return nil, errors.Join(fmt.Errorf("lock %s: %w", name, err), f.Close())
}

// Free implements FS.
func (OS) Free(dir string) (uint64, error) {
	s, err := readSpace(dir)
	return s.free, err
}

// Capacity returns the size in bytes of the file system that holds dir.
func (OS) Capacity(dir string) (uint64, error) {
	s, err := readSpace(dir)
	return s.capacity, err
}

// space has the sizes of a file system in bytes.
type space struct{ free, capacity uint64 }

func readSpace(dir string) (space, error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return space{}, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return spaceOf(&st), nil
}

func spaceOf(st *syscall.Statfs_t) space {
	return space{free: uint64(st.Bavail) * blockSize(st), capacity: st.Blocks * blockSize(st)}
}

// Linked tells whether a file on a real disk has other names too, which would see what is written to it.
func Linked(fsys FS, name string) bool {
	fi, err := fsys.Stat(name)
	if err != nil {
		return false
	}
	st, ok := fi.Sys().(*syscall.Stat_t)
	return ok && st.Nlink > 1
}
