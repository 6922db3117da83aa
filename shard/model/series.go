package model

// KeyedSeries is a Series that also exposes its labels in their stored form. Key is cheaper than Labels,
// which may decode the labels on each call. Both may be called concurrently until the selection is closed.
type KeyedSeries interface {
	Series
	// Key returns the canonical key of the labels (see AppendKey). The storage owns it: it must not
	// be modified, or used after the selection is closed.
	Key() []byte
}

// keyed converts series to KeyedSeries, and computes the keys of those that have none.
func keyed(series []Series) []KeyedSeries {
	list := make([]KeyedSeries, len(series))
	for i, x := range series {
		k, ok := x.(KeyedSeries)
		if !ok {
			k = &withKey{x, AppendKey(nil, x.Labels())}
		}
		list[i] = k
	}
	return list
}

// withKey is a series of a Reader that has no keys.
type withKey struct {
	Series
	key []byte
}

// Key implements KeyedSeries.
func (s *withKey) Key() []byte { return s.key }
