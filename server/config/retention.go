package config

import (
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/shard/model"
)

// retentionRules reads the list of retention-rules.
func (c *Config) retentionRules(n *yaml.Node) []error {
	var rule model.RetentionRule
	read := func(m map[string]string) (err error) {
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
	for i := range c.RetentionRules[:min(len(c.RetentionRules), model.MaxRetentionRules+1)] {
		if err := c.RetentionRules[i].Validate(c.RetentionRules[:i], c.ReplicaLabel); err != nil {
			errs = append(errs, fmt.Errorf("line %d: retention-rules: %w: %w", c.retentionLines[i], ErrBadValue, err))
		}
	}
	return errs
}
