package cluster

import (
	"bytes"
	"sync"

	"github.com/strandline-db/strandline/cluster/internal/fingerprint"
	"github.com/strandline-db/strandline/shard"
)

// This file replaces the series keys in the operations for remote shards with fingerprints. Each request does that before it
// waits for its round, so that merging copies no labels.

// leaderHashers has the hasher that was last used for each node. It is safe for concurrent use.
type leaderHashers struct {
	byNode sync.Map // of *leaderHasher
}

type leaderHasher struct {
	*fingerprint.Hasher
	secret []byte
}

// last returns nil if nothing has been sent to a node.
func (h *leaderHashers) last(node string) *leaderHasher {
	value, _ := h.byNode.Load(node)
	hasher, _ := value.(*leaderHasher)
	return hasher
}

// current returns the hasher for the secret of a node, or nil if the keys must be sent.
func (h *leaderHashers) current(node string, secret []byte) *leaderHasher {
	if last := h.last(node); last != nil && bytes.Equal(last.secret, secret) {
		return last
	}
	hasher, err := fingerprint.NewHasher(secret)
	if err != nil {
		return nil
	}
	current := &leaderHasher{Hasher: hasher, secret: secret}
	h.byNode.Store(node, current)
	return current
}

// abbreviates reports whether a part is sent with fingerprints. With a local replica, only new series have keys.
func (f *forwarder) abbreviates(p *part) bool {
	return !p.Retry && p.scanned.Keys > 0 && f.leaders.groups.get(uint64(p.Shard)) == nil
}

// prepare computes the fingerprints of a request for the leaders that will probably receive it, and stores them in buf.
func (f *forwarder) prepare(r *request, buf *opBuffer) {
	for i := range r.parts {
		p := &r.parts[i]
		if !f.abbreviates(p) {
			continue
		}
		p.hasher = f.hashers.last(f.leaders.remembered(uint64(p.Shard)).name)
		if p.hasher != nil {
			p.abbreviated = p.abbreviate(buf, p.hasher, nil)
		}
	}
}

// abbreviate stores the operation with fingerprints in buf. It requires a valid write.
func (p *part) abbreviate(buf *opBuffer, h *leaderHasher, requiredKeys []int) shard.ScannedWrite {
	start := len(buf.bytes)
	buf.bytes, _ = h.Abbreviate(buf.bytes, p.Bytes, requiredKeys)
	scanned, _ := shard.ScanWrite(buf.bytes[start:])
	return scanned
}

// abbreviate stores the operation in buf, with fingerprints except at the given ascending positions among its keys.
func (m mergedOp) abbreviate(buf *opBuffer, h *leaderHasher, requiredKeys []int) []byte {
	writes := make([]*shard.ScannedWrite, len(m))
	first := 0
	for i, p := range m {
		var own []int
		for ; len(requiredKeys) > 0 && requiredKeys[0] < first+p.scanned.Keys; requiredKeys = requiredKeys[1:] {
			own = append(own, requiredKeys[0]-first)
		}
		first += p.scanned.Keys
		writes[i] = &p.abbreviated
		if p.hasher != h || len(own) > 0 {
			writes[i] = new(p.abbreviate(buf, h, own))
		}
	}
	return buf.merge(writes)
}
