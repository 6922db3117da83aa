package dist

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

func TestReleaseWorkflowMarksPrereleases(t *testing.T) {
	text, err := os.ReadFile("../../../.github/workflows/release.yml")
	require.NoError(t, err)
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	require.NoError(t, yaml.Unmarshal(text, &workflow))
	steps := workflow.Jobs["draft"].Steps
	require.NotEmpty(t, steps)
	const stubs = `sha256sum() { :; }; gh() { echo "$@"; }; `
	for tag, want := range map[string]string{"v1.2.3": "false", "v1.2.3-rc.1": "true", "v1.2.3-dev.1": "true"} {
		cmd := exec.Command("bash", "-ec", stubs+steps[len(steps)-1].Run)
		cmd.Env = []string{"GITHUB_REF_NAME=" + tag}
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, string(out))
		require.Contains(t, string(out), "--prerelease="+want, tag)
	}
}
