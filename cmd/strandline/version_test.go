package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
)

func TestVersionPrintsFeatureLevel(t *testing.T) {
	level := fmt.Sprintf("\nmaximum feature level: %d\n", engine.LevelNewest)
	for _, arg := range []string{"version", "--version"} {
		var out strings.Builder
		cmd := newRoot()
		cmd.SetOut(&out)
		cmd.SetArgs([]string{arg})
		require.NoError(t, cmd.Execute())
		require.Contains(t, out.String(), level)
	}
	require.Contains(t, read(t, "manual/compatibility.md"), fmt.Sprintf("\n| %d | ", engine.LevelNewest), "describe the level in the manual")
}

func TestReleaseFrom(t *testing.T) {
	for _, c := range []struct{ linked, module, want string }{
		{"v1.2.0-3-gabcdef0", "v1.2.0", "v1.2.0-3-gabcdef0"},
		{"", "v1.2.0", "v1.2.0"},
		{"", "(devel)", "dev"},
		{"", "", "dev"},
	} {
		if got := releaseFrom(c.linked, c.module); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
