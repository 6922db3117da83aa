package auth

import (
	"slices"
	"sort"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
)

// selectorIndex finds the selectors of a list that can overlap with another one, without comparing each of them.
type selectorIndex struct {
	selectors []selector
	byLabel   map[string]*labelIndex // filled on demand
}

// labelIndex divides selectors by the values that they accept for one label. It refers to them by position.
type labelIndex struct {
	prefixes  []string // sorted
	positions []int    // of the selector of each prefix
	unlimited []int    // the selectors without a prefix
}

func newSelectorIndex(selectors []selector) *selectorIndex {
	return &selectorIndex{selectors: selectors, byLabel: map[string]*labelIndex{}}
}

// candidates returns the sorted positions of all selectors that match a series which s also matches, and possibly of others.
func (x *selectorIndex) candidates(s selector) []int {
	var fewest [][]int
	for _, m := range s {
		prefixes := valuePrefixes(m)
		if len(prefixes) == 0 {
			continue
		}
		if found := x.label(m.Name).related(prefixes); fewest == nil || totalLength(found) < totalLength(fewest) {
			fewest = found
		}
	}
	if fewest == nil {
		fewest = x.label("").related(nil) // No selector limits a label without a name.
	}

	positions := slices.Concat(fewest...)
	slices.Sort(positions)
	return slices.Compact(positions)
}

func totalLength(lists [][]int) (n int) {
	for _, list := range lists {
		n += len(list)
	}
	return n
}

func (x *selectorIndex) label(name string) *labelIndex {
	if index := x.byLabel[name]; index != nil {
		return index
	}

	index := &labelIndex{}
	byPrefix := map[string][]int{}
	for position, s := range x.selectors {
		i := slices.IndexFunc(s, func(m *labels.Matcher) bool { return m.Name == name && len(valuePrefixes(m)) > 0 })
		if i < 0 {
			index.unlimited = append(index.unlimited, position)
			continue
		}
		for _, prefix := range valuePrefixes(s[i]) {
			byPrefix[prefix] = append(byPrefix[prefix], position)
			index.prefixes = append(index.prefixes, prefix)
		}
	}

	slices.Sort(index.prefixes)
	for len(index.positions) < len(index.prefixes) {
		next := index.prefixes[len(index.positions)]
		index.positions = append(index.positions, byPrefix[next]...)
	}
	x.byLabel[name] = index
	return index
}

// related returns lists of the selectors that can accept a value with one of the prefixes.
func (index *labelIndex) related(prefixes []string) [][]int {
	lists := [][]int{index.unlimited}
	for _, prefix := range prefixes {
		lists = append(lists, index.from(prefix, strings.HasPrefix))
		for n := 1; n < len(prefix); n++ {
			if shorter := index.from(prefix[:n], func(a, b string) bool { return a == b }); len(shorter) > 0 {
				lists = append(lists, shorter)
			}
		}
	}
	return lists
}

// from returns the selectors of the consecutive prefixes, starting at first, for which matches(prefix, first) is true.
func (index *labelIndex) from(first string, matches func(prefix, first string) bool) []int {
	start, _ := slices.BinarySearch(index.prefixes, first)
	rest := index.prefixes[start:]
	n := sort.Search(len(rest), func(i int) bool { return !matches(rest[i], first) })
	return index.positions[start : start+n]
}

// valuePrefixes returns strings of which one is a prefix of each value that a matcher accepts, or none if it knows none. A
// zero byte is appended to each value, so that team1 is not a prefix of team10.
func valuePrefixes(m *labels.Matcher) (prefixes []string) {
	switch {
	case m.Type == labels.MatchEqual:
		return []string{m.Value + "\x00"}
	case m.Type != labels.MatchRegexp:
		return nil
	}

	for _, value := range m.SetMatches() {
		prefixes = append(prefixes, value+"\x00")
	}
	if len(prefixes) == 0 && m.Prefix() != "" {
		return []string{m.Prefix()}
	}
	return prefixes
}
