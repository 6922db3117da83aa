package admin

import (
	_ "embed"
	"slices"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
)

//go:embed openapi.yaml
var definitions string

// Routes returns the administration routes. See [server.Feature].
func (s *Service) Routes() []api.Route {
	return slices.Concat(s.statusRoutes(), s.storageRoutes(), s.clusterRoutes())
}

func (s *Service) statusRoutes() []api.Route {
	return api.Declare(api.SectionStatus, definitions, []api.Route{
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/capacity",
			Summary: "Get memory per series, disk space per sample, days until a disk is full, and series limits",
			Role:    auth.Read, Admission: api.QueuedSeparately,
			Response: api.Schema{Name: "Capacity", Value: engine.Capacity{}},
			Data:     s.capacity,
		},
		{
			Methods: []string{"GET"}, Path: "/api/v1/status/jobs",
			Summary: "List the running, waiting and postponed background jobs of all nodes",
			Role:    auth.Read, Admission: api.QueuedSeparately,
			Strict:   true,
			Response: api.Schema{Name: "BackgroundJobs", Value: []BackgroundJob{}},
			Data:     s.serveJobs,
		},
		{
			Methods: []string{"GET"}, Path: FeatureLevelPath,
			Summary: "Get the feature level, and until when it is held after an upgrade",
			Role:    auth.Read, Admission: api.QueuedSeparately,
			Strict:   true,
			Response: api.Schema{Name: "FeatureLevel", Value: FeatureLevel{}},
			Data:     s.featureLevel,
		},
	})
}

func (s *Service) storageRoutes() []api.Route {
	return api.Declare(api.SectionAdministration, definitions, []api.Route{
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/backup",
			Summary: "Create a backup",
			Role:    auth.Admin, Group: "admin",
			Params: "name!", Strict: true,
			Response: api.Schema{Name: "Backup", Value: engine.Backup{}},
			Data:     s.backup,
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/admin/retention/dry_run",
			Summary: "Count what each retention rule would remove",
			Role:    auth.Admin, Group: "admin",
			Params: "retention rules bytes config", Strict: true,
			Response: RetentionPreview{},
			Data:     s.retentionDryRun, ReadsData: true,
		},
		{
			Methods: []string{"POST"}, Path: ConfirmRetentionPath,
			Summary: "Describe the reduction of the retention that waits for a confirmation, or apply it",
			Role:    auth.Admin, Group: "admin",
			Params: "id", Strict: true,
			Response: api.Schema{Name: "RetentionReduction", Value: engine.RetentionReduction{}},
			Data:     s.confirmRetention,
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/object_store/release",
			Summary: "Let garbage collection delete the unused objects that it holds for a possible original of this data directory",
			Role:    auth.Admin, Group: "admin",
			Strict:   true,
			Response: api.Schema{Name: "HeldGarbage", Value: engine.HeldGarbage{}},
			Data:     s.releaseObjects,
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/recover",
			Summary: "List corrupt blocks, or discard one",
			Role:    auth.Admin, Group: "admin",
			Params: "block confirm", Strict: true,
			Response: api.Schema{Name: "CorruptBlocks", Value: []engine.Remains{}},
			Data:     s.recoverBlocks,
		},
		{
			Methods: []string{"POST"}, Path: RaiseLevelPath,
			Summary: "Raise the feature level permanently, which prevents a rollback to versions without that level",
			Role:    auth.Admin, Group: "admin",
			Params: "level", Strict: true,
			Response: api.Schema{Name: "FeatureLevel", Value: FeatureLevel{}},
			Data:     s.raiseLevel,
		},
	})
}

func (s *Service) clusterRoutes() []api.Route {
	return api.Declare(api.SectionCluster, definitions, []api.Route{
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/cluster/status",
			Summary: "Get cluster status: nodes, shards and replica moves",
			Role:    auth.Read, Admission: api.Unqueued,
			Strict:   true,
			Response: api.Schema{Name: "ClusterStatus", Value: cluster.Status{}},
			Data:     s.inCluster(status),
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/admin/cluster/hash",
			Summary: "Get a hash of each local replica, to compare it with other nodes",
			Role:    auth.Admin, Group: "admin",
			Strict:   true,
			Response: api.Schema{Name: "ShardHashes", Value: []cluster.Hash{}},
			Data:     s.inCluster(hashes), ReadsData: true,
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/admin/cluster/plan",
			Summary: "Plan the replica moves that would restore redundancy and balance the cluster, or add, drain or replace a node",
			Role:    auth.Admin, Group: "admin",
			Params: "node drained to", Strict: true,
			Response: api.Schema{Name: "ClusterPlan", Value: placement.Proposal{}},
			Data:     s.inCluster(plan),
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/rebalance",
			Summary: "Start the replica moves of a plan",
			Role:    auth.Admin, Group: "admin",
			Params: "plan", Strict: true,
			Response: api.Schema{Name: "ClusterPlan", Value: placement.Proposal{}},
			Data:     s.inCluster(rebalance),
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/drain",
			Summary: "Move all replicas off a node",
			Role:    auth.Admin, Group: "admin",
			Params: "node! plan", Strict: true,
			Response: api.Schema{Name: "ClusterPlan", Value: placement.Proposal{}},
			Data:     s.inCluster(drain),
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/add",
			Summary: "Allow a drained node to receive replicas again",
			Role:    auth.Admin, Group: "admin",
			Params: "node! plan", Strict: true,
			Response: api.Schema{Name: "ClusterPlan", Value: placement.Proposal{}},
			Data:     s.inCluster(add),
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/replace",
			Summary: "Move all replicas of a dead or running node to another node",
			Role:    auth.Admin, Group: "admin",
			Params: "node! to! plan", Strict: true,
			Response: api.Schema{Name: "ClusterPlan", Value: placement.Proposal{}},
			Data:     s.inCluster(replace),
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/remove",
			Summary: "Remove a node",
			Role:    auth.Admin, Group: "admin",
			Params: "node! force", Strict: true,
			Response: noData{},
			Data:     s.inCluster(remove),
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/move",
			Summary: "Move a replica",
			Role:    auth.Admin, Group: "admin",
			Params: "shard! from to", Strict: true,
			Response: noData{},
			Data:     s.inCluster(move),
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/transfer-leader",
			Summary: "Transfer leadership of a shard to another node",
			Role:    auth.Admin, Group: "admin",
			Params: "shard! node", Strict: true,
			Response: noData{},
			Data:     s.inCluster(transferLeader),
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/pause",
			Summary: "Pause replica moves",
			Role:    auth.Admin, Group: "admin",
			Strict:   true,
			Response: noData{},
			Data:     s.inCluster(setPlan(placement.PlanPaused)),
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/resume",
			Summary: "Resume replica moves",
			Role:    auth.Admin, Group: "admin",
			Strict:   true,
			Response: noData{},
			Data:     s.inCluster(setPlan(placement.PlanRunning)),
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/cancel",
			Summary: "Cancel replica moves",
			Role:    auth.Admin, Group: "admin",
			Strict:   true,
			Response: noData{},
			Data:     s.inCluster(setPlan(placement.PlanCancelling)),
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/admin/cluster/recovery-plan",
			Summary: "Show the lost nodes and the Raft groups without a quorum",
			Role:    auth.Admin, Group: "admin",
			Strict:   true,
			Response: api.Schema{Name: "ClusterRecovery", Value: cluster.QuorumRecovery{}},
			Data:     s.inCluster(planRecovery),
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/recover",
			Summary: "Remove the lost nodes and re-form the Raft groups of a recovery plan",
			Role:    auth.Admin, Group: "admin",
			Params: "plan!", Strict: true,
			Response: api.Schema{Name: "ClusterRecovery", Value: cluster.QuorumRecovery{}},
			Data:     s.inCluster(recoverQuorum),
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/pause-healing",
			Summary: "Stop starting replica moves automatically",
			Role:    auth.Admin, Group: "admin",
			Strict:   true,
			Response: noData{},
			Data:     s.inCluster(pauseHealing(true)),
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/resume-healing",
			Summary: "Start replica moves automatically again",
			Role:    auth.Admin, Group: "admin",
			Strict:   true,
			Response: noData{},
			Data:     s.inCluster(pauseHealing(false)),
		},
		{
			Methods: []string{"GET", "POST"}, Path: "/api/v1/admin/cluster/split-plan",
			Summary: "Get the progress of a shard split and its remaining steps, or the plan for the next one. Also works on a standalone server",
			Role:    auth.Admin, Group: "admin",
			Strict:   true,
			Response: api.Schema{Name: "SplitPlan", Value: SplitPlan{}},
			Data:     s.splitPlan,
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/split",
			Summary: "Start splitting shards. Also works on a standalone server",
			Role:    auth.Admin, Group: "admin",
			Params: "target!", Strict: true,
			Response: noData{},
			Data:     s.startSplit,
		},
		{
			Methods: []string{"POST"}, Path: "/api/v1/admin/cluster/cancel-split",
			Summary: "Stop a split after the current shard. Also works on a standalone server",
			Role:    auth.Admin, Group: "admin",
			Strict:   true,
			Response: noData{},
			Data:     s.cancelSplit,
		},
	})
}
