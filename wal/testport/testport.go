package testport

import (
	"fmt"
	"net"
	"sync"
	"testing"
)

const (
	firstPort = 10_200 // browsers refuse to connect to port 10080
	endPort   = 32_000 // the ephemeral ports of Linux start at 32768
	rangeSize = 200
)

// process holds the ranges of this process.
var process allocator

// Addr returns an address that nothing listens on, and that no other call returns, in any process.
func Addr(t testing.TB) string {
	t.Helper()
	addr, err := Next()
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// Next is Addr for examples and benchmark programs.
func Next() (string, error) {
	addr, ok := process.next()
	if !ok {
		return "", fmt.Errorf("all ports from %d to %d are in use", firstPort, endPort)
	}
	return addr, nil
}

type allocator struct {
	mu struct {
		sync.Mutex
		reservations []net.Listener // the garbage collector would close them
		free         []string
	}
}

func (a *allocator) next() (addr string, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for first := firstPort; len(a.mu.free) == 0; first += rangeSize {
		if first >= endPort {
			return "", false
		}
		a.reserveLocked(first)
	}
	addr, a.mu.free = a.mu.free[0], a.mu.free[1:]
	return addr, true
}

// reserveLocked reserves the range that starts at first, if it is available. It skips ports that other programs use.
func (a *allocator) reserveLocked(first int) {
	reservation, err := listen(first)
	if err != nil {
		return
	}
	a.mu.reservations = append(a.mu.reservations, reservation)
	for port := first + 1; port < first+rangeSize; port++ {
		if l, err := listen(port); err == nil && l.Close() == nil {
			a.mu.free = append(a.mu.free, l.Addr().String())
		}
	}
}

func listen(port int) (net.Listener, error) {
	return net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
}
