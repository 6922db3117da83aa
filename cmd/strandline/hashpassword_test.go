package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"
)

func hashOf(input string) (string, error) {
	var out strings.Builder
	cmd := newRoot()
	cmd.SetIn(strings.NewReader(input))
	cmd.SetOut(&out)
	cmd.SetArgs([]string{"hash-password"})

	err := cmd.Execute()
	return strings.TrimSuffix(out.String(), "\n"), err
}

func TestHashPassword(t *testing.T) {
	hash, err := hashOf(" pass wörd \r\nignored\n")
	require.NoError(t, err)
	require.NoError(t, bcrypt.CompareHashAndPassword([]byte(hash), []byte(" pass wörd ")))

	for input, reason := range map[string]string{"": "empty", "\n": "empty", strings.Repeat("x", 73): "exceeds 72 bytes"} {
		_, err := hashOf(input)
		require.ErrorContains(t, err, reason)
	}
}
