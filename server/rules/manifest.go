package rules

import (
	"bytes"
	"math"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// manifestKind is that of the objects in which Kubernetes keeps rules, for the operator of
// Prometheus: a rule file lies under spec.
const manifestKind = "PrometheusRule"

// thanosOnly is a key of groups in manifests that says how another program evaluates them.
var thanosOnly = regexp.MustCompile(`(?m)^([ \t]*(?:- +)?)partial_response_strategy:.*$`)

// unwrap returns the rule file that is in a manifest, and any other text as it is. Its lines keep
// their numbers.
func unwrap(data []byte) []byte {
	var doc yaml.Node
	if yaml.Unmarshal(data, &doc) != nil || len(doc.Content) == 0 || doc.Content[0].Kind != yaml.MappingNode {
		return data
	}
	is := false
	var spec *yaml.Node
	end := math.MaxInt // line of the key after spec
	pairs := doc.Content[0].Content
	for i := 0; i+1 < len(pairs); i += 2 {
		switch {
		case pairs[i].Value == "kind":
			is = pairs[i+1].Value == manifestKind
		case pairs[i].Value == "spec":
			spec = pairs[i+1]
		}
		if spec != nil && pairs[i].Line > spec.Line && pairs[i].Line < end {
			end = pairs[i].Line
		}
	}
	if !is || spec == nil || spec.Kind != yaml.MappingNode {
		return data
	}
	if spec.Style&yaml.FlowStyle != 0 {
		return flow(spec)
	}
	return thanosOnly.ReplaceAll(shifted(data, spec, end), []byte("$1"))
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
