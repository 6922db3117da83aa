package alerttemplate

import (
	"cmp"
	"fmt"
	"strings"
	"text/template/parse"

	"github.com/prometheus/prometheus/model/labels"
)

// LabelWarnings returns a warning for each label of an alerting rule whose template can have another result in each
// evaluation. The labels identify an alert, so each change starts a new one. It ignores invalid templates.
func LabelWarnings(alert string, templates labels.Labels) (warnings []string) {
	const format = "the label %.100q of the alert %.100q uses %s; each change of a label starts a new alert, " +
		"so it can stay pending forever or notify repeatedly; use an annotation instead"
	templates.Range(func(l labels.Label) {
		if input := changingInput(l.Value); input != "" {
			warnings = append(warnings, fmt.Sprintf(format, l.Name, alert, input))
		}
	})
	return warnings
}

// changingInput returns a variable, a field or a function in a template that does not depend only on labels, or "".
func changingInput(text string) (input string) {
	if !strings.Contains(text, "{{") || Check(text) != nil {
		return ""
	}

	// The variables of the prologue must be declared, but its use of .Value must not count.
	declarations := strings.Replace(prologue, ".Value", "0", 1)
	tree := parse.New("label")
	tree.Mode = parse.SkipFuncCheck
	trees := map[string]*parse.Tree{}
	if _, err := tree.Parse(declarations+text, "", "", trees); err != nil {
		return ""
	}

	for _, t := range trees {
		input = max(input, findChanging(t.Root)) // independent of the order of the map
	}
	return input
}

// findChanging is changingInput for a node of a syntax tree.
func findChanging(node parse.Node) string {
	switch n := node.(type) {
	case *parse.IdentifierNode:
		if n.Ident == "query" || n.Ident == "now" {
			return n.Ident
		}
	case *parse.FieldNode:
		if n.Ident[0] == "Value" {
			return ".Value"
		}
	case *parse.VariableNode:
		if n.Ident[0] == "$value" {
			return "$value"
		}
		isLabel := n.Ident[0] == "$labels" || n.Ident[0] == "$externalLabels"
		if len(n.Ident) > 1 && n.Ident[1] == "Value" && !isLabel {
			return ".Value"
		}
	case *parse.ChainNode:
		if n.Field[0] == "Value" {
			return cmp.Or(findChanging(n.Node), ".Value")
		}
		return findChanging(n.Node)
	case *parse.ListNode:
		if n != nil {
			return findFirst(n.Nodes...)
		}
	case *parse.PipeNode:
		if n != nil {
			return findFirst(n.Cmds...)
		}
	case *parse.CommandNode:
		return findFirst(n.Args...)
	case *parse.ActionNode:
		return findChanging(n.Pipe)
	case *parse.TemplateNode:
		return findChanging(n.Pipe)
	case *parse.IfNode:
		return findInBranch(&n.BranchNode)
	case *parse.RangeNode:
		return findInBranch(&n.BranchNode)
	case *parse.WithNode:
		return findInBranch(&n.BranchNode)
	}
	return ""
}

func findInBranch(n *parse.BranchNode) string {
	return findFirst[parse.Node](n.Pipe, n.List, n.ElseList)
}

func findFirst[T parse.Node](nodes ...T) string {
	for _, n := range nodes {
		if input := findChanging(n); input != "" {
			return input
		}
	}
	return ""
}
