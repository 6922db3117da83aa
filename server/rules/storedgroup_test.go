package rules

import (
	"encoding/json"
	"testing"

	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// FuzzStoredGroup checks that the expressions of a valid group are returned unchanged.
func FuzzStoredGroup(f *testing.F) {
	f.Add(`{name: g, rules: [{alert: A, expr: "\n  up\n> 1\n", for: 5m, annotations: {a: " x\ny"}}]}`)
	f.Fuzz(func(t *testing.T, body string) {
		g, err := decodeGroup([]byte(body))
		if err != nil {
			return
		}
		text, err := json.Marshal(g)
		require.NoError(t, err)
		if _, _, err := groupsOf("n/g", text, parser.NewParser(parser.Options{})); err != nil {
			return
		}
		out, err := yaml.Marshal(g)
		require.NoError(t, err)
		var back storedGroup
		require.NoError(t, yaml.Unmarshal(out, &back))
		for i, r := range g.Rules {
			require.Equal(t, r.Expr, back.Rules[i].Expr)
		}
	})
}
