package peers

import (
	"maps"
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
	}
}

// NewAddressBook returns an AddressBook that starts with the configured addresses.
func NewAddressBook(seeds map[string]string) *AddressBook {
	b := &AddressBook{seeds: seeds}
	b.mu.greeted, b.mu.listed, b.mu.hints = map[string]string{}, map[string]string{}, map[string]map[string]string{}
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
