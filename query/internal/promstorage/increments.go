package promstorage

import (
	"errors"

	"github.com/prometheus/prometheus/promql"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/prometheus/prometheus/util/annotations"

	"github.com/strandline-db/strandline/query/internal/functions"
	"github.com/strandline-db/strandline/query/internal/increments"
	"github.com/strandline-db/strandline/shard/model"
)

var errForeignStorage = errors.New(functions.ExactIncrease + " can read only Strandline's own storage; use increase instead")

// The Prometheus engine has one function table per process. The iterators return increments, so the function only adds them.
func init() {
	sum := promql.FunctionCalls["sum_over_time"]
	promql.FunctionCalls[functions.ExactIncrease] = func(scalars []promql.Vector, matrix promql.Matrix, args parser.Expressions, enh *promql.EvalNodeHelper) (promql.Vector, annotations.Annotations) {
		if selectedBy(args[0]) == nil { // The result would be the sum of the counter's values.
			panic(errForeignStorage) // That is how a function fails a query of this engine.
		}
		return sum(scalars, matrix, args, enh)
	}
}

// convertToIncrements replaces the samples of an iterator with their increments, if its function requires that.
func (it *iterator) convertToIncrements() error {
	s, use := it.src.selection, it.src.use
	if !functions.Of(use.function).Has(functions.Increments) {
		return nil
	}

	s.incrementsOnce.Do(func() {
		s.increments = increments.NewReader(s.q.source.Reader, s.req, s.req.MinT-1, use.width)
		s.q.pin(&model.Selection{Release: s.increments.Close})
	})
	return s.increments.Convert(it.src.Series, it.cols)
}
