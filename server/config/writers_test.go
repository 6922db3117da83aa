package config

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWarnsIfNobodyCanWrite(t *testing.T) {
	token := func(role string) string {
		return "tokens: [{name: a, role: " + role + ", sha256: " + strings.Repeat("ab", 32) + "}]\n"
	}

	for file, warns := range map[string]bool{
		"":                                       false,
		token("read"):                            true,
		token("editor"):                          true,
		token("write"):                           false,
		token("admin"):                           false,
		token("read") + "scrape: localhost:9100": false,
	} {
		c, err := Load([]byte(file), nil)
		require.NoError(t, err, file)
		require.Equal(t, warns, slices.Contains(c.Warnings(), noWriterWarning), file)
	}
}
