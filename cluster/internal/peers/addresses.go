package peers

import (
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
)

// AddressBook maps node names to addresses. Raft and the links identify nodes only by name, so a node can restart
// at another address.
type AddressBook struct {
	seeds map[string]string // from the options; immutable
	mu    struct {
		sync.Mutex
		greeted map[string]string // from the node's latest greeting
		listed  map[string]string // from the cluster map
		// hints holds the addresses that each source last reported; see ../../node_discover.go.
		hints map[string]map[string]string
		// sources holds the addresses of the node's open connections to this one, oldest first; see AddSource.
		sources map[string][]string
	}
}

// NewAddressBook returns an AddressBook that starts with the configured addresses.
func NewAddressBook(seeds map[string]string) *AddressBook {
	b := &AddressBook{seeds: seeds}
	b.mu.greeted, b.mu.listed, b.mu.hints = map[string]string{}, map[string]string{}, map[string]map[string]string{}
	b.mu.sources = map[string][]string{}
	return b
}

// Lookup returns the addresses of a node, the most likely first. A host:port is returned as it is.
func (b *AddressBook) Lookup(name string) []string {
	if strings.Contains(name, ":") {
		return []string{name}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	known := []string{b.mu.greeted[name], b.mu.listed[name], b.seeds[name]}
	for _, source := range slices.Sorted(maps.Keys(b.mu.hints)) {
		known = append(known, b.mu.hints[source][name])
	}
	if sources := b.mu.sources[name]; len(sources) > 0 {
		known = append(known, sources[len(sources)-1])
	}
	var out []string
	for _, addr := range known {
		if addr != "" && !slices.Contains(out, addr) {
			out = append(out, addr)
		}
	}
	return out
}

// SetGreeted records the address that a node has sent in its greeting.
func (b *AddressBook) SetGreeted(name, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.greeted[name] = addr
}

// AddSource records the IP address from which a node has connected, if the node advertises a host name. A DNS cache
// can resolve that name to the node's previous address for as long as its TTL, which is 30 seconds in Kubernetes.
//
// The source can also be a proxy or a NAT gateway, so Lookup returns it last. The caller must call remove when the
// connection ends, so that a node that has stopped is not dialed there.
func (b *AddressBook) AddSource(name, advertised, remote string) (remove func()) {
	addr, ok := sourceAddress(advertised, remote)
	if !ok {
		return func() {}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.sources[name] = append(b.mu.sources[name], addr)
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		i := slices.Index(b.mu.sources[name], addr)
		b.mu.sources[name] = slices.Delete(b.mu.sources[name], i, i+1)
	}
}

// sourceAddress combines the IP address of a connection with the advertised port. A loopback address is that of a
// local proxy, such as the sidecar of a service mesh.
func sourceAddress(advertised, remote string) (addr string, ok bool) {
	host, port, err := net.SplitHostPort(advertised)
	if err != nil {
		return "", false
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return "", false
	}
	source, err := netip.ParseAddrPort(remote)
	if err != nil || source.Addr().IsLoopback() {
		return "", false
	}
	return net.JoinHostPort(source.Addr().String(), port), true
}

// SetHints replaces the addresses that a source has reported.
func (b *AddressBook) SetHints(source string, addresses map[string]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.hints[source] = addresses
}

// Advertised returns this node's address, and those that peers have sent in their greetings. It omits hints,
// so that an outdated address does not circulate.
func (b *AddressBook) Advertised(name, addr string) map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	addresses := maps.Clone(b.mu.greeted)
	addresses[name] = addr
	return addresses
}

// SetListed records the address of a node in the cluster map.
func (b *AddressBook) SetListed(name, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.listed[name] = addr
}
