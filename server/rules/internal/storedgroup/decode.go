package storedgroup

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/rules/internal/document"
	"github.com/strandline-db/strandline/server/rules/internal/rulefile"
	"github.com/strandline-db/strandline/server/textfile"
)

// Decode decodes the body of a request. It validates only the metadata of the rules, which Parse omits.
//
// mimirtool sends invalid YAML for an expression that starts with an empty or indented line. It also reports a rule with
// empty labels or annotations as changed in every run, because responses omit empty mappings, as those of Mimir do.
func Decode(body []byte) (*Group, error) {
	if len(body) > document.MaxSize {
		return nil, document.ErrTooLarge
	}
	if err := rulefile.CheckShape(body); err != nil {
		return nil, err
	}

	g := &Group{}
	decoder := yaml.NewDecoder(bytes.NewReader(body))
	decoder.KnownFields(true)
	if err := cmp.Or(textfile.OneDocument(body), decoder.Decode(g)); err != nil {
		return nil, fmt.Errorf("the body must be one rule group in YAML, with a name and rules: %.1000s", err)
	}

	switch {
	case g.expandedSize() > document.MaxSize:
		return nil, document.ErrTooLarge
	case len(g.Rules) == 0:
		return nil, errors.New("the group has no rules")
	case len(g.SourceTenants) > 0 || g.Align:
		return nil, errors.New("source_tenants and align_evaluation_time_on_interval are not supported")
	}

	for i, r := range g.Rules {
		if r.Metadata == nil {
			continue
		}
		if err := rulefile.CheckMetadata(r.Metadata.Plain(), r.Alert != ""); err != nil {
			return nil, fmt.Errorf("rule %d, %.100q: %w", i+1, r.Name(), err)
		}
	}
	return g, CheckName("group name", g.Name)
}

// expandedSize returns the size of the rules in bytes. Aliases and the labels of the group make it exceed that of the YAML.
func (g *Group) expandedSize() int {
	size := len(g.Rules) * g.Labels.size()
	for _, r := range g.Rules {
		size += len(r.Record) + len(r.Alert) + len(r.Expr) + len(r.For) + len(r.KeepFiringFor)
		size += r.Labels.size() + r.Annotations.size() + r.Metadata.size()
	}
	return size
}

// Unmarshal decodes the text of a document. If that is corrupt, the group has only the name in the ID. Parse reports the error.
func Unmarshal(id string, text []byte) *Group {
	_, name, _ := SplitID(id)
	g := &Group{Name: name, Rules: []Rule{}}
	_ = json.Unmarshal(text, g)
	return g
}

// Parse converts a document to a group without its paused rules, or to none if all rules are paused. The caller must validate
// the result. If any rule is paused, Parse also validates the complete group.
func Parse(id string, text []byte, p parser.Parser) (namespace string, _ []rulefmt.RuleGroup, _ error) {
	var g Group
	namespace, _, err := SplitID(id)
	if err := cmp.Or(err, json.Unmarshal(text, &g)); err != nil {
		return namespace, nil, err
	}
	converted, err := g.convert()
	if err != nil {
		return namespace, nil, err
	}

	var active []rulefmt.Rule
	for i, r := range g.Rules {
		if r.Paused == nil {
			active = append(active, converted.Rules[i])
		}
	}
	if len(active) < len(g.Rules) {
		err = rulefile.ValidateUntrusted(&converted, p)
	}
	if err != nil || len(active) == 0 {
		return namespace, nil, err
	}

	converted.Rules = active
	return namespace, []rulefmt.RuleGroup{converted}, nil
}

// convert returns the group with all its rules in rulefmt's types. The error is that of the first invalid duration.
func (g *Group) convert() (_ rulefmt.RuleGroup, err error) {
	duration := func(key, value string) commonmodel.Duration {
		d, parseErr := commonmodel.ParseDuration(cmp.Or(value, "0"))
		if err == nil && parseErr != nil {
			err = fmt.Errorf("%s is %.60q, which is not a duration such as 30s, 5m or 1h", key, value)
		}
		return d
	}

	out := rulefmt.RuleGroup{Name: g.Name, Interval: duration("interval", g.Interval), Limit: g.Limit, Labels: g.Labels.Plain()}
	if g.QueryOffset != "" || g.EvaluationDelay != "" {
		out.QueryOffset = new(max(duration("query_offset", g.QueryOffset), duration("evaluation_delay", g.EvaluationDelay)))
	}

	for _, r := range g.Rules {
		out.Rules = append(out.Rules, rulefmt.Rule{
			Record:        string(r.Record),
			Alert:         string(r.Alert),
			Expr:          string(r.Expr),
			For:           duration("for", r.For),
			KeepFiringFor: duration("keep_firing_for", r.KeepFiringFor),
			Labels:        r.Labels.Plain(),
			Annotations:   r.Annotations.Plain(),
		})
	}
	return out, err
}
