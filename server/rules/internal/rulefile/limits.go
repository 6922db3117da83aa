package rulefile

import (
	"cmp"
	"fmt"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/internal/alerttemplate"
	"github.com/strandline-db/strandline/server/textfile"
)

// The limits of rules whose author is not the operator.
const (
	// MaxKeys is the maximum number of keys in a YAML mapping.
	MaxKeys = 1000
	// maxCopiedLabelBytes limits the labels of a file's groups, which are copied to each rule.
	maxCopiedLabelBytes = 8 << 20
	// minInterval prevents a group from occupying a CPU with a cheap query.
	minInterval = time.Second
)

// CheckTextLengths rejects a label or an annotation of a rule that is too long to be stored. It applies to all authors.
func CheckTextLengths(g *rulefmt.RuleGroup, r *rulefmt.Rule) error {
	for _, texts := range []map[string]string{g.Labels, r.Labels, r.Annotations} {
		for name, text := range texts {
			if len(name) > alerttemplate.MaxText || len(text) > alerttemplate.MaxText {
				return fmt.Errorf("%.100q has a name or value longer than %d bytes", name, alerttemplate.MaxText)
			}
		}
	}
	return nil
}

// ValidateUntrusted returns the first error in a group that is not from a file, and whose author is not the operator.
func ValidateUntrusted(g *rulefmt.RuleGroup, p parser.Parser) error {
	if err := checkGroupCost(g); err != nil {
		return err
	}

	for i, r := range g.Rules {
		r.Labels = mergeMaps(g.Labels, r.Labels)
		if errs := r.Validate(rulefmt.RuleNode{}, commonmodel.UTF8Validation, p); len(errs) > 0 {
			return fmt.Errorf("rule %d, %.100q: %.1000s", i+1, r.Alert+r.Record, errs[0].Unwrap())
		}
	}
	return nil
}

// checkCost rejects a rule file that requires too much time or memory. It does not report other errors.
func checkCost(data []byte) error {
	if err := CheckShape(data); err != nil {
		return err
	}

	var file rulefmt.RuleGroups
	_ = yaml.Unmarshal(data, &file) // parseGroups reports the error.

	copied := 0
	for _, g := range file.Groups {
		for name, value := range g.Labels {
			copied += (len(name) + len(value)) * len(g.Rules)
		}
		if copied > maxCopiedLabelBytes {
			return fmt.Errorf("group %.100q: the labels of the groups exceed %d MiB when they are copied to each rule", g.Name, maxCopiedLabelBytes>>20)
		}
		if err := checkGroupCost(&g); err != nil {
			return fmt.Errorf("group %.100q: %w", g.Name, err)
		}
	}
	return nil
}

// checkGroupCost rejects a group if its interval is too short, or its expressions together take too long to parse.
func checkGroupCost(g *rulefmt.RuleGroup) error {
	if g.Interval != 0 && time.Duration(g.Interval) < minInterval {
		return fmt.Errorf("interval is %s, and the minimum is %s", g.Interval, minInterval)
	}

	var expressions query.ParseBudget
	for i, r := range g.Rules {
		if err := expressions.Charge(r.Expr); err != nil {
			return fmt.Errorf("the group is too large from rule %d on: %w", i+1, err)
		}
	}
	return nil
}

// CheckShape rejects YAML that takes quadratic time to decode or validate: the decoder compares each pair of keys, and
// creates an error for each equal pair. It does not report syntax errors.
func CheckShape(data []byte) error {
	var doc yaml.Node
	if yaml.Unmarshal(data, &doc) != nil {
		return nil
	}

	maxExpandedBytes := max(16*len(data), 4<<20)
	return cmp.Or(checkNode(&doc), textfile.CheckAliases(&doc, maxExpandedBytes))
}

// checkNode checks the templates and the keys of a node and its descendants.
func checkNode(n *yaml.Node) error {
	if err := alerttemplate.Check(n.Value); err != nil {
		return fmt.Errorf("line %d: %w", n.Line, err)
	}
	if n.Kind == yaml.MappingNode && len(n.Content) > 2*MaxKeys {
		return fmt.Errorf("line %d: a mapping has more than %d keys", n.Line, MaxKeys)
	}

	keys := map[string]bool{}
	for i, child := range n.Content {
		isKey := n.Kind == yaml.MappingNode && i%2 == 0
		if isKey {
			if keys[child.Value] {
				return fmt.Errorf("line %d: the key %.100q is repeated", child.Line, child.Value)
			}
			keys[child.Value] = true
		}
		if err := checkNode(child); err != nil {
			return err
		}
	}
	return nil
}
