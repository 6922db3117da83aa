//go:build unix

package promdata

import (
	"errors"
	"os"
	"syscall"
)

// lock takes the lock of a folder, so that no Prometheus starts there while it is read: one would
// remove blocks. Nil: there is no file to lock, and none is made.
func lock(path string) (*os.File, error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(ErrInUse, f.Close())
	}
	return f, nil
}
