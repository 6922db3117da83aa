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
	require.Contains(t, read(t, "manual/upgrading.md"), fmt.Sprintf("\n| %d | ", engine.LevelNewest), "describe the level in the manual")
}

// Like `go install`, `go test` passes no version to the linker.
func TestVersionComesFromOneFile(t *testing.T) {
	want := strings.TrimSpace(read(t, "VERSION"))
	require.Regexp(t, `^\d+\.\d+\.\d+(-[0-9a-z.]+)?$`, want)
	require.NotRegexp(t, `^0\.0\.`, want, "earlier packages and charts have the version 0.0.TIME")
	require.Contains(t, versionText(), "strandline "+want+" ")
	for file, format := range map[string]string{
		"chart/Chart.yaml":              "\nversion: %[1]s\nappVersion: %[1]q\n",
		"kubernetes/kustomization.yaml": "newTag: %s\n",
		"kubernetes/nodes.yaml":         `image: "strandline:%s"`,
	} {
		require.Contains(t, read(t, "package/"+file), fmt.Sprintf(format, want), "run `make manifests`")
	}
}
