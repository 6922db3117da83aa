package config

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/relabel"
	"go.yaml.in/yaml/v3"
)

func relabeling() []Setting {
	return []Setting{
		{Name: "write-relabel-configs", Reloadable: true, FileOnly: true, Help: "List of relabeling rules, in the syntax of Prometheus' `relabel_configs`, that drop or change incoming series before they are stored."},
		{Name: "write-relabel-cache-bytes", Type: "size", Default: "64MiB", Reloadable: true, Help: "Maximum size of the cache of relabeling results. It needs about 32 bytes per incoming series. If it is not set, it is at most 1/64 of the memory limit.", set: size(func(c *Config) *int64 { return &c.WriteRelabelCacheBytes }, 1<<20)},
	}
}

// relabelConfigs reads the list of write-relabel-configs.
func (c *Config) relabelConfigs(n *yaml.Node) (errs []error) {
	if n.Tag == "!!null" { // All rules are commented out.
		return nil
	}
	rules, errs := readRelabelRules(n, "write-relabel-configs: ")
	c.WriteRelabelConfigs = append(c.WriteRelabelConfigs, rules...)
	return errs
}

// ParseRelabelConfigs parses a YAML list of one or more relabeling rules, and validates them like write-relabel-configs.
func ParseRelabelConfigs(text []byte) ([]*relabel.Config, error) {
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return nil, err
	}
	if len(document.Content) == 0 || len(document.Content[0].Content) == 0 {
		return nil, fmt.Errorf("%w: expected a list of relabeling rules", ErrBadValue)
	}
	rules, errs := readRelabelRules(document.Content[0], "")
	return rules, errors.Join(errs...)
}

// readRelabelRules reads a list of rules. Its errors have the prefix where.
func readRelabelRules(n *yaml.Node, where string) (rules []*relabel.Config, errs []error) {
	if n.Kind != yaml.SequenceNode {
		return nil, []error{fmt.Errorf("line %d: %s%w: expected a list", n.Line, where, ErrBadValue)}
	}
	keys := map[string]func(*yaml.Node) []error{}
	for _, key := range []string{"source_labels", "separator", "regex", "modulus", "target_label", "replacement", "action"} {
		keys[key] = func(*yaml.Node) []error { return nil } // Decode reads the values, but accepts unknown keys.
	}
	invalid := func(i int, err error) {
		errs = append(errs, fmt.Errorf("line %d: %srule %d: %w: %w", n.Content[i].Line, where, i+1, ErrBadValue, err))
	}
	for i, item := range n.Content {
		item = cmp.Or(item.Alias, item)
		rule := &relabel.Config{}
		if faults := mapping(item, where, keys); len(faults) > 0 {
			errs = append(errs, faults...)
		} else if err := readRelabelRule(item, rule); err != nil {
			invalid(i, err)
		}
		rules = append(rules, rule)
	}
	if len(errs) > 0 {
		return rules, errs
	}
	for i, rule := range rules {
		if removesName(rule) && !slices.ContainsFunc(rules[i+1:], maySetName) {
			invalid(i, fmt.Errorf("%s would remove __name__, so every series would be rejected; change its regex", rule.Action))
		}
	}
	return rules, errs
}

func readRelabelRule(n *yaml.Node, rule *relabel.Config) error {
	if err := n.Decode(rule); err != nil {
		if typeErr, ok := errors.AsType[*yaml.TypeError](err); ok {
			return fmt.Errorf("%s; source_labels is a list such as [job], and the other keys have single values", strings.Join(typeErr.Errors, "; "))
		}
		return err
	}
	if (rule.Action == relabel.Drop || rule.Action == relabel.Keep) && len(rule.SourceLabels) == 0 {
		return fmt.Errorf("%s without source_labels would match either all series or none; for metric names, add source_labels: [__name__]", rule.Action)
	}
	if rule.Action == relabel.Drop && matchesEverySeries(rule) {
		advice := "set regex to the values to drop"
		if !slices.Contains(rule.SourceLabels, commonmodel.MetricNameLabel) {
			present := strings.Join(slices.Repeat([]string{".+"}, len(rule.SourceLabels)), regexp.QuoteMeta(rule.Separator))
			advice += ", or use `regex: " + present + "` to drop the series that have the source labels"
		}
		return fmt.Errorf("drop with the regex %q would discard every series; %s", rule.Regex, advice)
	}
	return rule.Validate(commonmodel.UTF8Validation)
}

// matchesEverySeries recognizes the default regex and its usual equivalents.
func matchesEverySeries(rule *relabel.Config) bool {
	neverEmpty := slices.Contains(rule.SourceLabels, commonmodel.MetricNameLabel) || len(rule.SourceLabels) > 1 && rule.Separator != ""
	pattern := strings.Trim(rule.Regex.String(), "^$()")
	return pattern == ".*" || pattern == ".+" && neverEmpty
}

func removesName(rule *relabel.Config) bool {
	matches := rule.Regex.MatchString(commonmodel.MetricNameLabel)
	return rule.Action == relabel.LabelDrop && matches || rule.Action == relabel.LabelKeep && !matches
}

func maySetName(rule *relabel.Config) bool {
	return rule.Action == relabel.LabelMap || rule.TargetLabel == commonmodel.MetricNameLabel || strings.Contains(rule.TargetLabel, "$")
}

// relabelConfigsYAML returns write-relabel-configs as a YAML key with its value, or "" if there are no rules.
func (c *Config) relabelConfigsYAML() string {
	if len(c.WriteRelabelConfigs) == 0 {
		return ""
	}
	text, _ := yaml.Marshal(map[string]any{"write-relabel-configs": c.WriteRelabelConfigs}) // strings and numbers cannot fail
	return string(text)
}
