package simnet

import (
	"context"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// backlog is the number of connections that can wait for Accept.
const backlog = 64

// Process is the network of one process. It implements rpc.Network.
type Process struct {
	network *Network
	addr    string
	mu      struct {
		sync.Mutex
		ended bool
		conns []*conn
	}
}

// NewProcess returns a process whose outgoing connections have the local address addr.
func (n *Network) NewProcess(addr string) *Process { return &Process{network: n, addr: addr} }

// Addr returns the local address of the outgoing connections.
func (p *Process) Addr() string { return p.addr }

// Elapsed returns the virtual time since the network was created. A cluster node uses it instead of the boot clock.
func (p *Process) Elapsed() time.Duration { return time.Since(p.network.created) }

// Kill disconnects the process permanently. Its host resets the connections, and refuses new ones.
func (p *Process) Kill() { p.end(true) }

// Abort is like Kill, but the data that the process has sent and that has not arrived yet is lost.
func (p *Process) Abort() {
	p.mu.Lock()
	for _, c := range p.mu.conns {
		c.noLinger.Store(true)
	}
	p.mu.Unlock()

	p.end(true)
}

// PowerOff disconnects the process permanently, without notifying its peers. Its host does not respond until another
// process listens there.
func (p *Process) PowerOff() { p.end(false) }

func (p *Process) end(reset bool) {
	p.mu.Lock()
	p.mu.ended = true
	conns := p.mu.conns
	p.mu.conns = nil
	p.mu.Unlock()
	n := p.network
	n.change(func() {
		maps.DeleteFunc(n.mu.listeners, func(_ string, l *listener) bool { return l.process == p })
		n.mu.powerless[hostOf(p.addr)] = !reset
	})
	for _, c := range conns {
		c.shut(reset)
	}
}

// adopt records a connection of the process. It returns false if the process has ended.
func (p *Process) adopt(c *conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.ended {
		return false
	}
	p.mu.conns = append(slices.DeleteFunc(p.mu.conns, (*conn).isClosed), c)
	return true
}

// Listen listens on an address of the process's host. After the process has ended, the listener gets no connections.
func (p *Process) Listen(addr string) (net.Listener, error) {
	l := &listener{process: p, addr: addr, conns: make(chan net.Conn, backlog), closed: make(chan struct{})}
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := p.network; !p.mu.ended {
		n.change(func() {
			n.mu.listeners[addr] = l
			n.mu.powerless[hostOf(addr)] = false
		})
	}
	return l, nil
}

// Dial connects to an address. It waits while the host has no power, or either direction is cut.
func (p *Process) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	n := p.network
	for {
		n.mu.Lock()
		l := n.mu.listeners[addr]
		changed := n.mu.changed
		silent := n.mu.powerless[hostOf(addr)] || n.isCutLocked(p.addr, addr) || n.isCutLocked(addr, p.addr)
		roundTrip := n.delayLocked(p.addr, addr) + n.delayLocked(addr, p.addr)
		n.mu.Unlock()

		var response <-chan time.Time
		if !silent {
			response = time.After(roundTrip)
			changed = nil
		}
		select {
		case <-response:
			return p.connect(l)
		case <-changed:
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Err: context.Cause(ctx)}
		}
	}
}

// connect opens a connection to a listener, which can be nil.
func (p *Process) connect(l *listener) (net.Conn, error) {
	if l == nil {
		return nil, dialError(syscall.ECONNREFUSED)
	}
	local, remote := newConnPair(p.network, p.addr, l.addr)
	if !p.adopt(local) || !l.process.adopt(remote) {
		return nil, dialError(syscall.ECONNRESET)
	}
	select {
	case l.conns <- remote:
		return local, nil
	default:
		return nil, dialError(syscall.ECONNREFUSED)
	}
}

func dialError(errno syscall.Errno) error {
	return &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", errno)}
}

type listener struct {
	process   *Process
	addr      string
	conns     chan net.Conn
	closed    chan struct{}
	closeOnce sync.Once
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. Later connections are refused.
func (l *listener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	n := l.process.network
	n.change(func() {
		if n.mu.listeners[l.addr] == l {
			delete(n.mu.listeners, l.addr)
		}
	})
	return nil
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return address(l.addr) }
