package cluster

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The codes and texts of these errors are part of the protocol between nodes, so the golden file has no
// -rewrite flag. Never change one of its lines; append a line for a new error.
func TestRemoteErrorsAreStable(t *testing.T) {
	want, err := os.ReadFile("testdata/remote_errors.txt")
	require.NoError(t, err)
	var got strings.Builder
	for i, e := range answeredErrors {
		fmt.Fprintln(&got, i+1, e)
	}
	require.Equal(t, string(want), got.String())
}
