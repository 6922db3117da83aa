package ast

import (
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"
)

func TestTypeOfEqualsType(t *testing.T) {
	operands := []string{"1", "m", "(1 + 2)", "-(m + 1)", "scalar(m + m)", "(m and on () m)", "time() * 2", "2 ^ m", "rate(m[1m])"}
	for _, left := range operands {
		for _, right := range operands {
			for _, operator := range []string{" + ", " ^ ", " > bool "} {
				expr, err := parser.NewParser(parser.Options{}).ParseExpr(left + operator + right)
				require.NoError(t, err)

				parser.Inspect(expr, func(node parser.Node, _ []parser.Node) error {
					if e, ok := node.(parser.Expr); ok {
						require.Equal(t, e.Type(), TypeOf(e), "%s in %s", e, expr)
					}
					return nil
				})
			}
		}
	}
}
