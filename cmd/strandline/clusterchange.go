package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cluster/placement"
)

var errNotConfirmed = errors.New("not confirmed; use --yes to skip the prompt")

const adminPath = "/api/v1/admin/cluster/"

// changeCommand is a command that changes the cluster through any node.
type changeCommand struct {
	queryFlags
	yes, force bool
}

func newClusterChanges() []*cobra.Command {
	return []*cobra.Command{
		changeOf("plan", 0, "Show the shard moves needed to restore redundancy and balance the cluster", func(c *changeCommand, cmd *cobra.Command, _ []string) error {
			_, err := c.plan(cmd, nil)
			return err
		}),
		changeOf("rebalance", 0, "Show the shard moves needed to restore redundancy and balance the cluster, and run them after confirmation", func(c *changeCommand, cmd *cobra.Command, _ []string) error {
			return c.planned(cmd, "rebalance", nil, nil)
		}),
		changeOf("add NODE", 1, "Assign a share of the shards to a node that has joined or is marked for draining", func(c *changeCommand, cmd *cobra.Command, a []string) error {
			return c.planned(cmd, "add", url.Values{"node": a}, url.Values{"node": a})
		}),
		changeOf("drain NODE", 1, "Move all replicas off a node", func(c *changeCommand, cmd *cobra.Command, a []string) error {
			return c.planned(cmd, "drain", url.Values{"node": a, "drained": {"true"}}, url.Values{"node": a})
		}),
		changeOf("replace OLD NEW", 2, "Move all replicas of a dead or running node to a node that has joined", replaceNode),
		changeOf("remove NODE", 1, "Permanently remove a drained node, or a lost node with --force", removeNode),
		changeOf("move SHARD FROM TO", 3, "Move a shard replica from one node to another", moveShard),
		changeOf("transfer-leader SHARD NODE", 2, `Transfer leadership of a shard to a node; "-" restores automatic selection`, func(c *changeCommand, cmd *cobra.Command, a []string) error {
			return c.post(cmd, "transfer-leader", url.Values{"shard": a[:1], "node": {strings.TrimPrefix(a[1], "-")}})
		}),
		changeOf("pause", 0, "Pause the running plan after its current step", simpleChange("pause")),
		changeOf("resume", 0, "Resume a paused plan", simpleChange("resume")),
		changeOf("cancel", 0, "Roll back the moves in progress and cancel pending moves; completed moves are kept", simpleChange("cancel")),
		changeOf("pause-healing", 0, "Stop starting moves automatically, for example during maintenance", simpleChange("pause-healing")),
		changeOf("resume-healing", 0, "Start moves automatically again", simpleChange("resume-healing")),
	}
}

func simpleChange(what string) func(*changeCommand, *cobra.Command, []string) error {
	return func(c *changeCommand, cmd *cobra.Command, _ []string) error { return c.post(cmd, what, nil) }
}

func changeOf(use string, args int, short string, run func(*changeCommand, *cobra.Command, []string) error) *cobra.Command {
	c := &changeCommand{}
	cmd := &cobra.Command{Use: use, Short: short, Args: cobra.ExactArgs(args),
		RunE: func(cmd *cobra.Command, a []string) error { return run(c, cmd, a) }}
	c.clusterFlags(cmd)
	cmd.Flags().BoolVar(&c.yes, "yes", false, "skip the confirmation prompt")
	if strings.HasPrefix(use, "remove") {
		cmd.Flags().BoolVar(&c.force, "force", false, "discard the replicas of a permanently lost node")
	}
	return cmd
}

// plan shows a plan and returns it.
func (c *changeCommand) plan(cmd *cobra.Command, form url.Values) (*placement.Proposal, error) {
	a, err := c.Query(cmd.Context(), adminPath+"plan", form)
	if err != nil {
		return nil, err
	}
	p := &placement.Proposal{}
	if err := json.Unmarshal(a.Data, p); err != nil {
		return nil, err
	}
	if c.format == "json" {
		return p, writeJSON(cmd.OutOrStdout(), a)
	}
	return p, writePlan(cmd.OutOrStdout(), p)
}

func writePlan(w io.Writer, p *placement.Proposal) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NODE\tSTATE\tREPLICAS NOW\tPLANNED")
	for _, n := range p.Nodes {
		fmt.Fprintf(t, "%s\t%s\t%d\t%d\n", n.Node, n.State, n.Before, n.After)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	switch {
	case len(p.Moves) > 0:
		writeMoves(w, p)
	case len(p.UnderReplicated) > 0:
		fmt.Fprintln(w, "\nno moves are possible")
	case p.Members() == 1:
		fmt.Fprintln(w, "\nno moves are possible")
		fmt.Fprintf(w, "\nwarning: %s\n", singleMemberWarning)
	default:
		fmt.Fprintln(w, "\nno moves are needed")
	}
	for _, warning := range p.Warnings {
		fmt.Fprintf(w, "\nwarning: %s\n", warning)
	}
	return nil
}

func writeMoves(w io.Writer, p *placement.Proposal) {
	fmt.Fprintf(w, "\nplan %s, %d moves:\n", p.ID, len(p.Moves))
	for i := range p.Moves {
		purpose := ""
		if p.Moves[i].Restores {
			purpose = " (restores redundancy)"
		}
		fmt.Fprintf(w, "  %s%s\n", &p.Moves[i], purpose)
	}
	if members := p.Members(); members >= placement.MinCopysetNodes && p.CriticalPairsAfter > 0 {
		fmt.Fprintf(w, "\nPairs of nodes whose failure would stop a shard: %d now, %d of %d after the plan.\n", p.CriticalPairsBefore, p.CriticalPairsAfter, members*(members-1)/2)
	}
	fewer := slices.ContainsFunc(p.Moves, func(m placement.Move) bool { return m.To == "" })
	switch members := p.Members(); {
	case fewer && members == 2:
		fmt.Fprintln(w, "\nOnly two members remain: all shards are unavailable while either is down. Add a third node.")
	case fewer && members == 1:
		fmt.Fprintln(w, "\nOnly one member remains: its data is not replicated. Add two more nodes.")
	}
}

// planned shows a plan, asks, and has it carried out: it and no other.
func (c *changeCommand) planned(cmd *cobra.Command, what string, of, form url.Values) error {
	p, err := c.plan(cmd, of)
	if err != nil {
		return err
	}
	if len(p.Moves) > 0 {
		if err := c.confirm(cmd, "This will run the plan."); err != nil {
			return err
		}
	} else if what == "rebalance" {
		return nil
	}
	if form == nil {
		form = url.Values{}
	}
	form.Set("plan", p.ID)
	return c.post(cmd, what, form)
}

func replaceNode(c *changeCommand, cmd *cobra.Command, a []string) error {
	preview := url.Values{"node": a[:1], "to": a[1:]}
	if err := c.planned(cmd, "replace", preview, maps.Clone(preview)); err != nil {
		return err
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "when the plan is done, run `strandline cluster remove %s`\n", a[0])
	return err
}

func moveShard(c *changeCommand, cmd *cobra.Command, a []string) error {
	var s cluster.Status
	if err := c.Get(cmd.Context(), "/api/v1/cluster/status", nil, &s); err != nil {
		return err
	}
	if err := c.post(cmd, "move", url.Values{"shard": a[:1], "from": a[1:2], "to": a[2:]}); err != nil {
		return err
	}
	warnOfSharedZone(cmd.ErrOrStderr(), &s, a[0], a[1], a[2])
	return nil
}

// warnOfSharedZone warns if a move puts a replica into the zone of another replica of the shard.
func warnOfSharedZone(w io.Writer, s *cluster.Status, shard, from, to string) {
	zones := map[string]string{}
	for i := range s.Nodes {
		zones[s.Nodes[i].Name] = s.Nodes[i].Zone
	}
	shares := func(m cluster.Member) bool { return m.Address != from && zones[m.Address] == zones[to] }
	for i := range s.Groups {
		if g := &s.Groups[i]; g.Group == "shard "+shard && zones[to] != "" && slices.ContainsFunc(g.Members, shares) {
			fmt.Fprintf(w, "warning: %s will have more than one replica in zone %s, and lose its quorum if that zone fails; `strandline cluster rebalance` spreads the replicas again\n", g.Group, zones[to])
		}
	}
}

func removeNode(c *changeCommand, cmd *cobra.Command, a []string) error {
	form := url.Values{"node": a}
	if c.force {
		fmt.Fprintf(cmd.OutOrStdout(), "The replicas on %s will be discarded. Until `strandline cluster rebalance` replaces them, a shard that had three replicas\n"+
			"needs both remaining ones for quorum, and a shard that had two has no redundancy. A shard that has already lost\n"+
			"quorum cannot be changed. If several nodes are permanently lost, run\n"+
			"`strandline cluster recover` with --server instead. Never start %s with its old data directory again.\n", a[0], a[0])
		form.Set("force", "true")
	}
	if err := c.confirm(cmd, "This will remove "+a[0]+" permanently."); err != nil {
		return err
	}
	return c.post(cmd, "remove", form)
}

func (c *changeCommand) confirm(cmd *cobra.Command, what string) error {
	if c.yes {
		return nil
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s [y/N] ", what)
	line, err := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if s := strings.ToLower(strings.TrimSpace(line)); s != "y" && s != "yes" {
		return errNotConfirmed
	}
	return nil
}

func (c *changeCommand) post(cmd *cobra.Command, what string, form url.Values) error {
	if _, err := c.Change(cmd.Context(), adminPath+what, form); err != nil {
		return err
	}
	result := "accepted; run `strandline cluster status` to see the progress"
	switch what {
	case "pause-healing":
		result = "healing is paused; run `strandline cluster resume-healing` after the maintenance"
	case "resume-healing":
		result = "healing is resumed"
	case "remove":
		result = "accepted; the node is removed, and exits if it is running"
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), result)
	return err
}
