package rulefile

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/prometheus/prometheus/model/rulefmt"
	"github.com/prometheus/prometheus/promql/parser"
	"go.yaml.in/yaml/v3"
)

// vmalertKeys are the keys that only vmalert has, with their remedies. A key without a remedy is ignored, because it
// does not affect the results of a rule.
var vmalertKeys = map[string]string{
	"concurrency":          "",
	"debug":                "",
	"update_entries_limit": "",
	"eval_alignment":       "remove it",
	"eval_delay":           "use query_offset",
	"eval_offset":          "remove it",
	"headers":              "remove it, and select a tenant with a label matcher in each expression",
	"notifier_headers":     "set the headers in the alerting section of the Prometheus configuration file",
	"params":               "remove it, and add any extra_label or extra_filters to each expression as label matchers",
	"tenant":               "remove it, and select the tenant with a label matcher in each expression",
	"type":                 "remove it, because all rules must be PromQL",
}

// unknownKey matches an error of the YAML decoder.
var unknownKey = regexp.MustCompile(`^(line \d+): field (.*) not found in type (\S+)`)

// parseRuleFile is rulefmt.Parse, except that it accepts the metadata of a rule, and ignores or explains the keys of vmalert.
// These keys do not hide the errors of the rules.
func parseRuleFile(doc *document, p parser.Parser) (*rulefmt.RuleGroups, []error) {
	parsed, errs := doc.groups(doc.decodeStrictly, p)
	typeErr, ok := errors.AsType[*yaml.TypeError](errors.Join(errs...))
	if !ok {
		return parsed, errs
	}

	var keyErrs []error
	hasExtraKeys := false
	for _, text := range typeErr.Errors {
		m := unknownKey.FindStringSubmatch(text)
		if m == nil {
			continue // The second pass reports it.
		}

		remedy, known := vmalertKeys[m[2]]
		if m[2] == "metadata" && (m[3] == "rulefmt.Rule" || m[3] == "rulefmt.RuleNode") {
			known = true
		}

		hasExtraKeys = hasExtraKeys || known
		if !known {
			keyErrs = append(keyErrs, errors.New(text))
		} else if remedy != "" {
			keyErrs = append(keyErrs, fmt.Errorf("%s: only vmalert supports the key %s: %s", m[1], m[2], remedy))
		}
	}
	if !hasExtraKeys {
		return parsed, errs
	}

	parsed, errs = doc.groups(doc.root.Decode, p)
	return parsed, slices.Concat(keyErrs, metadataErrors(&doc.root), errs)
}
