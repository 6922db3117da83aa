package index

import (
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// Source lists the labels of a set of series. Identifiers are unique in the set.
// Slices that a method returns are sorted, and neither side writes to them.
type Source interface {
	// Names returns the label names in use, sorted.
	Names() ([]string, error)
	// All returns every series.
	All() ([]uint32, error)
	// Postings returns the series whose label name has the value, which is not empty.
	Postings(name, value string) ([]uint32, error)
	// Has returns the series that have the label name.
	Has(name string) ([]uint32, error)
	// Values calls emit for the values of label name that start with prefix and that keep accepts,
	// in any order, with the series that have each. A nil keep accepts all. ids is valid only until
	// emit returns; value may be kept. Values stops at the first error, which it returns.
	Values(name, prefix string, keep func(value string) bool, emit func(value string, ids []uint32) error) error
	// ValueNames calls fn for each value of label name, in any order. The string
	// may be kept.
	ValueNames(name string, fn func(value string)) error
}

// MatchCache is a Source that caches the results of regular expressions, which are otherwise matched against all
// values of a label.
type MatchCache interface {
	// CachedMatches returns the series that search would return, and may call it. These are the series with a value
	// for which m decides differently than for the empty one. The result must not be modified.
	CachedMatches(m *labels.Matcher, search func() ([]uint32, error)) ([]uint32, error)
}

// UsualMatcherBytes is enough to encode the matchers of most selectors.
const UsualMatcherBytes = 512

// AppendMatchers appends an encoding that identifies a list of matchers in a cache.
func AppendMatchers(dst []byte, matchers ...*labels.Matcher) []byte {
	for _, m := range matchers {
		dst = model.AppendKeyLabel(append(dst, byte(m.Type)), m.Name, m.Value)
	}
	return dst
}
