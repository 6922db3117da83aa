package teamresults

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
)

func TestExpressionsReadOwnResults(t *testing.T) {
	p := query.NewParser(&query.Options{})
	// own returns the replacement of an operand, in which % marks the added matcher.
	own := func(operand string) string {
		with := func(operator string) string {
			return strings.Replace(operand, "%", "strandline_team"+operator+`"t"`, 1)
		}
		return "(label_replace(" + with("=") + `, "strandline_team", "", "", "") or ` + with("!=") + ")"
	}
	for expr, want := range map[string]string{
		`load / m`:                               `load / ` + own(`m{%}`),
		`sum(m{a="ü"} offset 1h) + m @ 5`:        `sum(` + own(`m{%,a="ü"} offset 1h`) + `) + ` + own(`m{%} @ 5`),
		`{"a.b",c="d"} > 1`:                      own(`{%,"a.b",c="d"}`) + ` > 1`,
		`sum(rate((m[5m] offset 1m)))`:           `sum(` + own(`rate((m{%}[5m] offset 1m))`) + `)`,
		`max_over_time(m[1h:1m])`:                `max_over_time(` + own(`m{%}`) + `[1h:1m])`,
		`timestamp(m)`:                           own(`timestamp(m{%})`),
		`quantile_over_time(scalar(m), m[5m])`:   `quantile_over_time(scalar(` + own(`m{%}`) + `), m[5m])`,
		`absent(m) or absent_over_time(m[5m])`:   ``,
		`load + m{strandline_team="other"}`:      ``,
		`{__name__=~"m|n"} + rate(load[5m]) - 1`: ``,
	} {
		template := FindSelectors(expr, p).Rewrite(map[string]bool{"m": true, "a.b": true})
		got := strings.ReplaceAll(string(template), labelPlaceholder, `"t"`)
		require.Equal(t, want, got, "the evaluated form of %s", expr)
		if got != "" {
			_, err := p.ParseExpr(got)
			require.NoError(t, err, got)
		}
	}
}
