package model

import (
	"errors"
	"fmt"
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

// ValidateRetentionRules checks a list of rules, and reports the first invalid one.
func ValidateRetentionRules(rules []RetentionRule, replicaLabel string) error {
	for i := range rules {
		if err := rules[i].Validate(rules[:i], replicaLabel); err != nil {
			return fmt.Errorf("retention-rules: rule %d: %w", i+1, err)
		}
	}
	return nil
}
