package slo_test

import (
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/slo"
)

func FuzzStoredSLO(f *testing.F) {
	f.Add("a%20b", `{"target":99.9,"window":"7d","good":"a{le=\"1\"}","total":"b","labels":{"team":"c"}}`)
	f.Add("a", `{"target":50,"error_ratio":"1 - (sum(rate(a[$window])) or vector(0)) # comment"}`)
	f.Add("%", `{"target":1e999}`)
	p := parser.NewParser(parser.Options{})
	f.Fuzz(func(t *testing.T, id, text string) {
		if _, groups, err := slo.Kind().Groups(id, []byte(text), p); err == nil {
			for _, g := range groups {
				for _, r := range g.Rules {
					_, err := p.ParseExpr(r.Expr)
					require.NoError(t, err, r.Expr)
				}
			}
		}
	})
}
