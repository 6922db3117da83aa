package peers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// Hosts of every Network, in addition to those numbered from 1.
const (
	// SwitchHost has the bridge, on which "portN" is the port of host N.
	SwitchHost = 0
	// ClientHost is the host on which Dial and Network.Listen create their sockets.
	ClientHost = 250
)

// Network is a set of hosts on one bridge, each in its own network namespace. Its addresses, routes and rules exist
// only in these namespaces, so several networks and processes do not interfere. It requires root and iproute2.
type Network struct {
	subnet  int
	created []int // hosts whose namespaces exist
}

// subnets counts the networks of this process, so that Dial can find the namespace from an address.
var subnets atomic.Int32

// NewNetwork creates hosts with the numbers 1 to hosts.
func NewNetwork(hosts int) (*Network, error) {
	n := &Network{subnet: int(subnets.Add(1) % 256)}
	err := n.addHost(SwitchHost, "link add sw0 type bridge", "link set sw0 up")
	for host := 1; host <= hosts && err == nil; host++ {
		err = n.connectHost(host)
	}
	if err == nil {
		err = n.connectHost(ClientHost)
	}
	if err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

func (n *Network) addHost(host int, commands ...string) error {
	if err := ip([]string{"netns", "add", n.Namespace(host)}, ""); err != nil {
		return err
	}
	n.created = append(n.created, host)
	return n.IP(host, commands...)
}

func (n *Network) connectHost(host int) error {
	err := n.addHost(host,
		fmt.Sprintf("link add eth0 type veth peer name port%d netns %s", host, n.Namespace(SwitchHost)),
		"link set lo up",
		"link set eth0 up",
		fmt.Sprintf("addr add %s/24 dev eth0", n.Addr(host)))
	if err != nil {
		return err
	}
	return n.IP(SwitchHost, fmt.Sprintf("link set port%d master sw0 up", host))
}

// Close deletes the namespaces.
func (n *Network) Close() (err error) {
	for _, host := range n.created {
		err = errors.Join(err, ip([]string{"netns", "del", n.Namespace(host)}, ""))
	}
	n.created = nil
	return err
}

// Namespace returns the name of the network namespace of a host.
func (n *Network) Namespace(host int) string {
	return fmt.Sprintf("sl%d-%d-%d", os.Getpid(), n.subnet, host)
}

// Addr returns the IP address of a host.
func (n *Network) Addr(host int) string { return fmt.Sprintf("10.77.%d.%d", n.subnet, host) }

// Command returns the arguments that, followed by a command, run that command on a host.
func (n *Network) Command(host int) []string {
	return []string{"ip", "netns", "exec", n.Namespace(host)}
}

// IP runs iproute2 commands, such as "link set eth0 down", on a host.
func (n *Network) IP(host int, commands ...string) error {
	return ip([]string{"-n", n.Namespace(host), "-batch", "-"}, strings.Join(commands, "\n")+"\n")
}

func ip(args []string, input string) error {
	cmd := exec.Command("ip", args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %s %q: %w: %s", strings.Join(args, " "), input, err, out)
	}
	return nil
}

// Listen listens on a free port of ClientHost.
func (n *Network) Listen() (l net.Listener, err error) {
	err = n.onHost(ClientHost, func() (err error) {
		l, err = net.Listen("tcp", n.Addr(ClientHost)+":0")
		return err
	})
	return l, err
}

// Dial is like net.Dialer.DialContext, but connects to the hosts of a Network from its ClientHost.
func Dial(ctx context.Context, network, addr string) (conn net.Conn, err error) {
	var dialer net.Dialer
	var n Network
	if _, err := fmt.Sscanf(addr, "10.77.%d.", &n.subnet); err != nil {
		return dialer.DialContext(ctx, network, addr)
	}
	err = n.onHost(ClientHost, func() (err error) {
		conn, err = dialer.DialContext(ctx, network, addr)
		return err
	})
	return conn, err
}

// onHost calls fn in the namespace of a host. Sockets and devices that fn opens stay in that namespace.
func (n *Network) onHost(host int, fn func() error) error {
	namespace, err := os.Open(filepath.Join("/run/netns", n.Namespace(host)))
	if err != nil {
		return err
	}
	defer namespace.Close()
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // The thread stays locked, so it exits with the goroutine.
		err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			err = fn()
		}
		result <- err
	}()
	return <-result
}
