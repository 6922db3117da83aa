package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWarningAboutSLOThatCannotPage(t *testing.T) {
	c, err := Load([]byte("slo: [{name: low, target: 80, good: a, total: b}, {name: high, target: 99, good: a, total: b}]"), nil)
	require.NoError(t, err)
	require.Len(t, c.Warnings(), 1)
	require.Contains(t, c.Warnings()[0], `slo "low": with a target of 80% over 30d, even a total outage never pages`)
}
