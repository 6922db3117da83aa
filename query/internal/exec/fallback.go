package exec

import "github.com/prometheus/prometheus/promql/parser"

// fallbackError restarts an evaluation because a subexpression requires the Prometheus engine.
type fallbackError struct {
	expr   parser.Expr
	reason string
	// histograms is set if expr returns native histograms. The fallback must then cover an enclosing
	// expression that returns floats.
	histograms bool
}

func (e *fallbackError) Error() string { return reason(e.reason).Error() }

func (*fallbackError) Unwrap() error { return ErrUnsupported }
