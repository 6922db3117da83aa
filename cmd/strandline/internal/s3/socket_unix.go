//go:build linux || darwin

package s3

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// limitUnsentBytes applies maxUnsentBytes to a socket. It ignores a kernel that lacks the option.
func limitUnsentBytes(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsentBytes)
	})
}
