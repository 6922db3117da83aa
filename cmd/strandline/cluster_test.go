package main

import (
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
)

// TestStatusAge: the age of data whose age nobody knows is not told as a number.
func TestStatusAge(t *testing.T) {
	for age, want := range map[time.Duration]string{1500 * time.Millisecond: "may be up to 1.500 s old\n", math.MaxInt64: "the age of its data is unknown\n"} {
		b, err := json.Marshal(cluster.Status{Node: "n1", Cluster: "c", Staleness: age.Seconds()})
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if err := writeStatus(&out, b); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(out.String(), want) {
			t.Errorf("%v: %q lacks %q", age, out.String(), want)
		}
	}
}

func TestStatusShowsFeatureLevel(t *testing.T) {
	for level, want := range map[int]string{
		12: "uses feature level 12; nodes can be rolled back to any version that supports this level",
	} {
		b, err := json.Marshal(cluster.Status{Level: level, Nodes: []cluster.NodeStatus{{Name: "n1", Level: 8, Answers: true}}})
		require.NoError(t, err)
		var out strings.Builder
		require.NoError(t, writeStatus(&out, b))
		require.Contains(t, out.String(), want)
		require.Contains(t, out.String(), "MAX LEVEL")
	}
}

func TestStatusShowsIsolated(t *testing.T) {
	for _, isolated := range []bool{false, true} {
		b, err := json.Marshal(cluster.Status{Node: "n1", Isolated: isolated})
		require.NoError(t, err)
		var out strings.Builder
		require.NoError(t, writeStatus(&out, b))
		require.Equal(t, isolated, strings.Contains(out.String(), "warning: node n1: isolated is set"))
	}
}

// TestPlanOfFew: a plan that leaves shards on two nodes, or one, says what that means.
func TestPlanOfFew(t *testing.T) {
	less := []placement.Move{{Shard: 0, From: "n3"}}
	for name, c := range map[string]struct {
		members int
		moves   []placement.Move
		want    string
	}{
		"two":   {2, less, "all shards are unavailable while either"},
		"one":   {1, less, "not replicated"},
		"three": {3, []placement.Move{{Shard: 0, From: "n4", To: "n3"}}, ""},
		"more":  {2, []placement.Move{{Shard: 0, To: "n2"}}, ""},
	} {
		p := placement.Proposal{Moves: c.moves, Nodes: []placement.NodeShare{{Node: "n9", State: "draining"}}}
		for range c.members {
			p.Nodes = append(p.Nodes, placement.NodeShare{Node: "n", State: "member"})
		}
		var out strings.Builder
		if err := writePlan(&out, &p); err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(out.String(), "\nOnly "); got != (c.want != "") || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: %q", name, out.String())
		}
	}
}

// TestForcedRemovalSaysWhatElse: who is about to give up one node of two learns what helps, before
// anything is done.
func TestForcedRemovalSaysWhatElse(t *testing.T) {
	cmd := &cobra.Command{}
	var out strings.Builder
	cmd.SetOut(&out)
	cmd.SetIn(strings.NewReader("n\n"))
	err := removeNode(&changeCommand{force: true}, cmd, []string{"n2"})
	if !errors.Is(err, errNotConfirmed) || !strings.Contains(out.String(), "`strandline cluster recover`") {
		t.Errorf("%v: %s", err, out.String())
	}
}

// TestStatusOfStoppedDrain: where a drain was cancelled, the status says that the node is to be
// drained still.
func TestStatusOfStoppedDrain(t *testing.T) {
	for state, want := range map[placement.PlanState]bool{placement.PlanCancelled: true, placement.PlanRunning: false} {
		s := cluster.Status{Nodes: []cluster.NodeStatus{{Name: "n3", State: "draining", Replicas: 2}}, Plan: &placement.Plan{State: state}}
		b, err := json.Marshal(s)
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if err := writeStatus(&out, b); err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(out.String(), "`strandline cluster add n3` to keep the node"); got != want {
			t.Errorf("%s: %s", state, out.String())
		}
	}
}

func TestStatusWarnings(t *testing.T) {
	members := []cluster.Member{{Address: "n1", Voter: true, Answers: true}, {Address: "n2", Voter: true}, {Address: "n3", Voter: true}, {Address: "n4", Answers: true}}
	s := cluster.Status{
		Nodes:  []cluster.NodeStatus{{Name: "n1", Zone: "a", Answers: true, DiskFull: true}, {Name: "n2", Zone: "b"}, {Name: "n5", Zone: "a"}},
		Groups: []cluster.GroupStatus{{Group: "shard 0", Members: members}, {Group: "shard 1", Members: members[:1]}}, // the second is electing
	}
	b, err := json.Marshal(s)
	require.NoError(t, err)
	var out strings.Builder
	require.NoError(t, writeStatus(&out, b))
	require.Regexp(t, `(?s)n2 +\? +false.*no quorum for shard 0; .*recover --server.*node n1 has less than min-free-bytes`, out.String())

	out.Reset()
	s.DownZone = "b"
	writeRedundancy(&out, &s)
	require.Contains(t, out.String(), "no quorum for shard 0, because zone b is down")
	require.NotContains(t, out.String(), "recover")

	out.Reset()
	warnOfSharedZone(&out, &s, "0", "n1", "n5")
	require.Empty(t, out.String())
	warnOfSharedZone(&out, &s, "0", "n2", "n5")
	require.Contains(t, out.String(), "shard 0 will have more than one replica in zone a")
}

func TestOfflineRecoveryMentionsServer(t *testing.T) {
	cmd := newClusterRecover()
	cmd.SilenceUsage, cmd.SilenceErrors = true, true
	cmd.SetArgs([]string{"--data", t.TempDir()})
	require.ErrorContains(t, cmd.ExecuteContext(t.Context()), "--server")
	var out strings.Builder
	writeSurvivor(&out, &cluster.Survivor{})
	require.Contains(t, out.String(), "--server")
}

func TestPlanWarnings(t *testing.T) {
	p := placement.Proposal{UnderReplicated: []int{1}, Warnings: []string{"shard 1 is at risk"}}
	var out strings.Builder
	require.NoError(t, writePlan(&out, &p))
	require.Contains(t, out.String(), "no moves are possible\n\nwarning: shard 1 is at risk\n")

	out.Reset()
	p.Moves = []placement.Move{{From: "n3", To: "n4", Restores: true}}
	require.NoError(t, writePlan(&out, &p))
	require.Contains(t, out.String(), "from n3 to n4 (restores redundancy)\n\nwarning: shard 1 is at risk\n")
}

func TestSingleMemberIsReported(t *testing.T) {
	const warning = "warning: the cluster has only one member, so its data is not replicated"
	for members, warns := range map[int]bool{1: true, 3: false} {
		var status, plan strings.Builder
		writeRedundancy(&status, &cluster.Status{Nodes: make([]cluster.NodeStatus, members)})
		require.Equal(t, warns, strings.Contains(status.String(), warning), "warning in the status of %d members", members)

		nodes := slices.Repeat([]placement.NodeShare{{State: placement.StateMember}}, members)
		require.NoError(t, writePlan(&plan, &placement.Proposal{Nodes: nodes}))
		require.Equal(t, warns, strings.Contains(plan.String(), warning), "warning in the plan for %d members", members)
		require.Equal(t, !warns, strings.Contains(plan.String(), "no moves are needed"), "outcome of the plan for %d members", members)
	}
}

func TestStatusGroupsReplicaNotes(t *testing.T) {
	groups := []cluster.GroupStatus{
		{Group: "shard 0", Members: []cluster.Member{{Address: "n1", Note: "is outdated: 1 byte is needed"}, {Address: "n2"}}},
		{Group: "shard 1", Members: []cluster.Member{{Address: "n1", Note: "is outdated: 2 bytes are needed"}, {Address: "n2", Note: "is outdated: no space"}}},
		{Group: "shard 2", Members: []cluster.Member{{Address: "n1", Note: "is lost"}}},
	}
	var out strings.Builder
	writeReplicaNotes(&out, groups)
	require.Equal(t, `
the replica of shard 0 on node n1 is outdated: 1 byte is needed
the same applies to shard 1

the replica of shard 1 on node n2 is outdated: no space

the replica of shard 2 on node n1 is lost
`, out.String())
}

func TestStatusReportsDueSplit(t *testing.T) {
	for recommended, due := range map[int]bool{32: true, 0: false} {
		b, err := json.Marshal(cluster.Status{Split: &engine.SplitStatus{Shards: 8, Target: 8}, RecommendedShards: recommended})
		require.NoError(t, err)
		var out strings.Builder
		require.NoError(t, writeStatus(&out, b))
		require.Equal(t, due, strings.Contains(out.String(), "a split is due: 8 shards are too few to balance the nodes, for which 32 are recommended"))
	}
}

func TestRecoveryWarnsOfRunningNodes(t *testing.T) {
	var live, offline strings.Builder
	require.NoError(t, writeRecovery(&live, &cluster.QuorumRecovery{Lost: []string{"n2", "n3"}}, time.Time{}))
	require.Contains(t, live.String(), "can acknowledge writes that will be lost")
	writeSurvivor(&offline, &cluster.Survivor{})
	require.Contains(t, offline.String(), "can acknowledge writes that will be lost")
}
