package syntax

import (
	"fmt"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/ast"
	"github.com/strandline-db/strandline/query/internal/functions"
)

var errNotStoredSamples = fmt.Errorf("%[1]s requires a range selector, not a subquery or the modifier anchored or smoothed; "+
	"apply it to the counter first, as in sum(%[1]s(x[1h]))", functions.ExactIncrease)

// checkIncrements rejects the arguments for which increments cannot be computed, because they are not the stored samples.
func checkIncrements(expr parser.Expr) error {
	isInvalid := func(node parser.Node) bool {
		return functions.Is(node, functions.Increments) && !isPlainRange(node.(*parser.Call).Args[0])
	}
	if ast.Contains(expr, isInvalid) {
		return errNotStoredSamples
	}
	return nil
}

func isPlainRange(expr parser.Expr) bool {
	switch e := expr.(type) {
	case *parser.ParenExpr:
		return isPlainRange(e.Expr)
	case *parser.MatrixSelector:
		vs, ok := e.VectorSelector.(*parser.VectorSelector)
		return ok && !vs.Anchored && !vs.Smoothed
	}
	return false
}
