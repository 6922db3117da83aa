package storedgroup

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/prometheus/prometheus/model/labels"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/rules/internal/rulefile"
)

// Group is a rule group in Mimir's format, with all values as the client wrote them.
type Group struct {
	Name            string      `yaml:"name" json:"name"`
	Interval        string      `yaml:"interval,omitempty" json:"interval,omitempty"`
	EvaluationDelay string      `yaml:"evaluation_delay,omitempty" json:"evaluation_delay,omitempty"` // Mimir's earlier name for query_offset
	QueryOffset     string      `yaml:"query_offset,omitempty" json:"query_offset,omitempty"`
	Limit           int         `yaml:"limit,omitempty" json:"limit,omitempty"`
	Labels          VerbatimMap `yaml:"labels,omitempty" json:"labels,omitempty"`
	Rules           []Rule      `yaml:"rules" json:"rules"`
	// Clients may send these with their default values. Other values are rejected.
	SourceTenants []string `yaml:"source_tenants,omitempty" json:"-"`
	Align         bool     `yaml:"align_evaluation_time_on_interval,omitempty" json:"-"`
}

// Rule is a recording rule or an alerting rule of a Group.
type Rule struct {
	Record        Verbatim    `yaml:"record,omitempty" json:"record,omitempty"`
	Alert         Verbatim    `yaml:"alert,omitempty" json:"alert,omitempty"`
	Expr          Verbatim    `yaml:"expr" json:"expr"`
	For           string      `yaml:"for,omitempty" json:"for,omitempty"`
	KeepFiringFor string      `yaml:"keep_firing_for,omitempty" json:"keep_firing_for,omitempty"`
	Labels        VerbatimMap `yaml:"labels,omitempty" json:"labels,omitempty"`
	Annotations   VerbatimMap `yaml:"annotations,omitempty" json:"annotations,omitempty"`
	Metadata      VerbatimMap `yaml:"metadata,omitempty" json:"metadata,omitempty"`
	// Paused is an extension. It is stored only if it is true.
	Paused *bool `yaml:"paused,omitempty" json:"paused,omitempty"`
	// Webhook is an extension.
	Webhook *Webhook `yaml:"webhook,omitempty" json:"webhook,omitempty"`
}

// Name returns the name of the recorded metric or of the alert.
func (r *Rule) Name() string { return string(r.Record + r.Alert) }

// identity is equal for the versions of a rule.
func (r *Rule) identity() string {
	return r.Name() + labels.FromMap(r.Labels.Plain()).String()
}

// LabelsOf returns the labels of a rule together with those of the group.
func (g *Group) LabelsOf(r *Rule) labels.Labels {
	return rulefile.MergeLabels(g.Labels.Plain(), r.Labels.Plain())
}

// Verbatim is a string that is unchanged after encoding it as YAML and decoding it.
type Verbatim string

// MarshalYAML avoids block scalars, which the encoder gets wrong if they start with white space, and which
// could not be concatenated if they end with an empty line.
func (v Verbatim) MarshalYAML() (any, error) {
	first, _ := utf8.DecodeRuneInString(string(v))
	if unicode.IsSpace(first) || v == "<<" || strings.HasSuffix(string(v), "\n\n") {
		return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: string(v)}, nil
	}
	return string(v), nil
}

// VerbatimMap has labels, annotations or metadata.
type VerbatimMap map[Verbatim]Verbatim

// Plain returns a copy with ordinary strings.
func (m VerbatimMap) Plain() map[string]string {
	out := make(map[string]string, len(m))
	for name, value := range m {
		out[string(name)] = string(value)
	}
	return out
}

func (m VerbatimMap) size() (n int) {
	for name, value := range m {
		n += len(name) + len(value)
	}
	return n
}

// KeepPaused pauses the rules that do not specify paused and were paused in the previous version. Otherwise,
// clients that do not know the extension would resume them with each change to the group.
func (g *Group) KeepPaused(previous *Group) {
	paused := map[string][]*bool{} // in the order of the rules with the same identity
	for _, r := range previous.Rules {
		paused[r.identity()] = append(paused[r.identity()], r.Paused)
	}

	for i := range g.Rules {
		r := &g.Rules[i]
		if was := paused[r.identity()]; len(was) > 0 {
			r.Paused = cmp.Or(r.Paused, was[0])
			paused[r.identity()] = was[1:]
		}
		if r.Paused != nil && !*r.Paused {
			r.Paused = nil
		}
	}
}

// UnchangedRules returns the sorted names whose rules all write the same results as in the previous version.
func (g *Group) UnchangedRules(previous *Group) []string {
	existed := map[string]bool{}
	for _, r := range previous.Rules {
		existed[previous.signature(&r)] = true
	}

	var names []string
	changed := map[string]bool{}
	for _, r := range g.Rules {
		names = append(names, r.Name())
		if !existed[g.signature(&r)] {
			changed[r.Name()] = true
		}
	}

	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return changed[name] })
}

// signature is equal for rules with the same type, name, labels and expression. It ignores white space in the expression.
func (g *Group) signature(r *Rule) string {
	expr := strings.Join(strings.Fields(string(r.Expr)), "")
	return fmt.Sprintf("%t %q %q", r.Alert != "", r.Name()+g.LabelsOf(r).String(), expr)
}
