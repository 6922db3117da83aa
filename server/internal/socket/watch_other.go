//go:build !linux

package socket

// peerClosed cannot detect a closed connection on this system, so requests run until they time out.
func peerClosed(int) bool { return false }
