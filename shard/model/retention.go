package model

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
)

// A list of retention rules is in every shard's log once per hour, and is evaluated for every series
// that a long query reads.
const (
	// MaxRetentionRules is the maximum number of rules in a list.
	MaxRetentionRules = 100
	// MaxRetentionSelector is the maximum length of a rule's selector, in bytes.
	MaxRetentionSelector = 4096
)

// ErrTooManyRules is returned for a list of more than MaxRetentionRules rules.
var ErrTooManyRules = fmt.Errorf("there are more than %d rules; combine selectors with regular expressions", MaxRetentionRules)

// RetentionRule sets how long the samples of matching series are kept. In a list of rules, only the
// first one that matches a series applies to it.
type RetentionRule struct {
	// Matchers must all match. An empty list matches every series.
	Matchers []*labels.Matcher
	// Keep is how long samples are kept. 0: the default retention. Negative: forever.
	Keep time.Duration
	// DownsampleAfter is the age at which samples are downsampled. 0: never.
	DownsampleAfter time.Duration
}

// Selector returns the matchers in PromQL syntax.
func (r *RetentionRule) Selector() string {
	parts := make([]string, len(r.Matchers))
	for i, m := range r.Matchers {
		parts[i] = m.String()
	}
	return "{" + strings.Join(parts, ", ") + "}"
}

// Validate checks a rule that follows the earlier ones in its list. replicaLabel may be empty.
func (r *RetentionRule) Validate(earlier []RetentionRule, replicaLabel string) error {
	if len(earlier) >= MaxRetentionRules {
		return ErrTooManyRules
	}
	for _, m := range r.Matchers {
		switch {
		case m == nil || !utf8.ValidString(m.Name) || !utf8.ValidString(m.Value):
			return errors.New("match: a matcher is nil or not valid UTF-8")
		case m.Name == replicaLabel && replicaLabel != "":
			return fmt.Errorf("match: the selector must not use the replica label %q, because both series of an HA pair must have the same retention", replicaLabel)
		}
	}
	selector := r.Selector()
	if len(selector) > MaxRetentionSelector {
		return fmt.Errorf("match: the selector is %d bytes long, more than the maximum of %d", len(selector), MaxRetentionSelector)
	}
	if i := slices.IndexFunc(earlier, func(e RetentionRule) bool { return len(e.Matchers) == 0 || e.Selector() == selector }); i >= 0 {
		return fmt.Errorf("match: the rule would never apply, because rule %d already matches all series of %s", i+1, selector)
	}
	if r.DownsampleAfter < 0 {
		return errors.New("downsample-after must not be negative")
	}
	if r.Keep > 0 && r.DownsampleAfter >= r.Keep {
		return fmt.Errorf("downsample-after (%s) must be less than keep (%s)", commonmodel.Duration(r.DownsampleAfter), commonmodel.Duration(r.Keep))
	}
	return nil
}

// ShadowedBy returns the position of the first of the rules that provably matches every series that r
// matches, or -1. It does not detect every such rule, because it compares only simple regular expressions.
func (r *RetentionRule) ShadowedBy(rules []RetentionRule) int {
	notImplied := func(m *labels.Matcher) bool {
		return !(m.Type == labels.MatchRegexp && m.Value == ".*") && !slices.ContainsFunc(r.Matchers, func(own *labels.Matcher) bool { return implies(own, m) })
	}
	return slices.IndexFunc(rules, func(e RetentionRule) bool { return !slices.ContainsFunc(e.Matchers, notImplied) })
}

// Contradictory reports whether two matchers of the rule provably exclude each other.
func (r *RetentionRule) Contradictory() bool {
	for _, a := range r.Matchers {
		values := valuesOf(a)
		if len(values) > 0 && slices.ContainsFunc(r.Matchers, func(b *labels.Matcher) bool { return a.Name == b.Name && !slices.ContainsFunc(values, b.Matches) }) {
			return true
		}
	}
	return false
}

// implies reports whether b provably matches every label that a matches.
func implies(a, b *labels.Matcher) bool {
	if a.Name != b.Name {
		return false
	}
	if values := valuesOf(a); len(values) > 0 {
		return !slices.ContainsFunc(values, func(v string) bool { return !b.Matches(v) })
	}
	if b.Type == labels.MatchNotEqual {
		return !a.Matches(b.Value)
	}
	if b.Type == labels.MatchRegexp && b.Value == ".+" {
		return !a.Matches("")
	}
	longer, okA := literalPrefix(a)
	shorter, okB := literalPrefix(b)
	return a.Type == b.Type && a.Value == b.Value || okA && okB && strings.HasPrefix(longer, shorter)
}

// valuesOf returns all values that m matches, or nil if they are not known.
func valuesOf(m *labels.Matcher) []string {
	switch m.Type {
	case labels.MatchEqual:
		return []string{m.Value}
	case labels.MatchRegexp:
		return m.SetMatches()
	}
	return nil
}

// literalPrefix returns the prefix of a matcher of the form =~"prefix.*".
func literalPrefix(m *labels.Matcher) (string, bool) {
	prefix, ok := strings.CutSuffix(m.Value, ".*")
	return prefix, ok && m.Type == labels.MatchRegexp && regexp.QuoteMeta(prefix) == prefix
}

// ValidateRetentionRules checks a list of rules, and reports the first invalid one.
func ValidateRetentionRules(rules []RetentionRule, replicaLabel string) error {
	for i := range rules {
		if err := rules[i].Validate(rules[:i], replicaLabel); err != nil {
			return fmt.Errorf("retention-rules: rule %d: %w", i+1, err)
		}
	}
	return nil
}
