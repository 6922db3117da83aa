package alerttemplate

import (
	"fmt"
	"reflect"
	"slices"
	"text/template"
	"text/template/parse"
	"time"

	"github.com/prometheus/prometheus/model/histogram"
)

// The functions that only the added nodes call.
const (
	stepFunc   = "_step"   // with a number of steps and a change of the depth
	resultFunc = "_result" // with the result of a method, which it returns
)

// rangeDepth is the depth that a range adds. It is high because the time to unwind nested ranges after an error is quadratic.
const rangeDepth = 8

// instrument makes each template and each iteration of a range count the nodes in its body as steps.
func (x *Expander) instrument(t *template.Template) error {
	for _, defined := range t.Templates() {
		var in instrumenter
		root := defined.Root
		if in.walk(root, 0); in.err != nil {
			return in.err
		}
		root.Nodes = slices.Concat([]parse.Node{stepNode(in.nodes, in.depth)}, root.Nodes, []parse.Node{stepNode(0, -in.depth)})
	}
	t.Funcs(template.FuncMap{ // after parsing, so that a template cannot call them
		stepFunc: func(steps, depth int) (string, error) {
			if x.run.depth += depth; x.run.depth > maxDepth {
				return "", x.exceeded("levels of nesting", maxDepth)
			}
			return "", x.step(steps)
		},
		resultFunc: func(v reflect.Value) (reflect.Value, error) { return v, x.allocate(sizeOf(v)) },
	})
	return nil
}

type instrumenter struct {
	nodes, depth int // the number of nodes so far, and their maximum depth
	err          error
}

func (in *instrumenter) walk(node parse.Node, depth int) {
	in.nodes, in.depth = in.nodes+1, max(in.depth, depth)
	if depth++; depth > maxDepth { // the template fails before it executes anything
		in.depth = depth
		return
	}
	branch := func(b *parse.BranchNode, depth int) {
		in.walk(b.Pipe, depth)
		if in.walk(b.List, depth); b.ElseList != nil {
			in.walk(b.ElseList, depth)
		}
	}
	switch n := node.(type) {
	case *parse.ListNode:
		for _, child := range n.Nodes {
			in.walk(child, depth)
		}
	case *parse.ActionNode:
		in.walk(n.Pipe, depth)
	case *parse.TemplateNode:
		if n.Pipe != nil {
			in.walk(n.Pipe, depth)
		}
	case *parse.IfNode:
		branch(&n.BranchNode, depth)
	case *parse.WithNode:
		branch(&n.BranchNode, depth)
	case *parse.RangeNode:
		before := in.nodes
		branch(&n.BranchNode, depth+rangeDepth)
		n.List.Nodes = slices.Insert(n.List.Nodes, 0, stepNode(in.nodes-before, 0))
	case *parse.ChainNode:
		in.walk(n.Node, depth)
	case *parse.PipeNode:
		in.pipe(n, depth)
	}
}

// pipe passes the result of each method to resultFunc, because methods cannot be wrapped.
func (in *instrumenter) pipe(p *parse.PipeNode, depth int) {
	var commands []*parse.CommandNode
	for i, c := range p.Cmds {
		commands = append(commands, c)
		for j, arg := range c.Args {
			if in.walk(arg, depth); !in.callsMethod(arg, j == 0 && (i > 0 || len(c.Args) > 1)) {
				continue
			} else if j == 0 {
				commands = append(commands, command(parse.NewIdentifier(resultFunc)))
			} else {
				c.Args[j] = pipeline(command(arg), command(parse.NewIdentifier(resultFunc)))
			}
		}
	}
	p.Cmds = commands
}

// callsMethod reports whether a node may call a method of a time or a histogram. It rejects the methods of histograms
// that have parameters, because some allocate as much memory as an argument specifies.
func (in *instrumenter) callsMethod(node parse.Node, hasArgs bool) (calls bool) {
	var names []string
	switch n := node.(type) {
	case *parse.FieldNode:
		names = n.Ident
	case *parse.VariableNode:
		names = n.Ident[1:]
	case *parse.ChainNode:
		names = n.Field
	}
	in.nodes += len(names)
	for _, name := range names {
		_, ofTime := reflect.TypeFor[*time.Time]().MethodByName(name)
		_, ofHistogram := reflect.TypeFor[*histogram.FloatHistogram]().MethodByName(name)
		if ofHistogram && !ofTime && hasArgs {
			in.err = fmt.Errorf("templates cannot call the histogram method %s", name)
		}
		calls = calls || ofTime || ofHistogram
	}
	return calls
}

func stepNode(steps, depth int) parse.Node {
	number := func(n int) parse.Node {
		return &parse.NumberNode{NodeType: parse.NodeNumber, IsInt: true, Int64: int64(n), Text: fmt.Sprint(n)}
	}
	return &parse.ActionNode{NodeType: parse.NodeAction, Pipe: pipeline(command(parse.NewIdentifier(stepFunc), number(steps), number(depth)))}
}

func pipeline(commands ...*parse.CommandNode) *parse.PipeNode {
	return &parse.PipeNode{NodeType: parse.NodePipe, Cmds: commands}
}

func command(args ...parse.Node) *parse.CommandNode {
	return &parse.CommandNode{NodeType: parse.NodeCommand, Args: args}
}
