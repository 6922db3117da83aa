//go:build unix

package vfs

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPipeIsReadOnce(t *testing.T) {
	cert, _ := selfSigned(t, 2040)
	pipe := filepath.Join(t.TempDir(), "pipe")
	require.NoError(t, syscall.Mkfifo(pipe, 0o600))
	written := make(chan error, 1)
	go func() { written <- os.WriteFile(pipe, cert, 0o600) }()
	loader := NewBundleLoader(pipe, nil)
	require.NoError(t, loader.Load())
	require.NoError(t, <-written)
	require.NoError(t, loader.Load(), "a second read would block")
}
