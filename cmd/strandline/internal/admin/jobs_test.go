package admin

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// degradedCluster is the cluster of node n1.
type degradedCluster struct{ httpjson.Cluster }

func (degradedCluster) NodeName() string { return "n1" }

func (degradedCluster) Members() map[string]bool {
	return map[string]bool{"n1": false, "n2": false, "down": false}
}

func (degradedCluster) AskNode(ctx context.Context, name, path, query string) (int, []byte, error) {
	if name == "n2" {
		return 200, []byte(`[{"kind":"scrub","state":"running"}]`), nil
	}
	return 0, nil, context.DeadlineExceeded
}

func TestClusterJobs(t *testing.T) {
	now := time.Unix(100, 0)
	local := describeJob(budget.JobStatus{Kind: budget.JobHash, State: budget.JobRunning, Since: now.Add(-time.Minute), Done: 1, Total: 4, Bytes: 7}, now)
	result := clusterJobs(t.Context(), degradedCluster{}, []BackgroundJob{local})
	require.Equal(t, []BackgroundJob{
		{Node: "n1", Kind: "hash", Shard: new(0), State: "running", Seconds: 60, Progress: new(0.25), MemoryBytes: 7},
		{Node: "n2", Kind: "scrub", State: "running"},
	}, result.Data)
	require.Equal(t, []string{"the jobs of node down are not listed because it did not respond"}, result.Warnings)
}
