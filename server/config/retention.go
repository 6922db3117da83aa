package config

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/shard/model"
)

// retentionRules reads the list of retention-rules.
func (c *Config) retentionRules(n *yaml.Node) []error {
	if len(n.Content) > model.MaxRetentionRules {
		return []error{fmt.Errorf("line %d: retention-rules: %w: %w", n.Content[model.MaxRetentionRules].Line, ErrBadValue, model.ErrTooManyRules)}
	}
	var rule model.RetentionRule
	var regexps query.RegexpBudget // every replica compiles the whole list once per hour
	read := func(m map[string]string) (err error) {
		if err := regexps.ChargeQuery(m["match"]); err != nil {
			return fmt.Errorf("match: %w", err)
		}
		rule, err = retentionRule(m)
		return err
	}
	add := func(map[string]string) { c.RetentionRules = append(c.RetentionRules, rule) }
	for _, item := range n.Content {
		c.retentionLines = append(c.retentionLines, item.Line)
	}
	return list(n, "retention-rules", add, read, "match", "keep?", "downsample-after?")
}

func retentionRule(m map[string]string) (r model.RetentionRule, err error) {
	if r.Matchers, err = parser.NewParser(parser.Options{}).ParseMetricSelector(m["match"]); err != nil {
		return r, fmt.Errorf(`match: %w; expected a quoted selector such as '{job="api"}'`, err)
	}
	keep, after := m["keep"], m["downsample-after"]
	if keep == "" && after == "" {
		return r, errors.New("keep is missing")
	}
	if keep != "" {
		if err := duration(func(*Config) *time.Duration { return &r.Keep }, true)(nil, keep); err != nil {
			return r, fmt.Errorf("keep: %w", err)
		}
		if r.Keep == 0 {
			r.Keep = -1
		}
	}
	if after != "" {
		if err := duration(func(*Config) *time.Duration { return &r.DownsampleAfter }, false)(nil, after); err != nil {
			return r, fmt.Errorf("downsample-after: %w", err)
		}
	}
	return r, nil
}

// checkRetentionRules validates the rules once all of them, and replica-label, have been read.
func (c *Config) checkRetentionRules() (errs []error) {
	for i := range c.RetentionRules {
		if err := c.RetentionRules[i].Validate(c.RetentionRules[:i], c.ReplicaLabel); err != nil {
			errs = append(errs, fmt.Errorf("line %d: retention-rules: %w: %w", c.retentionLines[i], ErrBadValue, err))
		}
	}
	return errs
}

// maxRetentionRulesText bounds the text of a list of rules that is parsed for a request.
const maxRetentionRulesText = model.MaxRetentionRules * (model.MaxRetentionSelector + 1024)

// ParseRetentionRules reads a YAML list of retention rules, and validates it for c's other settings.
func (c *Config) ParseRetentionRules(text string) ([]model.RetentionRule, error) {
	if len(text) > maxRetentionRulesText {
		return nil, fmt.Errorf("the list is %d bytes long, more than the maximum of %d", len(text), maxRetentionRulesText)
	}
	var doc yaml.Node
	if err := cmp.Or(textfile.OneDocument([]byte(text)), yaml.Unmarshal([]byte(text), &doc)); err != nil {
		return nil, err
	}
	if err := textfile.CheckAliases(&doc, maxRetentionRulesText); err != nil {
		return nil, err
	}
	if len(doc.Content) == 0 {
		return nil, errors.New("expected a YAML list of rules, or [] for no rules")
	}
	parsed := &Config{ReplicaLabel: c.ReplicaLabel}
	errs := parsed.retentionRules(doc.Content[0])
	if len(errs) == 0 {
		errs = parsed.checkRetentionRules()
	}
	return parsed.RetentionRules, errors.Join(errs...)
}

// RetentionRulesYAML returns the retention rules as a YAML list, with one rule per line.
func (c *Config) RetentionRulesYAML() string {
	if len(c.RetentionRules) == 0 {
		return "[]\n"
	}
	var b strings.Builder
	for _, r := range c.RetentionRules {
		fmt.Fprintf(&b, "- {match: %s", quote(r.Selector()))
		if r.Keep != 0 {
			fmt.Fprintf(&b, ", keep: %s", commonmodel.Duration(max(0, r.Keep)))
		}
		if r.DownsampleAfter != 0 {
			fmt.Fprintf(&b, ", downsample-after: %s", commonmodel.Duration(r.DownsampleAfter))
		}
		b.WriteString("}\n")
	}
	return b.String()
}
