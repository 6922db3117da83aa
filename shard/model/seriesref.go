package model

// SeriesRef is the key of a series that is written repeatedly. It remembers the series' number in the storage, so
// that later writes need not hash the key and look it up. It cannot become wrong: the storage checks that the number
// is still valid. It must not be part of concurrent writes.
//
// Server only.
type SeriesRef struct {
	key       string
	hash      uint64
	numbering any // identifies the shard's assignment of numbers
	number    uint32
}

// NewSeriesRef returns a reference without a number. See AppendKey for the format of key.
func NewSeriesRef(key string) SeriesRef { return SeriesRef{key: key, hash: HashKey(KeyBytes(key))} }

// Key returns the key of the series.
func (r *SeriesRef) Key() string { return r.key }

// Hash returns the HashKey of the key.
func (r *SeriesRef) Hash() uint64 { return r.hash }

// Number returns the number that was set for numbering, or 0.
func (r *SeriesRef) Number(numbering any) uint32 {
	if r.numbering != numbering {
		return 0
	}
	return r.number
}

// LastNumber returns the arguments of the last call of SetNumber, with which a caller can recreate the reference later.
func (r *SeriesRef) LastNumber() (numbering any, number uint32) { return r.numbering, r.number }

// SetNumber records the number of the series. numbering must be comparable.
func (r *SeriesRef) SetNumber(numbering any, number uint32) {
	r.numbering = numbering
	r.number = number
}

// Ref returns the element of Refs at a position in Series, or nil if there is none or it is not for key. Code that
// relabels or removes series therefore need not maintain Refs.
//
// Server only.
func (b *Batch) Ref(series int, key []byte) *SeriesRef {
	if series >= len(b.Refs) {
		return nil
	}
	if r := b.Refs[series]; r != nil && r.key == string(key) { // usually the same memory, which is not read
		return r
	}
	return nil
}
