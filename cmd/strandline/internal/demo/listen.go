package demo

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"syscall"
)

// DefaultListen differs from the default of a real server, whose senders must not write to a temporary directory.
const DefaultListen = "127.0.0.1:9590"

// listen opens the listener of the demo.
func listen(o *Options) (*net.TCPListener, error) {
	addr, err := net.ResolveTCPAddr("tcp", o.Listen)
	if err != nil {
		return nil, fmt.Errorf("--listen: %w", err)
	}
	if !addr.IP.IsLoopback() && !o.Insecure {
		return nil, fmt.Errorf("--listen %s is not a loopback address, and the demo has no authentication; add --insecure to give everyone who can connect full access", o.Listen)
	}

	listener, err := net.ListenTCP("tcp", addr)
	if !errors.Is(err, syscall.EADDRINUSE) {
		return listener, err
	}
	if !o.AnyPort {
		return nil, fmt.Errorf("%s is already in use; specify another port with --listen, or port 0 for any free port", o.Listen)
	}

	fmt.Fprintf(o.Out, "%s is already in use, so the demo uses another port.\n", o.Listen)
	addr.Port = 0
	return net.ListenTCP("tcp", addr)
}

// urlOf returns the URL at which a client on this host reaches a listener.
func urlOf(listener *net.TCPListener) string {
	addr := listener.Addr().(*net.TCPAddr)
	if addr.IP.IsUnspecified() {
		return "http://localhost:" + strconv.Itoa(addr.Port)
	}
	return "http://" + addr.String()
}
