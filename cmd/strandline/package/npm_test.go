package dist

import (
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNPMPackage(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("packing requires GNU tar and sed")
	}
	var file string
	var archives [2][]byte
	for i, umask := range []string{"022", "077"} {
		dir := t.TempDir()
		command(t, "bash", "-c", `umask "$0" && ./npm.sh "$1" 1.2.3-rc.4`, umask, dir)
		file = filepath.Join(dir, "strandline-client-npm-1.2.3-rc.4.tar.gz")
		var err error
		archives[i], err = os.ReadFile(file)
		require.NoError(t, err)
	}
	require.Equal(t, archives[0], archives[1], "the package is not reproducible")

	var manifest struct {
		Version string
		Main    string
		Exports map[string]string
	}
	require.NoError(t, json.Unmarshal([]byte(command(t, "tar", "-xOf", file, "package/package.json")), &manifest))
	require.Equal(t, "1.2.3-rc.4", manifest.Version)
	require.Equal(t, manifest.Exports["default"], manifest.Main)
	want := []string{"package/", "package/LICENSE", "package/README.md", "package/package.json"}
	for _, exported := range manifest.Exports {
		want = append(want, filepath.Join("package", exported))
	}
	require.ElementsMatch(t, want, strings.Fields(command(t, "tar", "-tf", file)))
}
