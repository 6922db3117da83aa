package rulefile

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

// These match the messages of rulefmt and of the YAML decoder.
var (
	knownPosition   = regexp.MustCompile(`^(\d+):(\d+): `)
	unknownPosition = regexp.MustCompile(`^(0:0: )+`)
	yamlAnchor      = regexp.MustCompile(`unknown anchor '(.*)'`)
	yamlLine        = regexp.MustCompile(`line (\d+)`)
)

// location is the position of an error in a file. A field is zero if it is unknown.
type location struct {
	line int
	rule string // such as `group "g", rule 2, "Down"`
}

// withLocation adds the file, the line and the rule to an error of rulefmt.
func withLocation(file string, data []byte, groups []groupNode, err error) error {
	message := unknownPosition.ReplaceAllString(err.Error(), "")
	if knownPosition.MatchString(message) {
		return fmt.Errorf("%w: %s:%s", ErrInvalid, file, message) // The message starts with line:column.
	}

	at := locate(data, groups, err)
	if at.line > 0 {
		file += ":" + strconv.Itoa(at.line)
	}
	if at.rule != "" && !strings.Contains(message, at.rule) {
		message = at.rule + ": " + message
	}
	return fmt.Errorf("%w: %s: %s", ErrInvalid, file, message)
}

// locate finds an error that has no position. rulefmt omits the line for an invalid label or template, and also the rule for a
// value of the wrong type. It reports the position 0:0 for a missing key and for the name of a group.
func locate(data []byte, groups []groupNode, err error) location {
	if ruleErr, ok := errors.AsType[*rulefmt.Error](err); ok {
		return location{line: ruleLine(groups, ruleErr.Group, ruleErr.Rule)}
	}

	message := err.Error()
	if unknownPosition.MatchString(message) {
		return location{line: invalidGroupNameLine(groups)}
	}
	if name, ok := strings.CutPrefix(message, "invalid label name: "); ok {
		return locateGroupLabel(groups, name)
	}
	if match := yamlLine.FindStringSubmatch(message); match != nil {
		line, _ := strconv.Atoi(match[1]) // The match consists of digits.
		return location{line: line, rule: ruleAtLine(groups, line)}
	}
	if match := yamlAnchor.FindStringSubmatch(message); match != nil {
		before, _, _ := bytes.Cut(data, []byte("*"+match[1]))
		return location{line: 1 + bytes.Count(before, []byte("\n"))}
	}
	return locateInvalidValue(groups)
}

// groupNode has the YAML nodes of a group, which know their lines.
type groupNode struct {
	Name    yaml.Node            `yaml:"name"`
	Labels  map[string]yaml.Node `yaml:"labels"`
	Rules   []yaml.Node          `yaml:"rules"`
	mapping *yaml.Node           // the whole group
}

// groupNodes returns the parts of a file's groups that can be decoded. It ignores errors, because rulefmt has reported them.
func groupNodes(root *yaml.Node) []groupNode {
	var doc struct {
		Groups []yaml.Node `yaml:"groups"`
	}
	_ = root.Decode(&doc)

	groups := make([]groupNode, len(doc.Groups))
	for i := range groups {
		_ = doc.Groups[i].Decode(&groups[i])
		groups[i].mapping = &doc.Groups[i]
	}
	return groups
}

// describeRule identifies the rule with an index as rulefmt does.
func (g *groupNode) describeRule(i int) string {
	var r struct{ Record, Alert string }
	_ = g.Rules[i].Decode(&r) // rulefmt has reported the error.
	return fmt.Sprintf("group %q, rule %d, %q", g.Name.Value, i+1, r.Record+r.Alert)
}

// invalidGroupNameLine returns the line of the first group whose name is empty or repeated, or 0.
func invalidGroupNameLine(groups []groupNode) int {
	seen := map[string]bool{"": true}
	for _, g := range groups {
		if seen[g.Name.Value] {
			return cmp.Or(g.Name.Line, g.mapping.Line)
		}
		seen[g.Name.Value] = true
	}
	return 0
}

// locateGroupLabel finds a label in the first group that has it.
func locateGroupLabel(groups []groupNode, name string) location {
	for _, g := range groups {
		if value, ok := g.Labels[name]; ok {
			return location{line: value.Line, rule: fmt.Sprintf("group %q", g.Name.Value)}
		}
	}
	return location{}
}

// ruleLine returns the line of the nth rule of a group, or 0. The first rule has the number 1.
func ruleLine(groups []groupNode, group string, n int) int {
	for _, g := range groups {
		if g.Name.Value == group && n >= 1 && n <= len(g.Rules) {
			return g.Rules[n-1].Line
		}
	}
	return 0
}

// ruleAtLine describes the last rule that contains a line. It returns "" if there is none.
func ruleAtLine(groups []groupNode, line int) string {
	description := ""
	for _, g := range groups {
		for i := range g.Rules {
			r := &g.Rules[i]
			if r.Line <= line && line <= lastLine(r) {
				description = g.describeRule(i)
			}
		}
	}
	return description
}

func lastLine(n *yaml.Node) int {
	last := n.Line
	for _, child := range n.Content {
		last = max(last, lastLine(child))
	}
	return last
}

// locateInvalidValue finds the first value of a group or a rule that has the wrong type, such as a duration without a unit.
func locateInvalidValue(groups []groupNode) location {
	for _, g := range groups {
		if line := invalidValueLine(g.mapping, &rulefmt.RuleGroup{}, "rules"); line > 0 {
			return location{line: line, rule: fmt.Sprintf("group %q", g.Name.Value)}
		}
		for i := range g.Rules {
			if line := invalidValueLine(&g.Rules[i], &rulefmt.Rule{}, ""); line > 0 {
				return location{line: line, rule: g.describeRule(i)}
			}
		}
	}
	return location{}
}

// invalidValueLine returns the line of the first value of a mapping that cannot be decoded into the struct target, or 0.
func invalidValueLine(mapping *yaml.Node, target any, ignoredKey string) int {
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		pair := yaml.Node{Kind: yaml.MappingNode, Content: mapping.Content[i : i+2]}
		if mapping.Content[i].Value != ignoredKey && pair.Decode(target) != nil {
			return mapping.Content[i+1].Line
		}
	}
	return 0
}
