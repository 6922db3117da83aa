package rules

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/prometheus/prometheus/model/rulefmt"
	"go.yaml.in/yaml/v3"
)

var (
	// position is how rulefmt begins a message that knows its place; yaml says "line N".
	position   = regexp.MustCompile(`^(\d+):(\d+): `)
	nowhere    = regexp.MustCompile(`^(0:0: )+`)
	yamlAnchor = regexp.MustCompile(`unknown anchor '(.*)'`)
	yamlLine   = regexp.MustCompile(`line (\d+)`)
)

// place is where in a file a fault lies, as far as that is known.
type place struct {
	line int
	rule string // such as `group "g", rule 2, "Down"`
}

// located adds file, line and rule to a fault of rulefmt. rulefmt leaves the line out where a label or
// a template is at fault, and the whole place where a value is of the wrong kind. Of a key that is
// missing, and of a group's name, it says 0:0.
func located(file string, data []byte, groups []groupNode, err error) error {
	text := nowhere.ReplaceAllString(err.Error(), "")
	if position.MatchString(text) {
		return fmt.Errorf("%w: %s:%s", ErrBadRules, file, text) // the message goes on with line:column
	}
	var at place
	if e, ok := errors.AsType[*rulefmt.Error](err); ok {
		at.line = ruleLine(groups, e.Group, e.Rule)
	} else if nowhere.MatchString(err.Error()) {
		at.line = groupLine(groups)
	} else if name, ok := strings.CutPrefix(text, "invalid label name: "); ok {
		at = labelAt(groups, name)
	} else if m := yamlLine.FindStringSubmatch(text); m != nil {
		line, _ := strconv.Atoi(m[1]) // it has digits alone
		at = place{line, ruleAt(groups, line)}
	} else if m := yamlAnchor.FindStringSubmatch(text); m != nil {
		before, _, _ := bytes.Cut(data, []byte("*"+m[1]))
		at.line = 1 + bytes.Count(before, []byte("\n"))
	} else {
		at = valueAt(groups)
	}
	where := file
	if at.line > 0 {
		where += ":" + strconv.Itoa(at.line)
	}
	if at.rule != "" && !strings.Contains(text, at.rule) {
		text = at.rule + ": " + text
	}
	return fmt.Errorf("%w: %s: %s", ErrBadRules, where, text)
}

// groupNode is a group as far as places need it.
type groupNode struct {
	Name   yaml.Node            `yaml:"name"`
	Labels map[string]yaml.Node `yaml:"labels"`
	Rules  []yaml.Node          `yaml:"rules"`
	whole  *yaml.Node
}

// groupNodes returns the groups of a file, each as far as it can be read.
func groupNodes(data []byte) []groupNode {
	var doc struct {
		Groups []yaml.Node `yaml:"groups"`
	}
	_ = yaml.Unmarshal(data, &doc) // the error has already been reported
	groups := make([]groupNode, len(doc.Groups))
	for i := range groups {
		_ = doc.Groups[i].Decode(&groups[i])
		groups[i].whole = &doc.Groups[i]
	}
	return groups
}

// groupLine finds the first group whose name is empty or was there before.
func groupLine(groups []groupNode) int {
	seen := map[string]bool{"": true}
	for _, g := range groups {
		if seen[g.Name.Value] {
			return cmp.Or(g.Name.Line, g.whole.Line)
		}
		seen[g.Name.Value] = true
	}
	return 0
}

// labelAt finds the first group that has a label.
func labelAt(groups []groupNode, name string) place {
	for _, g := range groups {
		if value, ok := g.Labels[name]; ok {
			return place{value.Line, fmt.Sprintf("group %q", g.Name.Value)}
		}
	}
	return place{}
}

// ruleLine finds the nth rule, from 1, of a group.
func ruleLine(groups []groupNode, group string, n int) int {
	for _, g := range groups {
		if g.Name.Value == group && n >= 1 && n <= len(g.Rules) {
			return g.Rules[n-1].Line
		}
	}
	return 0
}

// ruleAt names the rule that has the line; "" if none does.
func ruleAt(groups []groupNode, line int) string {
	name := ""
	for _, g := range groups {
		for i := range g.Rules {
			if r := &g.Rules[i]; r.Line <= line && lastLine(r) >= line {
				name = nameOf(&g, i)
			}
		}
	}
	return name
}

func lastLine(n *yaml.Node) int {
	last := n.Line
	for _, x := range n.Content {
		last = max(last, lastLine(x))
	}
	return last
}

// nameOf names the ith rule of a group as rulefmt does.
func nameOf(g *groupNode, i int) string {
	var r struct{ Record, Alert string }
	_ = g.Rules[i].Decode(&r) // the error has already been reported
	return fmt.Sprintf("group %q, rule %d, %q", g.Name.Value, i+1, r.Record+r.Alert)
}

// valueAt finds the first value of a rule or a group that is of the wrong kind, such as a duration
// without a unit.
func valueAt(groups []groupNode) place {
	for i := range groups {
		if line := badValue(groups[i].whole, &rulefmt.RuleGroup{}, "rules"); line > 0 {
			return place{line, fmt.Sprintf("group %q", groups[i].Name.Value)}
		}
		for k := range groups[i].Rules {
			if line := badValue(&groups[i].Rules[k], &rulefmt.Rule{}, ""); line > 0 {
				return place{line, nameOf(&groups[i], k)}
			}
		}
	}
	return place{}
}

// badValue returns the line of the first value of a mapping, but for one key, that does not fit into
// a struct; 0 if all do.
func badValue(n *yaml.Node, into any, but string) int {
	for i := 0; i+1 < len(n.Content); i += 2 {
		pair := yaml.Node{Kind: yaml.MappingNode, Content: n.Content[i : i+2]}
		if n.Content[i].Value != but && pair.Decode(into) != nil {
			return n.Content[i+1].Line
		}
	}
	return 0
}
