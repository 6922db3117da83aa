package migrate

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEndBeforeStart(t *testing.T) {
	_, _, _, err := Selection{Start: "2000", End: "1000"}.Parse()
	require.ErrorContains(t, err, "--end is before --start")
}
