package forward

import (
	"bytes"
	"hash/maphash"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/shard/model"
)

// The results of the rules that need no copy of the key. None of them is a valid key.
const (
	resultDropped   = ""
	resultUnchanged = "=" // the stored labels and the external labels
	resultStored    = "-" // only the stored labels
)

const (
	// cacheEntryBytes is the memory of a cached result without its key.
	cacheEntryBytes = 48
	// cacheLife is how long a full cache is kept. Evicting entries instead would make every lookup miss, because
	// series recur in the same order.
	cacheLife = 10 * time.Minute
)

// relabeler adds the external labels that a series lacks, and then applies write_relabel_configs, as Prometheus does.
// It is not safe for concurrent use.
type relabeler struct {
	external []labels.Label // sorted, with values
	rules    []*relabel.Config

	seed            maphash.Seed
	cache           map[uint64]string // by the hash of the stored key
	bytes, maxBytes int
	cleared         time.Time
}

func newRelabeler(external labels.Labels, rules []*relabel.Config, cacheBytes int) *relabeler {
	r := &relabeler{rules: rules, seed: maphash.MakeSeed(), cache: map[uint64]string{}, maxBytes: cacheBytes, cleared: time.Now()}
	external.Range(func(l labels.Label) {
		if l.Value != "" {
			r.external = append(r.external, l)
		}
	})
	return r
}

// sendsUnchanged reports whether the series up of a target is forwarded with exactly its stored labels.
func sendsUnchanged(target, external labels.Labels, rules []*relabel.Config) bool {
	if target.IsEmpty() {
		return false
	}
	key := model.AppendKey(nil, labels.NewBuilder(target).Set("__name__", "up").Labels())
	return bytes.Equal(key, newRelabeler(external, rules, 0).appendKey(nil, key))
}

// appendKey appends the key under which a series is sent, or nothing if it is dropped.
func (r *relabeler) appendKey(dst, stored []byte) []byte {
	if len(r.rules) == 0 {
		return r.appendWithExternal(dst, stored)
	}
	hash := maphash.Bytes(r.seed, stored)
	result, ok := r.cache[hash]
	if !ok {
		result = r.applyRules(stored)
		r.remember(hash, result)
	}
	switch result {
	case resultUnchanged:
		return r.appendWithExternal(dst, stored)
	case resultStored:
		return append(dst, stored...)
	}
	return append(dst, result...)
}

func (r *relabeler) appendWithExternal(dst, key []byte) []byte {
	rest := key
	for _, l := range r.external {
		name, _, next, ok := model.NextKeyLabel(rest)
		for ok && string(name) < l.Name {
			rest = next
			name, _, next, ok = model.NextKeyLabel(rest)
		}
		if ok && string(name) == l.Name {
			continue
		}
		dst = append(dst, key[:len(key)-len(rest)]...)
		dst = model.AppendKeyLabel(dst, l.Name, l.Value)
		key = rest
	}
	return append(dst, key...)
}

func (r *relabeler) applyRules(stored []byte) string {
	input := r.appendWithExternal(nil, stored)
	b := labels.NewBuilder(model.KeyLabels(input))
	if !relabel.ProcessBuilder(b, r.rules...) {
		return resultDropped
	}
	output := model.AppendKey(nil, b.Labels())
	switch {
	case bytes.Equal(output, stored):
		return resultStored
	case bytes.Equal(output, input):
		return resultUnchanged
	}
	return string(output)
}

func (r *relabeler) remember(hash uint64, result string) {
	size := cacheEntryBytes + len(result)
	if r.bytes+size <= r.maxBytes {
		r.cache[hash] = result
		r.bytes += size
	} else if time.Since(r.cleared) > cacheLife {
		clear(r.cache)
		r.bytes = 0
		r.cleared = time.Now()
	}
}
