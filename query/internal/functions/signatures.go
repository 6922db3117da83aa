package functions

import (
	"maps"

	"github.com/prometheus/prometheus/promql/parser"
)

// ExactIncrease is the name of the only function that Prometheus lacks.
const ExactIncrease = "exact_increase"

// Signatures returns the functions that the parser accepts, by name.
func Signatures() map[string]*parser.Function {
	all := maps.Clone(parser.Functions)
	all[ExactIncrease] = &parser.Function{
		Name:       ExactIncrease,
		ArgTypes:   []parser.ValueType{parser.ValueTypeMatrix},
		ReturnType: parser.ValueTypeVector,
	}
	return all
}
