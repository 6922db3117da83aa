package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// BackgroundJob describes a job that is running, waiting or postponed.
type BackgroundJob struct {
	Node        string   `json:"node,omitempty"` // empty in standalone mode
	Kind        string   `json:"kind"`
	Shard       *int     `json:"shard,omitempty"`
	State       string   `json:"state"`
	WaitingFor  string   `json:"waitingFor,omitempty"`
	Seconds     float64  `json:"seconds"`            // since it was started or postponed
	Progress    *float64 `json:"progress,omitempty"` // from 0 to 1, if the job reports it
	MemoryBytes int64    `json:"memoryBytes"`
	// Crashes and RetryInSeconds are set only for a postponed job.
	Crashes        int     `json:"crashes,omitempty"`
	RetryInSeconds float64 `json:"retryInSeconds,omitempty"`
}

// callJobs returns the jobs of another node.
var callJobs = httpjson.Call[httpjson.NoQuery, []BackgroundJob]{Path: "/admin/jobs", Timeout: 2 * time.Second, MemoryPerByte: 3}

// Calls returns the handlers for the calls of other nodes.
func (s *Service) Calls() []httpjson.CallHandler {
	return []httpjson.CallHandler{
		callJobs.Handle(func(context.Context, httpjson.NoQuery) ([]BackgroundJob, error) { return s.localJobs(), nil }),
	}
}

// Problems reports the postponed jobs of this node.
func (s *Service) Problems() (list []condition.Problem) {
	for _, j := range s.DB.Jobs().Status() {
		if j.State != budget.JobPostponed {
			continue
		}
		name := j.Kind.String()
		if j.Shard != budget.NoShard {
			name += fmt.Sprintf(" of shard %d", j.Shard)
		}
		text := fmt.Sprintf("The background job %s is postponed until %s, because the server crashed %d times while it was running.",
			name, j.Until.UTC().Format(time.RFC3339), j.Crashes)
		list = append(list, condition.JobPostponed.WithRemedy(text, j.Since))
	}
	return list
}

func (s *Service) serveJobs(ctx context.Context, _ api.Params) (any, error) {
	if s.Cluster == nil {
		return s.localJobs(), nil
	}
	return clusterJobs(ctx, s.Cluster, s.localJobs()), nil
}

// clusterJobs returns the jobs of all nodes, with a warning for each node whose jobs are unknown.
func clusterJobs(ctx context.Context, c httpjson.Cluster, local []BackgroundJob) api.Result {
	byNode, errs := callJobs.OnOthers(ctx, c, httpjson.NoQuery{})
	byNode[c.NodeName()] = local
	all := []BackgroundJob{}
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		for _, j := range byNode[node] {
			j.Node = node
			all = append(all, j)
		}
	}
	var warnings []string
	for _, node := range slices.Sorted(maps.Keys(errs)) {
		warnings = append(warnings, fmt.Sprintf("the jobs of node %s are not listed because it did not respond", node))
	}
	return api.Result{Data: all, Warnings: warnings}
}

func (s *Service) localJobs() []BackgroundJob {
	all := []BackgroundJob{}
	for _, j := range s.DB.Jobs().Status() {
		all = append(all, describeJob(j, time.Now()))
	}
	return all
}

func describeJob(j budget.JobStatus, now time.Time) BackgroundJob {
	out := BackgroundJob{Kind: j.Kind.String(), State: string(j.State), WaitingFor: j.WaitingFor,
		Seconds: now.Sub(j.Since).Seconds(), MemoryBytes: j.Bytes, Crashes: j.Crashes}
	if j.Shard != budget.NoShard {
		out.Shard = &j.Shard
	}
	if j.Total > 0 {
		out.Progress = new(float64(j.Done) / float64(j.Total))
	}
	if j.State == budget.JobPostponed {
		out.RetryInSeconds = j.Until.Sub(now).Seconds()
	}
	return out
}
