package rulefile

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/server/textfile"
)

// Part is the result for a rule file, or for one object in a List. It has either valid groups or an error.
type Part struct {
	File string
	// Name is File, or FILE#NAMESPACE/NAME for an object in a List, because different objects can use the same group name.
	Name   string
	Groups []rulefmt.RuleGroup
	// Err wraps ErrInvalid. If it is set, the other fields are empty.
	Err error
}

// invalidPart returns a Part whose error has the formatted message.
func invalidPart(format string, args ...any) Part {
	return Part{Err: fmt.Errorf("%w: %w", ErrInvalid, fmt.Errorf(format, args...))}
}

// Load parses the files that match the patterns of filepath.Glob, in the order of their names. A pattern without a wildcard
// must name a file.
func Load(patterns []string, p parser.Parser) []Part {
	var parts []Part
	var files []string
	for _, pattern := range patterns {
		matches, err := glob(pattern)
		if err != nil {
			parts = append(parts, invalidPart("%q: %w", pattern, err))
		}
		files = append(files, matches...)
	}
	slices.Sort(files)

	for _, file := range slices.Compact(files) {
		data, err := textfile.Read(file)
		if err != nil {
			parts = append(parts, invalidPart("%w", err))
			continue
		}
		parts = append(parts, Parse(file, data, p)...)
	}
	return parts
}

// glob is filepath.Glob, except that it reports a missing file if the pattern has no wildcard.
func glob(pattern string) ([]string, error) {
	matches, err := filepath.Glob(pattern)
	if err == nil && len(matches) == 0 && !strings.ContainsAny(pattern, "*?[") {
		_, err = os.Stat(pattern)
	}
	return matches, err
}

// Parse parses a rule file, a PrometheusRule manifest, or a List of such manifests.
func Parse(file string, data []byte, p parser.Parser) []Part {
	doc := parseDocument(data)
	if doc.hasMore {
		if err := textfile.OneDocument(data); err != nil {
			return []Part{invalidPart("%s: %w", file, err)}
		}
	}

	kind, _ := field(&doc.root, "kind", 0)
	if kind.Value == "List" || kind.Value == manifestKind+"List" {
		return parseList(file, data, &doc.root, p)
	}
	if text, ok := unwrap(data, &doc.root, math.MaxInt); ok {
		doc = parseDocument(text)
	}
	return []Part{parseGroups(file, file, doc, p)}
}

// ParseUntrusted parses a rule file whose author is not the operator, if it is within the limits. It does not accept manifests.
func ParseUntrusted(file string, data []byte, p parser.Parser) Part {
	if err := checkCost(data); err != nil {
		return invalidPart("%s: %w", file, err)
	}
	return parseGroups(file, file, parseDocument(data), p)
}

// parseGroups parses a plain rule file into the Part with a name.
func parseGroups(file, name string, doc *document, p parser.Parser) Part {
	parsed, errs := parseRuleFile(doc, p)
	if len(errs) == 0 {
		return Part{File: file, Name: name, Groups: parsed.Groups}
	}

	// A file is decoded twice, and both passes report errors.
	errs = slices.CompactFunc(errs, func(a, b error) bool { return a.Error() == b.Error() })

	groups := groupNodes(&doc.root)
	for i, err := range errs {
		errs[i] = withLocation(file, doc.data, groups, err)
	}
	return Part{Err: errors.Join(errs...)}
}

// MergeLabels returns the labels of a rule together with those of its group. The labels of the rule take precedence.
func MergeLabels(group, rule map[string]string) labels.Labels {
	return labels.FromMap(mergeMaps(group, rule))
}

func mergeMaps(group, rule map[string]string) map[string]string {
	all := make(map[string]string, len(group)+len(rule))
	maps.Copy(all, group)
	maps.Copy(all, rule)
	return all
}
