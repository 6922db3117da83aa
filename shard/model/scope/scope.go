package scope

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"
)

// Scope is a set of series. See the package documentation.
type Scope struct {
	unions []union // sorted by text, without duplicates
	text   string
	fixed  labels.Labels
}

// union contains the series that match any of its selectors.
type union struct {
	selectors [][]*labels.Matcher
	merged    [][]*labels.Matcher // equivalent to selectors, but possibly fewer
	text      string
	filter    func(labels.Labels) bool // nil, or a further condition; see Filtered
}

// Parse returns the scope of the series that match any of the selectors. An empty list is an error, so
// that it is never mistaken for an unrestricted scope.
func Parse(selectors []string) (*Scope, error) {
	if len(selectors) == 0 {
		return nil, errors.New(`a scope requires at least one selector, such as {namespace="shop"}`)
	}
	parsed := make([][]*labels.Matcher, len(selectors))
	for i, text := range selectors {
		var err error
		if parsed[i], err = parser.NewParser(parser.Options{}).ParseMetricSelector(text); err != nil {
			return nil, fmt.Errorf("invalid selector %.100q in a scope: %w", text, err)
		}
	}
	return New(parsed[0], parsed[1:]...), nil
}

// New returns the scope of the series that match any of the selectors.
func New(selector []*labels.Matcher, more ...[]*labels.Matcher) *Scope {
	var u union
	for _, ms := range append([][]*labels.Matcher{selector}, more...) {
		u.selectors = append(u.selectors, sortedSet(slices.Clone(ms), (*labels.Matcher).String))
	}
	u.selectors = sortedSet(u.selectors, selectorText)
	u.merged = merge(u.selectors)
	if u.text = join(u.selectors, selectorText, " or "); len(u.selectors) > 1 {
		u.text = "(" + u.text + ")"
	}
	return intersect([]union{u})
}

// Filtered returns the scope of the series that match a selector and a filter, for a condition that matchers cannot express.
// The name identifies the filter in the text of the scope. The filter is called concurrently, and must not retain the labels.
//
// A filter cannot be sent to another node, and only Matches applies it. Such a scope is therefore suitable for
// selecting series, but not for listing labels, reading exemplars or following a feed.
func Filtered(selector []*labels.Matcher, name string, filter func(labels.Labels) bool) *Scope {
	u := New(selector).unions[0]
	u.text += " where " + name
	u.filter = filter
	return intersect([]union{u})
}

// HasFilter reports whether the scope is narrower than its selectors; see Filtered.
func (s *Scope) HasFilter() bool {
	return s != nil && slices.ContainsFunc(s.unions, func(u union) bool { return u.filter != nil })
}

// Narrow returns the scope of the series that are in both s and other.
func (s *Scope) Narrow(other *Scope) *Scope {
	switch {
	case s == nil:
		return other
	case other == nil || other.text == s.text:
		return s
	}
	return intersect(slices.Concat(s.unions, other.unions))
}

func intersect(unions []union) *Scope {
	text := func(u union) string { return u.text }
	s := &Scope{unions: sortedSet(unions, text)}
	s.text = join(s.unions, text, " and ")
	fixed := map[string]string{}
	for _, u := range s.unions {
		for _, m := range u.selectors[0] {
			lacks := func(ms []*labels.Matcher) bool { return !contains(ms, m) }
			if m.Type == labels.MatchEqual && m.Value != "" && !slices.ContainsFunc(u.selectors, lacks) {
				fixed[m.Name] = m.Value
			}
		}
	}
	s.fixed = labels.FromMap(fixed)
	return s
}

// Matches reports whether a series is in the scope.
func (s *Scope) Matches(lset labels.Labels) bool {
	if s == nil {
		return true
	}
	for _, u := range s.unions {
		if !slices.ContainsFunc(u.selectors, func(ms []*labels.Matcher) bool { return labels.Selector(ms).Matches(lset) }) {
			return false
		}
		if u.filter != nil && !u.filter(lset) {
			return false
		}
	}
	return true
}

// Fixed returns the labels that all series in the scope have, because of equality matchers. If these
// contradict each other, it returns one of the values, and no series matches.
func (s *Scope) Fixed() labels.Labels {
	if s == nil {
		return labels.EmptyLabels()
	}
	return s.fixed
}

// Unions returns the selectors of each union. The caller must not modify them.
func (s *Scope) Unions() (unions [][][]*labels.Matcher) {
	if s != nil {
		for _, u := range s.unions {
			unions = append(unions, u.selectors)
		}
	}
	return unions
}

// String returns the canonical text, such as ({a="1"} or {b="2"}) and {c="3"}. Scopes with the same text
// are equal, so it can be a cache key. It is empty only if s is nil.
func (s *Scope) String() string {
	if s == nil {
		return ""
	}
	return s.text
}

// FromString is the inverse of String. It fails for a scope with a filter.
func FromString(text string) (s *Scope, err error) {
	var selectors []string
	for rest, more := text, text != ""; more; {
		rest = strings.TrimPrefix(rest, "(")
		end := selectorEnd(rest)
		selectors = append(selectors, rest[:end])
		if rest, more = strings.CutPrefix(rest[end:], " or "); more {
			continue
		}
		u, err := Parse(selectors)
		if err != nil {
			return nil, err
		}
		s, selectors = s.Narrow(u), nil
		if rest, more = strings.CutPrefix(strings.TrimPrefix(rest, ")"), " and "); !more && rest != "" {
			return nil, fmt.Errorf("unexpected %.100q in a scope", rest)
		}
	}
	return s, nil
}

// selectorEnd returns the position after the first closing brace that is not quoted, or len(text).
func selectorEnd(text string) int {
	for i := 0; i < len(text); i++ {
		if text[i] == '}' {
			return i + 1
		} else if quoted, err := strconv.QuotedPrefix(text[i:]); err == nil {
			i += len(quoted) - 1
		}
	}
	return len(text)
}

func selectorText(ms []*labels.Matcher) string {
	// The PromQL lexer rejects the replacement character unless it is escaped.
	return "{" + strings.ReplaceAll(join(ms, (*labels.Matcher).String, ","), "\ufffd", `\ufffd`) + "}"
}

func contains(ms []*labels.Matcher, m *labels.Matcher) bool {
	return slices.ContainsFunc(ms, func(x *labels.Matcher) bool { return x.Type == m.Type && x.Name == m.Name && x.Value == m.Value })
}

// sortedSet sorts a list in place and removes duplicates.
func sortedSet[T any](list []T, text func(T) string) []T {
	slices.SortFunc(list, func(a, b T) int { return strings.Compare(text(a), text(b)) })
	return slices.CompactFunc(list, func(a, b T) bool { return text(a) == text(b) })
}

func join[T any](list []T, text func(T) string, separator string) string {
	texts := make([]string, len(list))
	for i, x := range list {
		texts[i] = text(x)
	}
	return strings.Join(texts, separator)
}
