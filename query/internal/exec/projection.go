package exec

import (
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// projection applies a grouping to series. Nodes compare the results by their fingerprints, which a prepared query
// knows without decoding any labels.
type projection struct {
	by    grouping
	ev    *evaluation
	cache *cachedGrouping // nil until it is first used

	// These describe the selected labels of the latest series. key is valid unless cached is set.
	last   uint64
	key    []byte
	cached bool
}

func (ev *evaluation) newProjection(by grouping) *projection { return &projection{by: by, ev: ev} }

// of returns the fingerprint of the selected labels of s.
func (p *projection) of(s *series) uint64 {
	prepared := p.ev.prepared
	if prepared == nil || p.by.selectsNone() {
		p.last = p.by.fingerprint(s, &p.key)
		return p.last
	}
	if p.cache == nil {
		p.cache = prepared.grouping(p.by)
	}
	p.cache.uses++
	if p.last, p.cached = p.cache.selected.get(s.fingerprint()); !p.cached {
		p.last = p.by.fingerprint(s, &p.key)
		prepared.remember(p.cache, s.fingerprint(), p.last)
	}
	return p.last
}

// peek is like of, but does not change p or add to the cache. Concurrent calls are safe. buf is scratch memory.
func (p *projection) peek(s *series, buf *[]byte) uint64 {
	if p.cache != nil {
		if selected, ok := p.cache.selected.get(s.fingerprint()); ok {
			return selected
		}
	}
	return p.by.fingerprint(s, buf)
}

// selected returns a series without values that has the selected labels of s, the latest argument of of.
func (p *projection) selected(s *series) series {
	if d := p.derive(s); d != nil {
		return series{src: d, hash: p.last}
	}
	return series{key: append([]byte{}, p.key...), hash: p.last}
}

// extended is like selected, but adds the labels of a series that another projection has returned. The two must
// have no label name in common.
func (p *projection) extended(s, added *series) series {
	hash := combineFingerprints(p.last, added.fingerprint())
	if added.src != nil || len(added.key) == 0 {
		if d := p.derive(s); d != nil {
			d.added = added.src
			return series{src: d, hash: hash}
		}
	}
	p.encode(s)
	key := make([]byte, 0, len(p.key)+len(added.encoded()))
	return series{key: mergeKeys(key, p.key, added.encoded()), hash: hash}
}

// derive defers computing the selected labels of s. If it returns nil, p.key has them.
func (p *projection) derive(s *series) *derivation {
	if !p.cached || p.ev.derivations.left == 0 {
		p.encode(s)
		return nil
	}
	d := p.ev.newDerivation()
	*d = derivation{nameless: s.nameless, by: &p.by}
	if s.key != nil || s.set || s.src == nil {
		d.key = s.encoded()
	} else {
		d.src = s.src
	}
	return d
}

// encode makes p.key valid.
func (p *projection) encode(s *series) {
	if p.cached {
		p.key = p.by.key(p.key[:0], s)
		p.cached = false
	}
}

// combineFingerprints returns a fingerprint for an ordered pair.
func combineFingerprints(a, b uint64) uint64 { return a*0x9e3779b97f4a7c15 + b }

// derivation is the labelSource of a series whose labels are computed only if they are needed: those that a
// grouping selects from another series, and possibly further ones.
type derivation struct {
	src      labelSource // of the other series; nil if key is valid
	key      []byte
	nameless bool
	by       *grouping
	added    labelSource // may be nil
}

// Key returns the labels as a canonical key.
func (d *derivation) Key() []byte {
	key := d.by.key([]byte{}, &series{src: d.src, key: d.key, nameless: d.nameless})
	if d.added == nil {
		return key
	}
	added := d.added.Key()
	return mergeKeys(slices.Grow([]byte{}, len(key)+len(added)), key, added)
}

// Labels implements labelSource.
func (d *derivation) Labels() labels.Labels { return model.NewKeyCursor(d.Key()).Labels() }

const (
	// derivationsPerSeries limits the derivations of an evaluation, which all stay in memory until it ends. The
	// charge for the keys that they leave packed roughly covers them.
	derivationsPerSeries = 3
	derivationsPerChunk  = 256
)

// derivations is the memory for the derivations of an evaluation.
type derivations struct {
	chunks [][]derivation
	left   int // that may still be created
}

func (ev *evaluation) newDerivation() *derivation {
	all := &ev.derivations
	if n := len(all.chunks); n == 0 || len(all.chunks[n-1]) == derivationsPerChunk {
		all.chunks = append(all.chunks, ev.pools.derivations.get(derivationsPerChunk))
	}
	all.left--
	chunk := &all.chunks[len(all.chunks)-1]
	*chunk = append(*chunk, derivation{})
	return &(*chunk)[len(*chunk)-1]
}
