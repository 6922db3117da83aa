package peers

import (
	"maps"
	"slices"
	"strings"
	"sync"
)

// AddressBook knows at which addresses nodes listen. Raft and the links know nodes by name
// alone, so that a node may come back at another address.
type AddressBook struct {
	seeds map[string]string // of the options; immutable
	mu    struct {
		sync.Mutex
		said   map[string]string // by a node itself, when it last connected to this one
		listed map[string]string // by the cluster's map
		// hints holds the addresses that each source last reported; see node_discover.go.
		hints map[string]map[string]string
	}
}

func NewAddressBook(seeds map[string]string) *AddressBook {
	b := &AddressBook{seeds: seeds}
	b.mu.said, b.mu.listed, b.mu.hints = map[string]string{}, map[string]string{}, map[string]map[string]string{}
	return b
}

// Lookup returns where a node may listen, the best guess first. What is not a node's name
// is an address.
func (b *AddressBook) Lookup(name string) []string {
	if strings.Contains(name, ":") {
		return []string{name}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	known := []string{b.mu.said[name], b.mu.listed[name], b.seeds[name]}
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

func (b *AddressBook) SetGreeted(name, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.said[name] = addr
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
	addresses := maps.Clone(b.mu.said)
	addresses[name] = addr
	return addresses
}

func (b *AddressBook) SetListed(name, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.listed[name] = addr
}
