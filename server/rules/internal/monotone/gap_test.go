package monotone

import (
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"
)

func TestFiresOnGap(t *testing.T) {
	for want, exprs := range map[bool][]string{
		true: {
			`absent(x)`, `up == 0 or absent_over_time(x[1m])`, `x unless y`, `count(up) < 3`, `3 > count(up)`, `count(up) != 3`,
			`rate(x[5m]) == 0`, `changes(x[5m]) < 1`, `count_over_time(x[5m]) <= 10`, `job:x:rate5m < 1`, `(max(up) or vector(0)) == 0`,
			`time() - timestamp(x) > 60`, `time() - last_success > 60`, `wanted - sum(up) > 0`, `-sum(x) > -1`, `sum(x) < bool 1`,
			`max_over_time(sum(x)[5m:]) < 1`, `histogram_count(rate(x[5m])) < 1`, `count(up == 1) < 2`, `x and sum(y) < 1`,
		},
		false: {
			`up == 0`, `x < 1`, `free / size < 0.1`, `rate(x[5m]) > 1`, `count(up == 0) > 2`, `avg(x) < 1`, `job:x:rate5m > 1`,
			`sum(rate(bad[5m])) / sum(rate(all[5m])) > 0.1`, `1 - sum(rate(good[5m])) / sum(rate(all[5m])) > 0.1`,
			`rate(bad[5m]) > 0.1 * rate(all[5m])`, `histogram_quantile(0.9, rate(x[5m])) < 1`, `x unless on () hour() < 6`, `vector(1)`,
		},
	} {
		for _, text := range exprs {
			expr, err := parser.NewParser(parser.Options{}).ParseExpr(text)
			require.NoError(t, err, text)
			require.Equal(t, want, FiresOnGap(expr), text)
		}
	}
}
