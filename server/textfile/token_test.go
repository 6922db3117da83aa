package textfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTokenIsTheFirstLine(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	for _, text := range []string{"first", "\nfirst\r\nsecond\n"} {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		token, err := Token(file)
		require.NoError(t, err)
		require.Equal(t, "first", token, "token of %q", text)
	}
}
