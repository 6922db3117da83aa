package query

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/promql/parser"

	"github.com/strandline-db/strandline/query/internal/syntax"
)

// features are the names by which --enable-feature of Prometheus turns on parts of PromQL.
var features = map[string]func(*Options) *bool{
	"promql-experimental-functions": func(o *Options) *bool { return &o.ExperimentalFunctions },
	"promql-binop-fill-modifiers":   func(o *Options) *bool { return &o.BinopFillModifiers },
	"promql-unquoted-utf8-names":    func(o *Options) *bool { return &o.UnquotedUTF8Names },
	"promql-delayed-name-removal":   func(o *Options) *bool { return &o.DelayedNameRemoval },
	"promql-per-step-stats":         func(o *Options) *bool { return &o.PerStepStats },
}

// always are features that are always enabled, and that configurations may still list.
var always = []string{"promql-duration-expr", "promql-extended-range-selectors", "promql-at-modifier", "promql-negative-offset", "use-start-timestamps"}

// CheckFeature returns an error that lists the valid features if there is no feature with this
// name.
func CheckFeature(name string) error { return (&Options{}).Enable(name) }

// Enable enables features by their Prometheus names.
func (o *Options) Enable(names ...string) error {
	for _, name := range names {
		field := features[name]
		if field == nil && !slices.Contains(always, name) {
			return fmt.Errorf("unknown PromQL feature %q; valid features are %s", name, strings.Join(slices.Sorted(maps.Keys(features)), ", "))
		}
		if field != nil {
			*field(o) = true
		}
	}
	return nil
}

// NewParser returns the parser of an engine with these options.
func NewParser(o *Options) parser.Parser {
	return syntax.Bounded(parser.Options{
		EnableExperimentalFunctions: o.ExperimentalFunctions,
		EnableBinopFillModifiers:    o.BinopFillModifiers,
		EnableUnquotedUTF8Names:     o.UnquotedUTF8Names,
	})
}
