package cluster

import (
	"net"
	"testing"
)

// ipHost is a memHost on which accepted connections have the IP address of the dialing host as their source.
type ipHost struct{ memHost }

// Listen listens on the host's own address, whatever name the node is configured with.
func (h ipHost) Listen(string) (net.Listener, error) {
	ln, err := h.memHost.Listen(h.addr)
	return ipListener{ln}, err
}

type ipListener struct{ net.Listener }

func (l ipListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return ipConn{conn.(*memConn)}, nil
}

type ipConn struct{ *memConn }

func (c ipConn) RemoteAddr() net.Addr { return memAddr(c.to) }

func TestNodeIsReachableWhileItsNameResolvesToTheOldAddress(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		addresses := map[string]string{"n1": "n1:1", "n2": "n2:1", "n3": "n3:1"}
		c.adjust = func(o *Options) { o.Network = ipHost{memHost{c.net, addresses[o.Name]}} }
		c.startAll()
		c.settle()
		c.stop("n3")
		addresses["n3"] = "192.0.2.3:1" // n3 still advertises n3:1, where nothing listens
		c.start("n3")
		for _, from := range []string{"n1", "n2"} {
			c.await("a connection from "+from+" to n3", func() error {
				_, err := c.nodes[from].node.hello(c.ctx, "n3")
				return err
			})
		}
		c.await("the readiness of n3", c.nodes["n3"].node.Ready)
	})
}
