package query_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
)

func TestParseErrorsTranslateMetricsQL(t *testing.T) {
	p := query.NewParser(&query.Options{})
	for text, want := range map[string]string{
		`sum(rate(m))`:                      "requires a range after the argument of rate",
		`max_over_time(rate(m[1m])[5m])`:    "requires a colon in a subquery",
		`sum(m) default 0`:                  "a or on () vector(0)",
		`a if b`:                            "use a and b",
		`a IFNOT b`:                         "use a unless b",
		`rate(m[5m]) keep_metric_names`:     "copy __name__",
		`sum(m) by (job) limit 3`:           "topk(k, q)",
		`m{a="1" or b="2"}`:                 `m{a="1"} or m{b="2"}`,
		`median(m) by (job)`:                "quantile(0.5, q)",
		`median by (job) (m)`:               "quantile(0.5, q)",
		`sum(label_set(m, "a", "b"))`:       "label_set is MetricsQL; in PromQL, use label_replace(",
		`WITH (f = rate(m[5m])) f / sum(f)`: "a recording rule",
		`rate(m[5i])`:                       "5 * step()",
		`m > 2Gi`:                           "2 * 1024^2",
	} {
		_, err := p.ParseExpr(text)
		require.ErrorContains(t, err, "parse error", text)
		require.ErrorContains(t, err, want, text)
	}
}

func TestOtherParseErrorsDoNotMentionMetricsQL(t *testing.T) {
	p := query.NewParser(&query.Options{})
	for _, text := range []string{`m{`, `nosuch(m)`, `median +`, `m{a="union(b)"} +`, `a b`, `sum(m) by`, `m{size=" 2Gi"} +`} {
		_, err := p.ParseExpr(text)
		require.Error(t, err, text)
		require.NotContains(t, err.Error(), "MetricsQL", text)
	}
}
