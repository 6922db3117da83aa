package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/server/config"
)

func newCluster() *cobra.Command {
	cmd := &cobra.Command{Use: "cluster", Short: "Inspect and manage a cluster, and create its certificates"}
	cmd.AddCommand(newClusterStatus(), newClusterHash(), newCerts(), newClusterRecover(), newClusterSplit(), newClusterRollout())
	cmd.AddCommand(newClusterChanges()...)
	return cmd
}

// clusterCommand returns a command that sends one request and prints the response.
func clusterCommand(use, short string, request client.Request, write func(io.Writer, json.RawMessage) error) *cobra.Command {
	var f queryFlags
	cmd := &cobra.Command{
		Use: use, Short: short, Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			a, err := f.Call(cmd.Context(), request)
			if err != nil {
				return err
			}
			if f.format == "json" {
				return writeJSON(cmd.OutOrStdout(), a)
			}
			if f.format != "table" {
				return fmt.Errorf("%w, got %q", errFormat, f.format)
			}
			return write(cmd.OutOrStdout(), a.Data)
		},
	}
	f.clusterFlags(cmd)
	return cmd
}

func (f *queryFlags) clusterFlags(cmd *cobra.Command) {
	fl := cmd.Flags()
	addClientFlags(cmd, fl, "URL of any node", &f.Client)
	formatFlag(fl, &f.format, "table", "output format: table or json")
}

func newClusterStatus() *cobra.Command {
	request := client.Request{Method: http.MethodPost, Path: "/api/v1/cluster/status", Wait: client.Quick, Repeatable: true}
	cmd := clusterCommand("status", "Show nodes, Raft groups, leaders and replication lag, as seen by one node", request, writeStatus)
	cmd.Long = cmd.Short + `.
The number after each replica is its lag in Raft log entries. An asterisk marks a non-voting
replica, and a question mark a replica whose node is unreachable.
MAX LEVEL is the highest feature level that a node supports. Only the level that the cluster uses,
which is shown above the table, limits a rollback.`
	return cmd
}

// ages is how old no data is.
const ages = 100 * 365 * 24 * time.Hour

func writeStatus(w io.Writer, data json.RawMessage) error {
	var s cluster.Status
	if err := json.Unmarshal(data, &s); err != nil {
		return err
	}
	age := fmt.Sprintf("its data may be up to %.3f s old", s.Staleness)
	if s.Staleness > ages.Seconds() {
		age = "it has not reached a leader since it started, so the age of its data is unknown"
	}
	fmt.Fprintf(w, "cluster %s as seen by node %s; %s\n\n", s.Cluster, s.Node, age)
	writeFeatureLevel(w, &s)
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NODE\tADDRESS\tHTTP\tSTATE\tMAX LEVEL\tREACHABLE\tREPLICAS\tGROUPS LED\tBYTES\tWEIGHT\tZONE")
	for _, n := range s.Nodes {
		level := "?"
		if n.Answers {
			level = fmt.Sprint(n.Level)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%v\t%d\t%d\t%d\t%d\t%s\n", n.Name, n.Address, n.HTTP, n.State, level, n.Answers, n.Replicas, n.Leads, n.Bytes, n.Weight, n.Zone)
	}
	fmt.Fprintln(t, "\t\t\t\t\t\t\t\t\nGROUP\tLEADER\tTERM\tCOMMITTED\tFLUSHED\tREPLICAS (LAG)\t\t\t")
	for i := range s.Groups {
		g := &s.Groups[i]
		leader, _, _ := strings.Cut(g.Leader, "@")
		fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%d\t%s\t\t\t\n", g.Group, leader, g.Term, g.Commit, g.Flushed, membersOf(g))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	writeReplicaNotes(w, s.Groups)
	for _, n := range s.Nodes {
		if n.Waits != "" {
			fmt.Fprintf(w, "\nnode %s is starting; %s\n", n.Name, n.Waits)
		}
		if n.TierBytes > 0 {
			fmt.Fprintf(w, "\nnode %s has %d more bytes in the object-store tier, shared with the other replicas\n", n.Name, n.TierBytes)
		}
		if n.TierError != "" {
			fmt.Fprintf(w, "\nthe object-store tier is failing on node %s: %s\n", n.Name, n.TierError)
		}
		if n.State == "draining" && n.Replicas > 0 && !s.Plan.Open() {
			fmt.Fprintf(w, "\nnode %s is marked for draining, but no plan is in progress: run `strandline cluster rebalance` to continue, or `strandline cluster add %[1]s` to keep the node\n", n.Name)
		}
	}
	if s.Isolated {
		fmt.Fprintf(w, "\nwarning: node %s: %s\n", s.Node, config.IsolatedWarning)
	}
	writeHealth(w, s.Nodes)
	writeRedundancy(w, &s)
	writeSettingDifferences(w, s.SettingDifferences)
	writeSplitStatus(w, s.Split)
	writeSplitAdvice(w, &s)
	if s.Plan == nil {
		return nil
	}
	fmt.Fprintf(w, "\nplan %s (%s) created at %s: %s\n", s.Plan.ID, s.Plan.Why, s.Plan.Made.Format(time.RFC3339), s.Plan.State)
	for i := range s.Moves {
		m := &s.Moves[i]
		fmt.Fprintf(w, "  %s: %s", m, m.Phase)
		if m.Hash != "" {
			fmt.Fprintf(w, ", both had hash %s at entry %d", m.Hash, m.Index)
		}
		if m.Error != "" {
			fmt.Fprintf(w, " (%s)", m.Error)
		}
		fmt.Fprintln(w)
	}
	return nil
}

// writeFeatureLevel reports the level that the cluster uses, which decides whether a rollback is possible.
func writeFeatureLevel(w io.Writer, s *cluster.Status) {
	fmt.Fprintf(w, "the cluster uses feature level %d; nodes can be rolled back to any version that supports this level\n%s\n",
		s.Level, describeLevelHold(s.LevelHold))
}

// writeReplicaNotes writes each kind of note once per node, because a full disk affects all replicas of a node.
// The kind is the text before the details, which follow a colon.
func writeReplicaNotes(w io.Writer, groups []cluster.GroupStatus) {
	type key struct{ address, kind string }
	var order []key
	firstNote := map[key]string{}
	affected := map[key][]string{}
	for i := range groups {
		for _, m := range groups[i].Members {
			if m.Note == "" {
				continue
			}
			kind, _, _ := strings.Cut(m.Note, ": ")
			k := key{m.Address, kind}
			if affected[k] == nil {
				order = append(order, k)
				firstNote[k] = m.Note
			}
			affected[k] = append(affected[k], groups[i].Group)
		}
	}
	for _, k := range order {
		fmt.Fprintf(w, "\nthe replica of %s on node %s %s\n", affected[k][0], k.address, firstNote[k])
		if others := affected[k][1:]; len(others) > 0 {
			fmt.Fprintf(w, "the same applies to %s\n", strings.Join(others, ", "))
		}
	}
}

// writeHealth reports the problems in the nodes' health records.
func writeHealth(w io.Writer, nodes []cluster.NodeStatus) {
	for i := range nodes {
		n := &nodes[i]
		if n.Health == nil {
			continue
		}
		for _, p := range n.Health.Problems {
			if p.Cause == "disk" && n.DiskFull { // writeRedundancy reports it
				continue
			}
			fmt.Fprintf(w, "\nwarning: node %s %s (cause %s, since %s)\n", n.Name, p.Detail, p.Cause, p.Since.Format(time.RFC3339))
		}
	}
}

// singleMemberWarning is needed because the server does not count the shards of a single member as under-replicated.
const singleMemberWarning = "the cluster has only one member, so its data is not replicated; " +
	"start two more nodes with cluster-join, and run `strandline cluster rebalance`"

// writeRedundancy reports lost quorums, full disks, missing replicas, the state of healing and violations of
// the zone rules.
func writeRedundancy(w io.Writer, s *cluster.Status) {
	var blocked []string
	for i := range s.Groups {
		if s.Groups[i].LacksQuorum() {
			blocked = append(blocked, s.Groups[i].Group)
		}
	}
	if len(blocked) > 0 && s.DownZone != "" {
		fmt.Fprintf(w, "\nwarning: no quorum for %s, because zone %s is down; writes resume when it returns\n", strings.Join(blocked, ", "), s.DownZone)
	} else if len(blocked) > 0 {
		fmt.Fprintf(w, "\nwarning: no quorum for %s; start the unreachable nodes, or run `strandline cluster recover --server URL` if they are permanently lost\n", strings.Join(blocked, ", "))
	}
	for i := range s.Nodes {
		if s.Nodes[i].DiskFull {
			fmt.Fprintf(w, "\nwarning: node %s has less than min-free-bytes of disk space; free some, or it rejects writes\n", s.Nodes[i].Name)
		}
	}
	if len(s.Nodes) == 1 {
		fmt.Fprintf(w, "\nwarning: %s\n", singleMemberWarning)
	}
	if len(s.UnderReplicated) > 0 {
		fmt.Fprintf(w, "\nunder-replicated shards: %s\n", strings.Trim(fmt.Sprint(s.UnderReplicated), "[]"))
	}
	if s.Healing != "" {
		fmt.Fprintf(w, "\n%s\n", s.Healing)
	}
	if s.HealingPaused && !strings.Contains(s.Healing, "resume-healing") {
		fmt.Fprintln(w, "\nhealing is paused; run `strandline cluster resume-healing` after the maintenance")
	}
	for _, warning := range s.ZoneWarnings {
		fmt.Fprintf(w, "\nwarning: %s\n", warning)
	}
}

func writeSettingDifferences(w io.Writer, differences []cluster.SettingDifference) {
	if len(differences) == 0 {
		return
	}
	fmt.Fprintln(w, "\nwarning: settings differ between nodes; give all nodes the same values, then reload or restart them")
	for _, d := range differences {
		fmt.Fprintf(w, "  %s\n", d)
	}
}

// membersOf lists a group's replicas: a star marks one without a vote, a question mark
// one whose node does not answer.
func membersOf(g *cluster.GroupStatus) string {
	var out []string
	for _, m := range g.Members {
		text := m.Address
		if !m.Voter {
			text += "*"
		}
		if m.Answers {
			text += fmt.Sprintf("(%d)", m.Lag)
		} else {
			text += "(?)"
		}
		out = append(out, text)
	}
	return strings.Join(out, " ")
}

func newClusterHash() *cobra.Command {
	cmd := clusterCommand("hash", "Show a hash of each shard on a node; replicas at the same log index have equal hashes",
		client.Request{Method: http.MethodPost, Path: adminPath + "hash", Wait: client.Unlimited}, writeHashes)
	cmd.Long = cmd.Short + ".\nThis reads every block and can take a long time. Avoid running it on all nodes concurrently."
	return cmd
}

func writeHashes(w io.Writer, data json.RawMessage) error {
	var hs []cluster.Hash
	if err := json.Unmarshal(data, &hs); err != nil {
		return err
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "SHARD\tINDEX\tHASH")
	for _, h := range hs {
		fmt.Fprintf(t, "%d\t%d\t%s\n", h.Shard, h.Index, h.Hash)
	}
	return t.Flush()
}
