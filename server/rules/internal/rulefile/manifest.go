package rulefile

import (
	"bytes"
	"math"
	"path"
	"regexp"

	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"
)

// manifestKind is the kind of the Prometheus Operator's objects whose spec is a rule file.
const manifestKind = "PrometheusRule"

// thanosOnly matches a key of groups in manifests that only Thanos uses.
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
		return extractFlow(spec), true
	}
	return thanosOnly.ReplaceAll(extractBlock(data, spec, end), []byte("$1")), true
}

// parseList parses the items of a List, as kubectl prints it.
func parseList(file string, data []byte, list *yaml.Node, p parser.Parser) []Part {
	items, listEnd := field(list, "items", math.MaxInt)
	if items.Kind != yaml.SequenceNode {
		return []Part{invalidPart("%s:%d: items must be a list of %s objects", file, list.Line, manifestKind)}
	}

	var parts []Part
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
			parts = append(parts, invalidPart("%s:%d: the item is not a %s with a spec", file, item.Line, manifestKind))
			continue
		}

		name := path.Join(object.Metadata.Namespace, object.Metadata.Name)
		if seen[name] {
			parts = append(parts, invalidPart("%s:%d: the list contains %q more than once", file, item.Line, name))
		}
		seen[name] = true

		parts = append(parts, parseGroups(file, file+"#"+name, parseDocument(text), p))
	}
	return parts
}

// extractBlock returns the lines of a block without its indentation. All other lines of data become empty.
func extractBlock(data []byte, block *yaml.Node, end int) []byte {
	indent := bytes.Repeat([]byte(" "), block.Column-1)

	var out bytes.Buffer
	number := 0
	for line := range bytes.Lines(data) {
		number++
		rest, isIndented := bytes.CutPrefix(line, indent)
		if isIndented && block.Line <= number && number < end {
			out.Write(rest)
		} else {
			out.WriteByte('\n')
		}
	}
	return out.Bytes()
}

// extractFlow returns a mapping in flow style as one line, which has the number of its first line.
func extractFlow(spec *yaml.Node) []byte {
	out, err := yaml.Marshal(spec)
	if err != nil {
		return nil
	}
	return append(bytes.Repeat([]byte("\n"), spec.Line-1), out...)
}
