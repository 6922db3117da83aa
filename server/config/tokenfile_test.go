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

func TestRereadTokens(t *testing.T) {
	const oldToken, newToken = "old-0123456789abcdef", "new-0123456789abcdef"
	dir := t.TempDir()
	write := func(name, text string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	describe := func(name, role, token string) string {
		return fmt.Sprintf("%s %s %x", name, role, sha256.Sum256([]byte(token)))
	}
	tokensOf := func(c *Config) (list []string) {
		for _, token := range c.Tokens {
			if !token.Revoked {
				list = append(list, fmt.Sprintf("%s %s %s", token.Name, token.Role, token.Hash))
			}
		}
		return list
	}
	write("a", oldToken)
	write("b", "b")
	initial, err := Load(fmt.Appendf(nil, `tokens: [{name: a, role: write, file: %q}, {name: b, role: read, file: %q}, {name: c, role: read, sha256: "%x"}]`,
		filepath.Join(dir, "a"), filepath.Join(dir, "b"), sha256.Sum256([]byte("c"))), nil)
	require.NoError(t, err)
	b, c := describe("b", "read", "b"), describe("c", "read", "c")

	unchanged, err := initial.RereadTokens()
	require.NoError(t, err)
	require.Same(t, initial, unchanged, "result without a change")

	write("a", oldToken+"\r\n\n"+newToken+"\n")
	both, err := initial.RereadTokens()
	require.NoError(t, err)
	require.Equal(t, []string{describe("a", "write", oldToken), describe("a", "write", newToken), b, c}, tokensOf(both), "tokens during a rotation")
	require.Equal(t, []string{describe("a", "write", oldToken), b, c}, tokensOf(initial), "tokens of the original")

	write("a", newToken)
	write("b", "")
	rotated, err := both.RereadTokens()
	require.ErrorContains(t, err, `token "b"`)
	require.Equal(t, []string{describe("a", "write", newToken), c}, tokensOf(rotated), "tokens while another file is empty")

	for _, line := range []string{"AB==", "# the token of the agents"} {
		write("a", newToken+"\n"+line)
		invalid, err := rotated.RereadTokens()
		require.ErrorContains(t, err, "has several lines", "error for the line %q", line)
		require.Equal(t, []string{c}, tokensOf(invalid), "tokens for the line %q", line)
	}

	write("a", newToken)
	unchanged, err = rotated.RereadTokens()
	require.Error(t, err)
	require.Same(t, rotated, unchanged, "result while a file stays empty")

	write("b", "b")
	require.NoError(t, os.Remove(filepath.Join(dir, "a")))
	restored, err := rotated.RereadTokens()
	require.ErrorIs(t, err, os.ErrNotExist)
	require.Equal(t, []string{b, c}, tokensOf(restored), "tokens after one file is restored and another is deleted")
}
