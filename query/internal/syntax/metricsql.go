package syntax

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"
)

// metricsQLFunctions maps common functions of MetricsQL to their replacements in PromQL.
var metricsQLFunctions = map[string]string{
	"alias":               `label_replace(q, "__name__", "name", "", "")`,
	"any":                 "limitk(1, q), which is experimental",
	"bottomk_avg":         "q and bottomk(k, avg_over_time(q[1h:] @ end()))",
	"bottomk_max":         "q and bottomk(k, max_over_time(q[1h:] @ end()))",
	"bottomk_min":         "q and bottomk(k, min_over_time(q[1h:] @ end()))",
	"changes_prometheus":  "changes(m[5m])",
	"count_eq_over_time":  "sum_over_time((m == bool x)[1h:15s])",
	"count_gt_over_time":  "sum_over_time((m > bool x)[1h:15s])",
	"count_le_over_time":  "sum_over_time((m <= bool x)[1h:15s])",
	"count_ne_over_time":  "sum_over_time((m != bool x)[1h:15s])",
	"default_rollup":      "last_over_time(m[5m])",
	"delta_prometheus":    "delta(m[5m])",
	"deriv_fast":          "deriv(m[5m])",
	"distinct":            `count(count_values("value", q))`,
	"histogram_share":     "histogram_fraction(-Inf, limit, q)",
	"holt_winters":        "double_exponential_smoothing(m[1h], sf, tf), which is experimental",
	"increase_prometheus": "increase(m[5m])",
	"increase_pure":       "exact_increase(m[5m])",
	"keep_last_value":     "last_over_time(q[1h:])",
	"label_copy":          `label_replace(q, "to", "$1", "from", "(.+)")`,
	"label_del":           "sum without (label) (q)",
	"label_keep":          "sum by (label) (q)",
	"label_match":         `a matcher, as in m{label=~"regex"}`,
	"label_mismatch":      `a matcher, as in m{label!~"regex"}`,
	"label_move":          `sum without (from) (label_replace(q, "to", "$1", "from", "(.+)"))`,
	"label_set":           `label_replace(q, "label", "value", "", "")`,
	"lag":                 "time() - timestamp(m)",
	"median":              "quantile(0.5, q)",
	"median_over_time":    "quantile_over_time(0.5, m[5m])",
	"now":                 "time()",
	"range_avg":           "avg_over_time(q[1h:] @ end())",
	"range_last":          "last_over_time(q[1h:] @ end())",
	"range_max":           "max_over_time(q[1h:] @ end())",
	"range_median":        "quantile_over_time(0.5, q[1h:] @ end())",
	"range_min":           "min_over_time(q[1h:] @ end())",
	"range_over_time":     "max_over_time(m[5m]) - min_over_time(m[5m])",
	"range_sum":           "sum_over_time(q[1h:] @ end())",
	"rate_prometheus":     "rate(m[5m])",
	"rollup_rate":         "min_over_time, avg_over_time or max_over_time of irate(m[1m])[5m:]",
	"share_eq_over_time":  "avg_over_time((m == bool x)[1h:15s])",
	"share_gt_over_time":  "avg_over_time((m > bool x)[1h:15s])",
	"share_le_over_time":  "avg_over_time((m <= bool x)[1h:15s])",
	"tlast_over_time":     "max_over_time(timestamp(m)[1h:])",
	"union":               "a or b",
	"with":                "a recording rule, or repeat the expression",
}

// metricsQLKeywords maps the operators and modifiers of MetricsQL to their replacements in PromQL.
var metricsQLKeywords = map[string]string{
	"default":           "a or b, or a or on () vector(0) for a constant",
	"if":                "a and b",
	"ifnot":             "a unless b",
	"keep_metric_names": "label_replace to copy __name__ to another label first",
	"limit":             "topk(k, q)",
	"or":                `m{a="1"} or m{b="2"}`, // it is an identifier only within braces
}

var (
	unexpectedIdentifier = regexp.MustCompile(`unexpected identifier "(\w+)"`)
	missingRange         = regexp.MustCompile(`expected type range vector in call to function "(\w+)", got instant vector`)
	stepDuration         = regexp.MustCompile(`(?:[\[:]|offset)\s*[\d.]+i\b`)
	sizeSuffix           = regexp.MustCompile(`[\s*/<>=(+-]\d[\d.]*(?:[KMGT]i?B?)\b`)
)

// metricsQLHint returns how to write in PromQL the MetricsQL that has caused a parse error, or "" if it finds none.
func metricsQLHint(text string, err error) string {
	const form = "%s is MetricsQL; in PromQL, use %s"
	message := err.Error()
	if m := missingRange.FindStringSubmatch(message); m != nil {
		return fmt.Sprintf("unlike MetricsQL, PromQL requires a range after the argument of %s, as in m[5m]", m[1])
	}
	if strings.Contains(message, "ranges only allowed for vector selectors") {
		return "unlike MetricsQL, PromQL requires a colon in a subquery, as in q[5m:]"
	}
	if m := unexpectedIdentifier.FindStringSubmatch(message); m != nil {
		if replacement, ok := metricsQLKeywords[strings.ToLower(m[1])]; ok {
			return fmt.Sprintf(form, fmt.Sprintf("this use of %q", m[1]), replacement)
		}
	}
	if name := metricsQLFunction(text); name != "" {
		return fmt.Sprintf(form, name, metricsQLFunctions[name])
	}
	switch {
	case stepDuration.MatchString(text):
		return fmt.Sprintf(form, "a duration in steps, such as 5i,", "5 * step()")
	case strings.Contains(message, "bad number") && sizeSuffix.MatchString(text):
		return fmt.Sprintf(form, "a number with a suffix, such as 2Mi,", "2 * 1024^2")
	}
	return ""
}

// metricsQLFunction returns the first key of metricsQLFunctions that an expression calls, or "".
func metricsQLFunction(text string) string {
	var previous parser.Item
	for item := range tokens(text) {
		if previous.Typ == parser.IDENTIFIER && (item.Typ == parser.LEFT_PAREN || item.Typ == parser.BY || item.Typ == parser.WITHOUT) {
			if name := strings.ToLower(previous.Val); metricsQLFunctions[name] != "" {
				return name
			}
		}
		previous = item
	}
	return ""
}
