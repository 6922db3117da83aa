package rules

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"path"
	"regexp"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"
)

// manifestKind is that of the objects in which Kubernetes keeps rules, for the operator of
// Prometheus: a rule file lies under spec.
const manifestKind = "PrometheusRule"

// thanosOnly is a key of groups in manifests that says how another program evaluates them.
var thanosOnly = regexp.MustCompile(`(?m)^([ \t]*(?:- +)?)partial_response_strategy:.*$`)

// field returns the value of a key in a mapping, or an empty node. next is the line of the following key, or
// end if there is none.
func field(mapping *yaml.Node, key string, end int) (value *yaml.Node, next int) {
	pairs := mapping.Content
	for i := 0; mapping.Kind == yaml.MappingNode && i+1 < len(pairs); i += 2 {
		if pairs[i].Value != key {
			continue
		}
		if i+2 < len(pairs) {
			end = pairs[i+2].Line
		}
		return pairs[i+1], end
	}
	return &yaml.Node{}, end
}

// unwrap returns the rule file in a PrometheusRule object of data that ends before the line end. Its lines
// keep their numbers. ok is false if the object is of another kind or has no spec.
func unwrap(data []byte, object *yaml.Node, end int) (_ []byte, ok bool) {
	kind, _ := field(object, "kind", end)
	spec, end := field(object, "spec", end)
	if kind.Value != manifestKind || spec.Kind != yaml.MappingNode {
		return nil, false
	}
	if spec.Style&yaml.FlowStyle != 0 {
		return flow(spec), true
	}
	return thanosOnly.ReplaceAll(shifted(data, spec, end), []byte("$1")), true
}

// parseList reads the items of a List, as kubectl prints it. Different objects can use the same group name,
// so GroupSpec.File is FILE#NAMESPACE/NAME.
func parseList(file string, data []byte, list *yaml.Node, p parser.Parser, d Defaults) (groups []GroupSpec, _ error) {
	items, listEnd := field(list, "items", math.MaxInt)
	if items.Kind != yaml.SequenceNode {
		return nil, fmt.Errorf("%w: %s:%d: items must be a list of %s objects", ErrBadRules, file, list.Line, manifestKind)
	}
	var errs []error
	seen := map[string]bool{}
	for i, item := range items.Content {
		end := listEnd
		if i+1 < len(items.Content) {
			end = items.Content[i+1].Line
		}
		var object struct {
			Metadata struct{ Namespace, Name string }
		}
		text, ok := unwrap(data, item, end)
		if !ok || item.Decode(&object) != nil {
			errs = append(errs, fmt.Errorf("%w: %s:%d: the item is not a %s with a spec", ErrBadRules, file, item.Line, manifestKind))
			continue
		}
		name := path.Join(object.Metadata.Namespace, object.Metadata.Name)
		if seen[name] {
			errs = append(errs, fmt.Errorf("%w: %s:%d: the list contains %q more than once", ErrBadRules, file, item.Line, name))
		}
		seen[name] = true
		more, err := parseGroups(file, text, p, d)
		for k := range more {
			more[k].File += "#" + name
		}
		groups, errs = append(groups, more...), append(errs, err)
	}
	return groups, errors.Join(errs...)
}

// shifted returns the lines of a block to the left edge, and nothing in the place of others.
func shifted(data []byte, block *yaml.Node, end int) []byte {
	indent := strings.Repeat(" ", block.Column-1)
	var out bytes.Buffer
	n := 0
	for line := range bytes.Lines(data) {
		n++
		if rest, inside := bytes.CutPrefix(line, []byte(indent)); n >= block.Line && n < end && inside {
			out.Write(rest)
			continue
		}
		out.WriteByte('\n')
	}
	return out.Bytes()
}

// flow returns a block that is written in braces, all on the line where it begins.
func flow(spec *yaml.Node) []byte {
	out, err := yaml.Marshal(spec)
	if err != nil {
		return nil
	}
	return append(bytes.Repeat([]byte("\n"), spec.Line-1), out...)
}
