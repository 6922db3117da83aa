package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestListItemsCanContainCommas(t *testing.T) {
	want := map[string]string{"zones": "a,b=c", "cluster": `"eu"`}
	for _, file := range []string{
		`external-labels: {zones: "a,b=c", cluster: '"eu"'}`,
		`external-labels: ["zones=a,b=c", cluster="eu"]`,
		`external-labels: '"zones=a,b=c", cluster="eu",'`,
	} {
		c, err := Load([]byte(file), nil)
		require.NoError(t, err, file)
		require.Equal(t, want, c.ExternalLabels.Map(), file)

		reported, err := Load(nil, map[string]string{"external-labels": c.Values()["external-labels"]})
		require.NoError(t, err, file)
		require.Equal(t, want, reported.ExternalLabels.Map(), file)
	}
}
