package rules

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"

	"github.com/strandline-db/strandline/server/rules/internal/rulefile"
	"github.com/strandline-db/strandline/server/textfile"
)

// groupKind is the Kind of the Ruler's documents. Their text is the JSON of a storedGroup.
const groupKind = "groups"

// storedGroup is a rule group in Mimir's format, with all values as the client wrote them.
type storedGroup struct {
	Name            string       `yaml:"name" json:"name"`
	Interval        string       `yaml:"interval,omitempty" json:"interval,omitempty"`
	EvaluationDelay string       `yaml:"evaluation_delay,omitempty" json:"evaluation_delay,omitempty"` // Mimir's earlier name for query_offset
	QueryOffset     string       `yaml:"query_offset,omitempty" json:"query_offset,omitempty"`
	Limit           int          `yaml:"limit,omitempty" json:"limit,omitempty"`
	Labels          verbatimMap  `yaml:"labels,omitempty" json:"labels,omitempty"`
	Rules           []storedRule `yaml:"rules" json:"rules"`
	// Clients may send these with their default values. Other values are rejected.
	SourceTenants []string `yaml:"source_tenants,omitempty" json:"-"`
	Align         bool     `yaml:"align_evaluation_time_on_interval,omitempty" json:"-"`
}

type storedRule struct {
	Record        verbatim    `yaml:"record,omitempty" json:"record,omitempty"`
	Alert         verbatim    `yaml:"alert,omitempty" json:"alert,omitempty"`
	Expr          verbatim    `yaml:"expr" json:"expr"`
	For           string      `yaml:"for,omitempty" json:"for,omitempty"`
	KeepFiringFor string      `yaml:"keep_firing_for,omitempty" json:"keep_firing_for,omitempty"`
	Labels        verbatimMap `yaml:"labels,omitempty" json:"labels,omitempty"`
	Annotations   verbatimMap `yaml:"annotations,omitempty" json:"annotations,omitempty"`
	// Paused is an extension. It is stored only if it is true.
	Paused *bool `yaml:"paused,omitempty" json:"paused,omitempty"`
	// Webhook is an extension.
	Webhook *storedWebhook `yaml:"webhook,omitempty" json:"webhook,omitempty"`
}

// identity is equal for the versions of a rule.
func (r *storedRule) identity() string {
	return string(r.Record+r.Alert) + labels.FromMap(r.Labels.plain()).String()
}

// verbatim is a string that is unchanged after encoding it as YAML and decoding it.
type verbatim string

// MarshalYAML avoids block scalars, which the encoder gets wrong if they start with white space, and which
// could not be concatenated if they end with an empty line.
func (v verbatim) MarshalYAML() (any, error) {
	if first, _ := utf8.DecodeRuneInString(string(v)); unicode.IsSpace(first) || v == "<<" || strings.HasSuffix(string(v), "\n\n") {
		return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: string(v)}, nil
	}
	return string(v), nil
}

type verbatimMap map[verbatim]verbatim

func (m verbatimMap) plain() map[string]string {
	out := make(map[string]string, len(m))
	for name, value := range m {
		out[string(name)] = string(value)
	}
	return out
}

func (m verbatimMap) size() (n int) {
	for name, value := range m {
		n += len(name) + len(value)
	}
	return n
}

func groupID(namespace, name string) string {
	return url.PathEscape(namespace) + "/" + url.PathEscape(name)
}

// splitGroupID is the inverse of groupID.
func splitGroupID(id string) (namespace, name string, err error) {
	namespace, name, _ = strings.Cut(id, "/")
	namespace, err = url.PathUnescape(namespace)
	name, nameErr := url.PathUnescape(name)
	return namespace, name, cmp.Or(err, nameErr)
}

// checkName rejects a name that could not be addressed in a URL path.
func checkName(what, name string) error {
	if name == "" || slices.Contains(strings.Split(name, "/"), "..") || strings.Trim(name, "./") == "" || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return fmt.Errorf(`the %s %.100q is empty, has only dots and slashes, or contains ".." or a control character`, what, name)
	}
	return nil
}

// decodeGroup decodes the body of a request.
//
// mimirtool sends invalid YAML for an expression that starts with an empty or indented line. It also reports a rule with
// empty labels or annotations as changed in every run, because responses omit empty mappings, as those of Mimir do.
func decodeGroup(body []byte) (*storedGroup, error) {
	if len(body) > maxDocumentSize {
		return nil, errTooLarge()
	} else if err := rulefile.CheckShape(body); err != nil {
		return nil, err
	}
	g, d := &storedGroup{}, yaml.NewDecoder(bytes.NewReader(body))
	d.KnownFields(true)
	if err := cmp.Or(textfile.OneDocument(body), d.Decode(g)); err != nil {
		return nil, fmt.Errorf("the body must be one rule group in YAML, with a name and rules: %.1000s", err)
	}
	size, shared := 0, g.Labels.size() // Aliases and the group's labels multiply the size of the body.
	for _, r := range g.Rules {
		size += len(r.Record) + len(r.Alert) + len(r.Expr) + len(r.For) + len(r.KeepFiringFor) + r.Labels.size() + r.Annotations.size() + shared
	}
	switch {
	case size > maxDocumentSize:
		return nil, errTooLarge()
	case len(g.Rules) == 0:
		return nil, errors.New("the group has no rules")
	case len(g.SourceTenants) > 0 || g.Align:
		return nil, errors.New("source_tenants and align_evaluation_time_on_interval are not supported")
	}
	return g, checkName("group name", g.Name)
}

// decodeStored decodes a document of the kind groupKind. If it is corrupt, the group has only its name.
func decodeStored(d *Document) *storedGroup {
	_, name, _ := splitGroupID(d.ID) // d.Err has the errors
	g := &storedGroup{Name: name, Rules: []storedRule{}}
	_ = json.Unmarshal(d.Text, g)
	return g
}

// keepPaused pauses the rules that do not specify paused and were paused in the previous version. Otherwise,
// clients that do not know the extension would resume them with each change to the group.
func (g *storedGroup) keepPaused(previous *storedGroup) {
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

// groupsOf implements Kind.Groups. It validates paused rules, but omits them.
func groupsOf(id string, text []byte, p parser.Parser) (namespace string, _ []rulefmt.RuleGroup, err error) {
	var g storedGroup
	namespace, _, err = splitGroupID(id)
	err = cmp.Or(err, json.Unmarshal(text, &g))
	duration := func(key, value string) commonmodel.Duration {
		d, parseErr := commonmodel.ParseDuration(cmp.Or(value, "0"))
		if err == nil && parseErr != nil {
			err = fmt.Errorf("%s is %.60q, which is not a duration such as 30s, 5m or 1h", key, value)
		}
		return d
	}
	out := rulefmt.RuleGroup{Name: g.Name, Interval: duration("interval", g.Interval), Limit: g.Limit, Labels: g.Labels.plain()}
	if g.QueryOffset+g.EvaluationDelay != "" {
		out.QueryOffset = new(max(duration("query_offset", g.QueryOffset), duration("evaluation_delay", g.EvaluationDelay)))
	}
	var active []rulefmt.Rule
	for _, r := range g.Rules {
		rule := rulefmt.Rule{Record: string(r.Record), Alert: string(r.Alert), Expr: string(r.Expr), For: duration("for", r.For),
			KeepFiringFor: duration("keep_firing_for", r.KeepFiringFor), Labels: r.Labels.plain(), Annotations: r.Annotations.plain()}
		if out.Rules = append(out.Rules, rule); r.Paused == nil {
			active = append(active, rule)
		}
	}
	if err == nil && len(active) < len(out.Rules) {
		err = rulefile.ValidateUntrusted(&out, p)
	}
	if out.Rules = active; err != nil || len(active) == 0 {
		return namespace, nil, err
	}
	return namespace, []rulefmt.RuleGroup{out}, nil
}
