package rules

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/internal/alerttemplate"
	"github.com/strandline-db/strandline/server/textfile"
)

// Defaults are what a group has that names no interval or offset.
type Defaults struct {
	Interval, Offset time.Duration
}

// Load reads the rule files that match the patterns (filepath.Glob). A pattern
// without a wildcard must name a file. Every fault is reported, wrapping ErrBadRules
// and naming file and line.
func Load(patterns []string, p parser.Parser, d Defaults) ([]GroupSpec, error) {
	files, errs := expandPatterns(patterns)
	var groups []GroupSpec
	for _, f := range files {
		data, err := textfile.Read(f)
		if err != nil {
			errs = append(errs, fmt.Errorf("%w: %w", ErrBadRules, err))
			continue
		}
		g, err := Parse(f, data, p, d)
		groups = append(groups, g...)
		if err != nil {
			errs = append(errs, err)
		}
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs...)
	}
	return groups, nil
}

func expandPatterns(patterns []string) (files []string, errs []error) {
	for _, pat := range patterns {
		list, err := filepath.Glob(pat)
		if err == nil && len(list) == 0 && !wildcard.MatchString(pat) {
			_, err = os.Stat(pat)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%w: %q: %w", ErrBadRules, pat, err))
		}
		files = append(files, list...)
	}
	slices.Sort(files)
	return slices.Compact(files), errs
}

var wildcard = regexp.MustCompile(`[*?\[]`)

// Parse reads a rule file, a Kubernetes PrometheusRule manifest, or a List of such manifests. It reports every
// error with its file and line, wrapping ErrBadRules.
func Parse(file string, data []byte, p parser.Parser, d Defaults) ([]GroupSpec, error) {
	if err := textfile.OneDocument(data); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrBadRules, file, err)
	}
	var doc yaml.Node
	if yaml.Unmarshal(data, &doc) == nil && len(doc.Content) > 0 { // otherwise parseGroups reports the error
		root := doc.Content[0]
		if kind, _ := field(root, "kind", 0); kind.Value == "List" || kind.Value == manifestKind+"List" {
			return parseList(file, data, root, p, d)
		}
		if text, ok := unwrap(data, root, math.MaxInt); ok {
			data = text
		}
	}
	return parseGroups(file, data, p, d)
}

func parseGroups(file string, data []byte, p parser.Parser, d Defaults) ([]GroupSpec, error) {
	parsed, faults := parseRuleFile(data, p)
	if len(faults) > 0 {
		errs, groups := make([]error, 0, len(faults)), groupNodes(data)
		for i, err := range faults {
			if i > 0 && err.Error() == faults[i-1].Error() { // rulefmt reads a file twice
				continue
			}
			errs = append(errs, located(file, data, groups, err))
		}
		return nil, errors.Join(errs...)
	}
	return Specs(file, parsed, p, d)
}

// ParseUntrusted is Parse for a rule file whose author is not the operator, such as the spec of a Kubernetes
// object. It has limits like those of stored groups, also during evaluation.
func ParseUntrusted(file string, data []byte, p parser.Parser, d Defaults) ([]GroupSpec, error) {
	if err := checkCost(data); err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrBadRules, file, err)
	}
	groups, err := parseGroups(file, data, p, d)
	for i := range groups {
		groups[i].untrusted = true
	}
	return groups, err
}

// checkCost rejects a rule file that needs too much time or memory. It does not report other errors.
func checkCost(data []byte) error {
	if err := checkShape(data); err != nil {
		return err
	}
	var file rulefmt.RuleGroups
	_ = yaml.Unmarshal(data, &file) // parseGroups reports the error
	copied := 0
	for _, g := range file.Groups {
		for name, value := range g.Labels {
			copied += (len(name) + len(value)) * len(g.Rules)
		}
		if copied > maxTeamBytes {
			return fmt.Errorf("group %.100q: the labels of the groups exceed %d MiB when they are copied to each rule", g.Name, maxTeamBytes>>20)
		} else if err := checkGroupCost(&g); err != nil {
			return fmt.Errorf("group %.100q: %w", g.Name, err)
		}
	}
	return nil
}

// minUntrustedInterval keeps an untrusted group from occupying a CPU with a cheap query.
const minUntrustedInterval = time.Second

// checkGroupCost rejects a group if its interval is too short, or its expressions together take too long to parse.
func checkGroupCost(g *rulefmt.RuleGroup) error {
	if g.Interval != 0 && time.Duration(g.Interval) < minUntrustedInterval {
		return fmt.Errorf("interval is %s, and the minimum is %s", g.Interval, minUntrustedInterval)
	}
	var expressions query.ParseBudget
	for i, r := range g.Rules {
		if err := expressions.Charge(r.Expr); err != nil {
			return fmt.Errorf("the group is too large from rule %d on: %w", i+1, err)
		}
	}
	return nil
}

// maxKeys is the maximum number of keys in a YAML mapping.
const maxKeys = 1000

// checkShape rejects YAML that takes quadratic time to decode or validate: the decoder compares each pair of keys, and
// creates an error for each equal pair. It does not report syntax errors.
func checkShape(data []byte) error {
	var check func(*yaml.Node) error
	check = func(n *yaml.Node) error {
		if err := alerttemplate.Check(n.Value); err != nil {
			return fmt.Errorf("line %d: %w", n.Line, err)
		} else if n.Kind == yaml.MappingNode && len(n.Content) > 2*maxKeys {
			return fmt.Errorf("line %d: a mapping has more than %d keys", n.Line, maxKeys)
		}
		keys := map[string]bool{}
		for i, child := range n.Content {
			if n.Kind == yaml.MappingNode && i%2 == 0 {
				if keys[child.Value] {
					return fmt.Errorf("line %d: the key %.100q is repeated", child.Line, child.Value)
				}
				keys[child.Value] = true
			}
			if err := check(child); err != nil {
				return err
			}
		}
		return nil
	}
	var doc yaml.Node
	if yaml.Unmarshal(data, &doc) != nil {
		return nil
	}
	return cmp.Or(check(&doc), textfile.CheckAliases(&doc, max(16*len(data), 4<<20)))
}

// Specs reads groups that were parsed or made elsewhere; file names where they come
// from. The groups must be valid. Faults wrap ErrBadRules.
func Specs(file string, parsed *rulefmt.RuleGroups, p parser.Parser, d Defaults) ([]GroupSpec, error) {
	var groups []GroupSpec
	var errs []error
	for _, rg := range parsed.Groups {
		g := GroupSpec{Name: rg.Name, File: file, Interval: time.Duration(rg.Interval), Offset: d.Offset, Limit: rg.Limit}
		if g.Interval == 0 {
			g.Interval = d.Interval
		}
		if rg.QueryOffset != nil {
			g.Offset = time.Duration(*rg.QueryOffset)
			g.explicitOffset = true
		}
		for _, r := range rg.Rules {
			s, err := specOf(&rg, &r, p)
			if err != nil {
				errs = append(errs, fmt.Errorf("%w: %s: group %q: %w", ErrBadRules, file, rg.Name, err))
				continue
			}
			g.Rules = append(g.Rules, s)
		}
		groups = append(groups, g)
	}
	return groups, errors.Join(errs...)
}

func specOf(rg *rulefmt.RuleGroup, r *rulefmt.Rule, p parser.Parser) (Spec, error) {
	expr, err := p.ParseExpr(r.Expr)
	if err != nil {
		return Spec{}, err
	}
	for _, texts := range []map[string]string{rg.Labels, r.Labels, r.Annotations} {
		for name, text := range texts {
			if len(name) > alerttemplate.MaxText || len(text) > alerttemplate.MaxText {
				return Spec{}, fmt.Errorf("%.100q has a name or value longer than %d bytes", name, alerttemplate.MaxText)
			}
		}
	}
	s := Spec{Name: r.Record, Query: query.Format(p, expr, r.Expr), Labels: merge(rg.Labels, r.Labels)}
	s.constant = len(parser.ExtractSelectors(expr)) == 0 && !strings.Contains(s.Query, "info(") // info selects implicitly
	if r.Alert != "" {
		s.Name, s.Alerting = r.Alert, true
		s.For, s.KeepFiringFor = time.Duration(r.For), time.Duration(r.KeepFiringFor)
		s.Annotations = labels.FromMap(r.Annotations)
		s.toleratesMissing = toleratesMissingSeries(expr, s.Labels)
	}
	return s, nil
}

// Duplicates names the rules that are there more than once, with the same name and labels: their
// series are the same, and only one of the values is kept.
func Duplicates(groups []GroupSpec) []string {
	seen, out := map[string]int{}, []string(nil)
	for _, g := range groups {
		for i := range g.Rules {
			id := g.Rules[i].identity()
			if seen[id]++; seen[id] == 2 {
				out = append(out, g.Rules[i].Name+" "+g.Rules[i].Labels.String())
			}
		}
	}
	return out
}
