package peers

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A fault is a policy routing rule on the sending host, which diverts packets to one of these routing tables.
const (
	dropTable  = 77
	delayTable = 78
)

// No host has this number or this MAC address.
const (
	missingHost = 254
	missingMAC  = "02:00:00:00:00:77"
)

// Flow selects the packets that one host sends to another.
type Flow struct {
	From, To int
	Port     int // TCP destination port; 0 selects all packets
}

// Drop silently discards the packets of the flows, including those of established connections, until restore is called.
func (n *Network) Drop(flows ...Flow) (restore func() error, err error) {
	gateway := n.Addr(missingHost)
	for _, f := range flows {
		err := n.IP(f.From,
			fmt.Sprintf("neigh replace %s lladdr %s dev eth0 nud permanent", gateway, missingMAC),
			fmt.Sprintf("route replace default via %s dev eth0 table %d", gateway, dropTable))
		if err != nil {
			return nil, err
		}
	}
	return func() error { return n.changeRules("del", dropTable, flows) }, n.changeRules("add", dropTable, flows)
}

func (n *Network) changeRules(action string, table int, flows []Flow) (err error) {
	for _, f := range flows {
		rule := fmt.Sprintf("rule %s to %s table %d", action, n.Addr(f.To), table)
		if f.Port != 0 {
			rule += fmt.Sprintf(" ipproto tcp dport %d", f.Port)
		}
		err = errors.Join(err, n.IP(f.From, rule))
	}
	return err
}

// Delay delays the packets that a host sends to the given hosts, until restore is called. Some kernels lack netem,
// so this process reads the packets from a TUN device, and later sends them from ClientHost.
func (n *Network) Delay(delay time.Duration, from int, to ...int) (restore func() error, err error) {
	line := &delayLine{delay: delay, socket: -1}
	err = errors.Join(n.onHost(from, line.openDevice), n.onHost(ClientHost, line.openSocket))
	if err == nil {
		err = n.IP(from,
			"link set "+delayDevice+" txqueuelen 10000 up",
			fmt.Sprintf("route add default dev %s src %s table %d", delayDevice, n.Addr(from), delayTable))
	}
	var flows []Flow
	for _, host := range to {
		flows = append(flows, Flow{From: from, To: host})
	}
	if err == nil {
		line.start()
		err = n.changeRules("add", delayTable, flows)
	}
	if err != nil {
		return nil, errors.Join(err, line.close())
	}
	return func() error { return errors.Join(n.changeRules("del", delayTable, flows), line.close()) }, nil
}

const delayDevice = "delay0"

// delayLine forwards IPv4 packets in order from a TUN device to a raw socket.
type delayLine struct {
	delay   time.Duration
	device  *os.File
	socket  int
	running sync.WaitGroup
}

func (l *delayLine) openDevice() error {
	// Strict reverse path filtering would drop the responses, because they arrive on another device.
	for _, device := range []string{"all", "eth0"} {
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+device+"/rp_filter", []byte("0"), 0); err != nil {
			return err
		}
	}
	request, err := unix.NewIfreq(delayDevice)
	if err != nil {
		return err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open /dev/net/tun: %w", err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return errors.Join(fmt.Errorf("create a TUN device: %w", err), unix.Close(fd))
	}
	l.device = os.NewFile(uintptr(fd), delayDevice)
	return nil
}

func (l *delayLine) openSocket() (err error) {
	l.socket, err = unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	return err
}

func (l *delayLine) start() {
	type packet struct {
		due  time.Time
		data []byte
	}
	queue := make(chan packet, 1<<14)
	l.running.Go(func() {
		defer close(queue)
		buf := make([]byte, 1<<16)
		for {
			size, err := l.device.Read(buf)
			if err != nil {
				return
			}
			if version := buf[0] >> 4; version == 4 {
				queue <- packet{time.Now().Add(l.delay), append([]byte(nil), buf[:size]...)}
			}
		}
	})
	l.running.Go(func() {
		for p := range queue {
			time.Sleep(time.Until(p.due))
			destination := &unix.SockaddrInet4{Addr: [4]byte(p.data[16:20])}
			_ = unix.Sendto(l.socket, p.data, 0, destination) // TCP retransmits a lost packet.
		}
	})
}

func (l *delayLine) close() (err error) {
	if l.device != nil {
		err = l.device.Close()
	}
	l.running.Wait()
	if l.socket >= 0 {
		err = errors.Join(err, unix.Close(l.socket))
	}
	return err
}
