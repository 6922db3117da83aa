package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/util/strutil"
)

// suffixes are what the series of a metric may have after its name, by type.
var suffixes = map[commonmodel.MetricType][]string{
	commonmodel.MetricTypeCounter:        {"_total"},
	commonmodel.MetricTypeHistogram:      {"_bucket", "_sum", "_count"},
	commonmodel.MetricTypeGaugeHistogram: {"_bucket", "_sum", "_count", "_gsum", "_gcount"},
	commonmodel.MetricTypeSummary:        {"_sum", "_count"},
	commonmodel.MetricTypeInfo:           {"_info"},
}

// term tells how well a value fits what was typed, from 0 to 1, and whether that is enough.
type term func(value string) (fits bool, score float64)

// searchTerms are what was typed; the best of them counts.
type searchTerms []term

// match returns whether any term matches a value, and the best score. Without terms, every value has the score 1.
func (s searchTerms) match(value string) (matches bool, best float64) {
	if len(s) == 0 {
		return true, 1
	}

	for _, t := range s {
		if ok, score := t(value); ok {
			matches = true
			best = max(best, score)
		}
	}
	return matches, best
}

// searchOrder is the order of the results of a search.
type searchOrder int

const (
	ascending searchOrder = iota
	descending
	bestFirst // by descending score, and then by ascending value
)

// searchMatch is a value that matches the terms of a search.
type searchMatch struct {
	value string
	score float64
}

// rank returns the first matches among sorted values, up to a limit, and whether there are more.
func (s searchTerms) rank(ctx context.Context, values []string, order searchOrder, limit int) (matches []searchMatch, more bool, _ error) {
	walk := slices.All(values)
	if order == descending {
		walk = slices.Backward(values)
	}

	for _, value := range walk {
		if ctx.Err() != nil {
			return nil, false, context.Cause(ctx)
		}
		ok, score := s.match(value)
		if !ok {
			continue
		}

		more = more || len(matches) == limit
		if more && order != bestFirst {
			break
		}

		// A later value can be better, so the worse half is dropped whenever there are twice as many as needed.
		matches = append(matches, searchMatch{value, score})
		if len(matches)/2 >= limit {
			matches = bestMatches(matches, limit)
		}
	}

	if order == bestFirst {
		matches = bestMatches(matches, limit)
	}
	return matches, more, nil
}

// bestMatches sorts matches in the order bestFirst, and returns at most the first n.
func bestMatches(matches []searchMatch, n int) []searchMatch {
	slices.SortFunc(matches, func(a, b searchMatch) int {
		return cmp.Or(cmp.Compare(b.score, a.score), strings.Compare(a.value, b.value))
	})
	return matches[:min(n, len(matches))]
}

// searchAlgorithms are the values of fuzz_alg.
var searchAlgorithms = []string{"subsequence", "jarowinkler"}

func searchTermsOf(f *form) (searchTerms, error) {
	typed := f.All("search[]")
	if len(typed) > maxSearchTerms {
		return nil, fmt.Errorf("too many search[] terms: got %d, maximum is %d", len(typed), maxSearchTerms)
	}
	threshold := 0
	if s := f.Get("fuzz_threshold"); s != "" {
		var err error
		if threshold, err = strconv.Atoi(s); err != nil || threshold < 0 || threshold > 100 {
			return nil, fmt.Errorf("invalid fuzz_threshold %q: must be 0-100", s)
		}
	}
	algorithm := f.Get("fuzz_alg")
	if algorithm != "" && !slices.Contains(searchAlgorithms, algorithm) {
		return nil, fmt.Errorf("unsupported fuzz_alg %q: must be one of %v", algorithm, searchAlgorithms)
	}
	asTyped, err := boolOr(f, "case_sensitive", true)
	if err != nil {
		return nil, err
	}
	var terms searchTerms
	for _, s := range typed {
		if s == "" {
			continue
		}
		if len(s) > maxSearchTerm {
			return nil, fmt.Errorf("search[] term is too long: got %d bytes, maximum is %d", len(s), maxSearchTerm)
		}
		if !asTyped {
			s = strings.ToLower(s)
		}
		t := inOrder(s, float64(threshold)/100)
		if algorithm == "jarowinkler" {
			t = alike(s, float64(threshold)/100)
		}
		if !asTyped {
			exact := t
			t = func(value string) (bool, float64) { return exact(strings.ToLower(value)) }
		}
		terms = append(terms, t)
	}
	return terms, nil
}

// inOrder takes values that have all characters of what was typed, in their order.
func inOrder(typed string, least float64) term {
	m := strutil.NewSubsequenceMatcher(typed)
	return func(value string) (bool, float64) {
		if strings.HasPrefix(value, typed) {
			return true, 1
		}
		score := m.Score(value)
		return score > 0 && score >= least, score
	}
}

// alike takes values that contain what was typed, the further in front the better, and those
// that are as similar as least says, if it does.
func alike(typed string, least float64) term {
	m := strutil.NewJaroWinklerMatcher(typed)
	return func(value string) (bool, float64) {
		before, _, contains := strings.Cut(value, typed)
		switch {
		case contains && before == "":
			return true, 1
		case contains:
			last := utf8.RuneCountInString(value) - utf8.RuneCountInString(typed)
			return true, 1 - 0.9*float64(utf8.RuneCountInString(before))/float64(last)
		case least == 0:
			return false, 0
		}
		score := m.Score(value)
		return score >= least, score
	}
}
