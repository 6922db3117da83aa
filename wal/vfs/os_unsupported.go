//go:build !linux && !darwin && !freebsd

package vfs

import (
	"errors"
	"fmt"
	"io"
	"runtime"
)

// checkPlatform fails, because this package cannot lock files or sync directories on this operating system.
func checkPlatform(name string) error {
	return fmt.Errorf("cannot use %s: %w: Strandline stores data on disk only on Linux, macOS and FreeBSD, not on %s", name, errors.ErrUnsupported, runtime.GOOS)
}

// Lock implements FS. It always fails with errors.ErrUnsupported.
func (OS) Lock(name string) (io.Closer, error) { return nil, checkPlatform(name) }

// Free implements FS. It always fails with errors.ErrUnsupported.
func (OS) Free(dir string) (uint64, error) { return 0, checkPlatform(dir) }

// Capacity always fails with errors.ErrUnsupported.
func (OS) Capacity(dir string) (uint64, error) { return 0, checkPlatform(dir) }

// Linked always reports false, because the number of links is unknown on this operating system.
func Linked(FS, string) bool { return false }
