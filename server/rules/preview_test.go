package rules

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/alerttemplate"
	"github.com/strandline-db/strandline/server/rules/internal/rulefile"
)

func FuzzPreviewTemplates(f *testing.F) {
	f.Add(`{"alert":"A","labels":{"severity":"page"},"annotations":{"summary":"{{ $labels.job }} is {{ $value }}"}}`)
	f.Add(`{"labels":{"":"{{"},"annotations":null}`)
	f.Add(`{"labels":{"a":1}}`)
	f.Add(`null`)
	f.Fuzz(func(t *testing.T, input string) {
		decoded, err := decodeTemplates(input)
		if err != nil {
			return
		}
		for _, templates := range []map[string]string{decoded.Labels, decoded.Annotations} {
			require.LessOrEqual(t, len(templates), rulefile.MaxKeys)
			for _, template := range templates {
				require.NoError(t, alerttemplate.Check(template))
			}
		}
	})
}
