//go:build !linux

package vfs

import (
	"io/fs"
	"os"
)

// isSameFile reports whether a path leads to a file. It also returns false if it cannot determine that.
func isSameFile(name string, file fs.FileInfo) bool {
	found, err := os.Stat(name)
	return err == nil && os.SameFile(found, file)
}
