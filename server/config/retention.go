package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/shard/model"
)

// minDownsampleAfter rejects minutes that were meant as months. An empty store requires no confirmation, so
// they would downsample all history that is imported later.
const minDownsampleAfter = time.Hour

// RetentionSettings are the retention settings that were given explicitly. A nil field is not set.
type RetentionSettings struct {
	Retention *time.Duration // 0: forever
	Rules     []model.RetentionRule
	Bytes     *int64 // 0: no limit
}

// RetentionSettings returns the retention settings that were given, or that a program has changed
// after Load.
func (c *Config) RetentionSettings() RetentionSettings {
	s := RetentionSettings{Rules: c.RetentionRules}
	loaded, _ := commonmodel.ParseDuration(c.values["retention"]) // Load has validated it
	if c.sources["retention"] != 0 || c.Retention != time.Duration(loaded) {
		s.Retention = new(c.Retention)
	}
	if c.sources["retention-bytes"] != 0 || c.RetentionBytes != 0 {
		s.Bytes = new(c.RetentionBytes)
	}
	return s
}

// RetentionYAML returns a configuration file that has only the retention settings that were given.
func (c *Config) RetentionYAML() string {
	var b strings.Builder
	for _, name := range []string{"retention", "retention-bytes"} {
		if c.sources[name] != 0 {
			fmt.Fprintf(&b, "%s: %s\n", name, quote(c.values[name]))
		}
	}
	if c.RetentionRules != nil {
		b.WriteString("retention-rules:\n  " + strings.ReplaceAll(strings.TrimSpace(c.RetentionRulesYAML()), "\n", "\n  ") + "\n")
	}
	return cmp.Or(b.String(), "{}\n")
}

// RetentionWithFile returns the retention settings that c would have with another configuration file,
// which must contain no other settings. The warnings name the flags of c that override the file.
func (c *Config) RetentionWithFile(text string) (_ RetentionSettings, warnings []string, _ error) {
	root, err := parseRetentionText(text)
	if err != nil {
		return RetentionSettings{}, nil, err
	}
	next, err := Load(nil, nil)
	if err != nil {
		return RetentionSettings{}, nil, err
	}
	next.ReplicaLabel = c.ReplicaLabel
	scalars := slices.DeleteFunc(Settings(), func(s Setting) bool { return s.Name != "retention" && s.Name != "retention-bytes" })
	table := map[string]func(*yaml.Node) []error{"retention-rules": next.retentionRules}
	for _, s := range scalars {
		table[s.Name] = next.scalar(s)
	}
	errs := mapping(root, "", table)
	if len(errs) == 0 {
		errs = next.checkRetentionRules()
	}
	for _, s := range scalars {
		if c.sources[s.Name] != fromFlag {
			continue
		}
		if next.sources[s.Name] != 0 {
			warnings = append(warnings, fmt.Sprintf("The server was started with --%s=%s, which overrides the value in the file.", s.Name, c.values[s.Name]))
		}
		next.sources[s.Name], errs = fromFlag, append(errs, next.set(&s, c.values[s.Name]))
	}
	return next.RetentionSettings(), append(warnings, next.retentionWarnings()...), errors.Join(errs...)
}

// retentionWarnings reports the rules that can never apply.
func (c *Config) retentionWarnings() (warnings []string) {
	for i, r := range c.RetentionRules {
		if k := r.ShadowedBy(c.RetentionRules[:i]); k >= 0 {
			warnings = append(warnings, fmt.Sprintf("retention-rules: rule %d, %s, never applies, because rule %d, %s, matches all of its series first; swap the two rules",
				i+1, r.Selector(), k+1, c.RetentionRules[k].Selector()))
		}
	}
	return warnings
}

// retentionRules reads the list of retention-rules.
func (c *Config) retentionRules(n *yaml.Node) []error {
	if len(n.Content) > model.MaxRetentionRules {
		return []error{fmt.Errorf("line %d: retention-rules: %w: %w", n.Content[model.MaxRetentionRules].Line, ErrBadValue, model.ErrTooManyRules)}
	}
	c.RetentionRules = []model.RetentionRule{} // an empty list is a setting too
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
		if r.DownsampleAfter < minDownsampleAfter {
			return r, fmt.Errorf("downsample-after: %s is less than the minimum of 1h (m is minutes; six months are 180d)", after)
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

// parseRetentionText parses the YAML of a request.
func parseRetentionText(text string) (*yaml.Node, error) {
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
	return doc.Content[0], nil
}

// ParseRetentionRules reads a YAML list of retention rules, and validates it for c's other settings.
func (c *Config) ParseRetentionRules(text string) ([]model.RetentionRule, error) {
	root, err := parseRetentionText(text)
	if err != nil {
		return nil, err
	}
	parsed := &Config{ReplicaLabel: c.ReplicaLabel}
	errs := parsed.retentionRules(root)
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
