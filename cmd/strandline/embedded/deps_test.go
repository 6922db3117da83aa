package embedded

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// maxModules is the documented limit.
const maxModules = 60

// TestDependencies keeps the package small. TestEmbeddersGainNoDependencies in cmd/strandline lists each module.
//
//tier:long
func TestDependencies(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "-f", "{{with .Module}}{{$.ImportPath}} {{.Path}}{{end}}", ".").Output()
	require.NoError(t, err)

	const own = "github.com/strandline-db/strandline/"
	heavy := []string{
		"k8s.io/", "sigs.k8s.io/", "google.golang.org/grpc", "google.golang.org/genproto", "google.golang.org/api", "cloud.google.com/",
		"github.com/aws/", "github.com/Azure/", "github.com/minio/", "github.com/twmb/", "github.com/hashicorp/", "github.com/moby/",
		"github.com/prometheus/prometheus/config", "github.com/prometheus/prometheus/discovery", "go.opentelemetry.io/otel/sdk",
		own + "cluster", own + "server/config", own + "server/dashboards/grafana", own + "cmd/strandline/manual",
	}
	modules := map[string]bool{}
	for line := range strings.Lines(string(out)) {
		pkg, module, _ := strings.Cut(line, " ")
		modules[module] = true
		if slices.ContainsFunc(heavy, func(prefix string) bool { return strings.HasPrefix(pkg, prefix) }) {
			t.Errorf("the package depends on %s; let package app add that feature to its own list", pkg)
		}
	}
	require.LessOrEqual(t, len(modules), maxModules)
}
