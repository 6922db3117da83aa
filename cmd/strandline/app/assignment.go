package app

import (
	"context"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/assign"
	"github.com/strandline-db/strandline/cmd/strandline/internal/standby"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/wal/clock"
)

// newAssignment returns this node's part in distributing targets and rule groups, or nil in standalone mode.
func newAssignment(env *environment, node *cluster.Node) *assign.Member {
	if node == nil {
		return nil
	}
	return assign.New(assign.Options{Cluster: assignCluster{node}, Node: node.NodeName(), Heartbeat: env.cfg.ClusterHeartbeat})
}

// assignmentFeature takes part in distributing targets and rule groups.
type assignmentFeature struct{ featureDefaults }

// start begins to serve the requests of other nodes, because all other features have started.
func (assignmentFeature) start(s *services) error {
	if s.store.cluster != nil {
		calls := append(s.assignment.Calls(), s.Calls()...)
		s.store.cluster.Answer(httpjson.NewCallMux(calls).Serve)
	}
	return nil
}

func (assignmentFeature) startTasks(s *services) (stop func()) {
	if s.assignment == nil {
		return func() {}
	}
	stopMember := wiring.Background(func(ctx context.Context) { s.assignment.Run(ctx, startupState{s.collector, s.standby.Service}) })
	stopReports := wiring.Background(func(ctx context.Context) {
		for clock.Sleep(ctx, clock.Real{}, clock.UntilMultiple(time.Now(), ruleMemoryInterval)) {
			s.assignment.Work(assign.RuleGroups).SetMemory(s.Rules.Manager.UnitMemory())
		}
	})
	return func() {
		stopReports()
		stopMember()
	}
}

// startupState also keeps work away from a node that is waiting for the other side of its standby pair.
type startupState struct {
	assign.Discovery
	role *standby.Service
}

// Starting implements assign.Discovery.
func (s startupState) Starting() bool { return s.Discovery.Starting() || s.role.Waiting() }

// ruleMemoryInterval is how often the memory of the rule groups is reported to the cluster.
const ruleMemoryInterval = 5 * time.Second

type assignCluster struct{ *cluster.Node }

// Penalty implements assign.Cluster.
func (c assignCluster) Penalty(node string, kind assign.Kind) int {
	if kind == assign.RuleGroups {
		return c.Node.Penalty(node, cluster.DutyRules)
	}
	return c.Node.Penalty(node, cluster.DutyScrape)
}

// SyncMetadata implements assign.Cluster.
func (c assignCluster) SyncMetadata(ctx context.Context) error {
	_, _, err := c.Sync(ctx, cluster.Wanted{Level: cluster.Linearizable, Metadata: true})
	return err
}

// workSettingsDigest returns a digest of the shared settings that affect the result of every scrape or rule.
// A node that differs from the others in one of them gets only the work that does not fit on them.
func workSettingsDigest(shared map[string]cluster.Setting) (sum uint64) {
	for _, name := range workSettings() {
		sum += xxhash.Sum64String(name + "=" + shared[name].Digest)
	}
	return sum
}

func workSettings() []string {
	return strings.Fields(`write-relabel-configs max-future query-lookback-delta promql-features replica-label rule-interval external-labels
		config.file alertmanagers alertmanager-user alert-resend-delay alert-outage-tolerance alert-grace-period`)
}
