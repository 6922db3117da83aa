package backfill

import (
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query"
)

func TestPartitionOfASelector(t *testing.T) {
	for text, want := range map[string]string{
		`2 * rate(x[5m])`:                                      "a b le",
		`sum by (a, b) (x) / on (a) y`:                         "a",
		`y unless ignoring (b) x`:                              "a le",
		`y * ignoring (a) group_left (b) x`:                    "le",
		`topk by (a) (1, x)`:                                   "a",
		`histogram_quantile(0.9, sum without (a) (x))`:         "b",
		`sum by (a, b) (label_replace(x, "a", "$1", "b", ""))`: "b",
		`y > scalar(x)`:                                        "",
		`absent(x)`:                                            "",
		`x or on () vector(0)`:                                 "",
	} {
		expr, err := query.NewParser(&query.Options{}).ParseExpr(text)
		require.NoError(t, err)

		var p partition
		parser.Inspect(expr, func(node parser.Node, path []parser.Node) error {
			if selector, ok := node.(*parser.VectorSelector); ok && selector.Name == "x" {
				p = partitionOf(path)
			}
			return nil
		})
		got := slices.DeleteFunc([]string{"__name__", "a", "b", "le"}, func(name string) bool { return !p.has(name) })
		require.Equal(t, want, strings.Join(got, " "), text)
	}
}
