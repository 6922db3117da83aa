package forward

import (
	"bytes"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/shard/model"
)

// relabeler adds the external labels that a series lacks, and then applies write_relabel_configs, as Prometheus does.
// It is safe for concurrent use.
type relabeler struct {
	external   []labels.Label                              // sorted, with values
	applyRules func(dst, key []byte, now time.Time) []byte // nil without rules
}

func newRelabeler(external labels.Labels, rules []*relabel.Config, cacheBytes int) *relabeler {
	r := &relabeler{}
	if len(rules) > 0 {
		r.applyRules = ingest.RelabelKeys(rules, int64(cacheBytes))
	}
	external.Range(func(l labels.Label) {
		if l.Value != "" {
			r.external = append(r.external, l)
		}
	})
	return r
}

// sendsUnchanged reports whether the series up of a target is forwarded with exactly its stored labels.
func (r *relabeler) sendsUnchanged(target labels.Labels) bool {
	if target.IsEmpty() {
		return false
	}
	key := model.AppendKey(nil, labels.NewBuilder(target).Set("__name__", "up").Labels())
	return bytes.Equal(key, r.appendKey(nil, key, time.Now()))
}

// appendKey appends the key under which a series is sent, or nothing if it is dropped.
func (r *relabeler) appendKey(dst, stored []byte, now time.Time) []byte {
	start := len(dst)
	dst = r.appendWithExternal(dst, stored)
	if r.applyRules == nil {
		return dst
	}
	// The result is built after the input, and then replaces it.
	end := len(dst)
	dst = r.applyRules(dst, dst[start:end], now)
	return append(dst[:start], dst[end:]...)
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
