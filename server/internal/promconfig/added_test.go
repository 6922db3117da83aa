package promconfig

import (
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/config"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v2"
)

func decodeJobs(t *testing.T, text string) (jobs []*config.ScrapeConfig) {
	require.NoError(t, yaml.UnmarshalStrict([]byte(text), &jobs))
	return jobs
}

func TestAddedJobs(t *testing.T) {
	files, err := load(t, Sources{}, "{global: {scrape_interval: 20s}, scrape_configs: [{job_name: file}]}")
	require.NoError(t, err)
	added, err := files.LoadAdded(decodeJobs(t, "[{job_name: added}]"))
	require.NoError(t, err)
	c := files.With(added)
	require.Equal(t, []string{"added", "file"}, c.JobNames())
	require.Equal(t, []string{"file"}, files.JobNames())
	require.NotContains(t, c.FileJobs, "added", "nodes receive objects at different times")
	require.EqualValues(t, 20*time.Second, c.Jobs["added"].ScrapeInterval)
	require.EqualValues(t, 1<<20, c.Jobs["added"].BodySizeLimit)
	require.EqualValues(t, addedDroppedTargets, c.Jobs["added"].KeepDroppedTargets)

	for text, want := range map[string]string{
		"[{job_name: file}]":                      "used more than once",
		"[{job_name: a, scrape_timeout: 1m}]":     "timeout greater than scrape interval",
		"[{job_name: a, tls_config: {ca: none}}]": "CA cert",
	} {
		_, err := files.LoadAdded(decodeJobs(t, text))
		require.ErrorContains(t, err, want)
	}
}

func TestAddedJobsWithoutFile(t *testing.T) {
	c, err := Load(Sources{MaxBodyBytes: 1 << 20})
	require.NoError(t, err)
	added, err := c.LoadAdded(decodeJobs(t, "[{job_name: a}]"))
	require.NoError(t, err)
	require.EqualValues(t, 30*time.Second, added.Jobs["a"].ScrapeInterval)
}

func TestKubernetesDiscoveryOutsideOfPod(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	c, err := load(t, Sources{}, "scrape_configs: [{job_name: a, kubernetes_sd_configs: [{role: pod}]}]")
	require.NoError(t, err)
	require.Len(t, c.Warnings, 1)
	require.Contains(t, c.Warnings[0], "outside of a pod")
}

func TestDefaultProtocols(t *testing.T) {
	const jobs = "[{job_name: %[1]sdefault}, {job_name: %[1]sexplicit, scrape_protocols: [OpenMetricsText1.0.0]}]"
	for global, isDefault := range map[string]bool{"{}": true, "{scrape_protocols: [PrometheusText0.0.4]}": false} {
		files, err := load(t, Sources{}, fmt.Sprintf("{global: %s, scrape_configs: %s}", global, fmt.Sprintf(jobs, "")))
		require.NoError(t, err)
		added, err := files.LoadAdded(decodeJobs(t, fmt.Sprintf(jobs, "added-")))
		require.NoError(t, err)

		c := files.With(added)
		require.Equal(t, map[string]bool{"default": isDefault, "explicit": false, "added-default": isDefault, "added-explicit": false}, c.DefaultProtocols)
		require.NotContains(t, c.Jobs["default"].ScrapeProtocols, config.PrometheusProto, "the job must equal that of a node of 0.8.0")
	}
}
