package config

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTokenFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	load := func(keys string) (*Config, error) {
		return Load([]byte("tokens: [{name: a, role: read"+keys+"}]"), nil)
	}
	_, err := load(", file: " + file)
	require.ErrorIs(t, err, os.ErrNotExist)

	require.NoError(t, os.WriteFile(file, []byte("\n"), 0o600))
	_, err = load(", file: " + file)
	require.ErrorContains(t, err, "is empty")

	require.NoError(t, os.WriteFile(file, []byte("s3cret\n"), 0o600))
	c, err := load(", file: " + file)
	require.NoError(t, err)
	require.Equal(t, fmt.Sprintf("%x", sha256.Sum256([]byte("s3cret"))), c.Tokens[0].Hash)
	require.NotContains(t, c.YAML(), "s3cret")

	_, err = load(", file: " + file + ", sha256: " + strings.Repeat("ab", 32))
	require.ErrorContains(t, err, "not both")
	_, err = load("")
	require.ErrorContains(t, err, "sha256 is missing")
}
