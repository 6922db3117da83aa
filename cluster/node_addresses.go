package cluster

import (
	"maps"
	"slices"
	"strings"
	"sync"
)

// addressBook knows at which addresses nodes listen. Raft and the links know nodes by name
// alone, so that a node may come back at another address.
type addressBook struct {
	seeds map[string]string // of the options; immutable
	mu    struct {
		sync.Mutex
		said   map[string]string // by a node itself, when it last connected to this one
		listed map[string]string // by the cluster's map
		// hints holds the addresses that each source last reported; see node_discover.go.
		hints map[string]map[string]string
	}
}

func newAddressBook(seeds map[string]string) *addressBook {
	b := &addressBook{seeds: seeds}
	b.mu.said, b.mu.listed, b.mu.hints = map[string]string{}, map[string]string{}, map[string]map[string]string{}
	return b
}

// addressesOf returns where a node may listen, the best guess first. What is not a node's name
// is an address.
func (b *addressBook) addressesOf(name string) []string {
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

func (b *addressBook) noteSaid(name, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.said[name] = addr
}

// noteHints replaces the addresses that a source has reported.
func (b *addressBook) noteHints(source string, addresses map[string]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.hints[source] = addresses
}

// advertised returns this node's address, and those that peers have sent in their greetings. It omits hints,
// so that an outdated address does not circulate.
func (b *addressBook) advertised(name, addr string) map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	addresses := maps.Clone(b.mu.said)
	addresses[name] = addr
	return addresses
}

func (b *addressBook) noteListed(name, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.listed[name] = addr
}
