package otlp

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInvalidUTF8IsReplaced(t *testing.T) {
	// Each ~ becomes an invalid byte. A long value is decoded differently from a short one.
	document := `{"resourceMetrics":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"caf~"}},
		{"key":"owner","value":{"stringValue":"~~` + strings.Repeat("x", 200) + `"}}]},
		"scopeMetrics":[{"metrics":[{"name":"g","description":"~","gauge":{"dataPoints":[{"timeUnixNano":"1700000000000000000","asInt":"1",
		"attributes":[{"key":"k~y","value":{"stringValue":"é~"}},{"key":"list","value":{"arrayValue":{"values":[{"stringValue":"~"}]}}}],
		"exemplars":[{"asInt":"1","filteredAttributes":[{"key":"u~er","value":{"stringValue":"~"}}]}]}]}}]}]}]}`
	c := newComparison(t)
	want, _ := c.send(t, typeJSON, []byte(strings.ReplaceAll(document, "~", "\uFFFD")))
	require.Contains(t, strings.Join(want, "\n"), "caf\uFFFD")

	for kind, valid := range map[string][]byte{typeJSON: []byte(document), typeProtobuf: toProto(t, document)} {
		require.Equal(t, strings.Count(document, "~"), bytes.Count(valid, []byte("~")), "only strings have this byte")
		got, complete := c.send(t, kind, bytes.ReplaceAll(valid, []byte("~"), []byte{0xe9}))
		require.True(t, complete, kind)
		require.Equal(t, want, got, kind)
	}
}
