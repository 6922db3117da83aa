package storedgroup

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
		g, err := Decode([]byte(body))
		if err != nil {
			return
		}
		text, err := json.Marshal(g)
		require.NoError(t, err)
		if _, _, err := Parse("n/g", text, parser.NewParser(parser.Options{})); err != nil {
			return
		}
		out, err := yaml.Marshal(g)
		require.NoError(t, err)
		var back Group
		require.NoError(t, yaml.Unmarshal(out, &back))
		for i, r := range g.Rules {
			require.Equal(t, r.Expr, back.Rules[i].Expr)
		}
	})
}

func TestUnchangedRules(t *testing.T) {
	group := func(fields string) *Group {
		return Unmarshal("ns/g", []byte(`{"name":"g",`+fields+"}"))
	}
	const a = `{"record":"a","expr":"x + 1"}`
	previous := group(`"rules":[` + a + `,{"alert":"B","expr":"x"}]`)
	for fields, want := range map[string][]string{
		`"rules":[{"record":"a","expr":"x+1","paused":true},{"alert":"B","expr":"x","for":"1m"}]`: {"B", "a"},
		`"rules":[` + a + `,{"alert":"B","expr":"y"}]`:                                            {"a"},
		`"rules":[` + a + `,{"alert":"B","expr":"x","labels":{"l":"v"}}]`:                         {"a"},
		`"rules":[` + a + `,{"record":"B","expr":"x"}]`:                                           {"a"},
		`"rules":[` + a + `,{"record":"a","expr":"y"}]`:                                           {},
		`"labels":{"l":"v"},"rules":[` + a + `]`:                                                  {},
	} {
		require.Equal(t, want, group(fields).UnchangedRules(previous), fields)
	}
}

func TestMetadataIsValidatedAndKept(t *testing.T) {
	g, err := Decode([]byte(`{name: g, rules: [{record: r, expr: up, metadata: {help: Targets., type: gauge}}]}`))
	require.NoError(t, err)
	text, err := json.Marshal(g)
	require.NoError(t, err)
	require.Equal(t, VerbatimMap{"help": "Targets.", "type": "gauge"}, Unmarshal("ns/g", text).Rules[0].Metadata)

	_, err = Decode([]byte(`{name: g, rules: [{record: r, expr: up, metadata: {type: gague}}]}`))
	require.ErrorContains(t, err, `rule 1, "r": invalid metric type "gague"`)
	_, err = Decode([]byte(`{name: g, rules: [{alert: A, expr: up, metadata: {help: x}}]}`))
	require.ErrorContains(t, err, "in alerting rule")
}
