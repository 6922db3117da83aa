package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/url"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/engine"
)

func newClusterRecover() *cobra.Command {
	var dir string
	var yes bool
	var o engine.Options
	var live client.Client
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover from a permanent loss of quorum",
		Long: `Recover from a permanent loss of quorum.

With --server, the surviving nodes keep running. The unreachable nodes are removed permanently, and
each shard that has lost its quorum is re-formed from its most advanced surviving replica. The command
shows what may be lost and prompts for confirmation. If it is interrupted, run it again.

With --data, it bootstraps a new cluster from the data directory of one stopped node. Everything that
this directory lacks is lost, so use it only if no surviving node can start. Then start the node as
before, and start the other nodes with empty data directories. This also recovers a single node that
has lost all or part of its Raft log.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if live.URL != "" {
				return recoverQuorum(cmd, &live, yes)
			}
			return recoverCluster(cmd, dir, yes, o)
		},
	}
	fl := cmd.Flags()
	serverFlag(fl, &live.URL, "", "URL of any surviving node of a running cluster; may contain user:password@")
	fl.StringVar(&live.TokenFile, "token-file", "", "file that contains a bearer token for --server")
	addTimeoutFlag(cmd, fl, &live)
	fl.StringVar(&dir, "data", "./data", "data directory of the node")
	fl.BoolVar(&yes, "yes", false, "skip the confirmation prompt")
	fl.StringVar(&o.WarmDir, "warm-dir", "", "directory of the warm tier, if it is outside the data directory")
	fl.StringVar(&o.ColdDir, "cold-dir", "", "directory of the cold tier, if it is outside the data directory")
	cmd.PreRunE = exclusiveFlags("server", "data")
	return cmd
}

// recoverQuorum shows the plan of a live recovery, and runs it after confirmation.
func recoverQuorum(cmd *cobra.Command, f *client.Client, yes bool) error {
	a, err := f.Query(cmd.Context(), adminPath+"recovery-plan", nil)
	if err != nil {
		return err
	}
	var p cluster.QuorumRecovery
	if err := json.Unmarshal(a.Data, &p); err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	if p.ID == "" {
		_, err := fmt.Fprintln(out, "Every Raft group has a quorum, so there is nothing to recover. To remove a lost node, run `strandline cluster remove NODE --force`.")
		return err
	}
	if err := writeRecovery(out, &p, time.Now()); err != nil {
		return err
	}
	if !yes {
		if err := confirm(cmd, "Data that exists only on the lost nodes will be lost."); err != nil {
			return err
		}
	}
	if _, err := f.Change(cmd.Context(), adminPath+"recover", url.Values{"plan": {p.ID}}); err != nil {
		return err
	}
	_, err = fmt.Fprintln(out, "Every Raft group has a leader again. Run `strandline cluster rebalance` now to restore three replicas per shard.")
	return err
}

func writeRecovery(w io.Writer, p *cluster.QuorumRecovery, now time.Time) error {
	if len(p.Lost) > 0 {
		fmt.Fprintf(w, "These nodes are lost and will be removed permanently: %s\n", strings.Join(p.Lost, ", "))
		fmt.Fprintln(w, "If one of them is only partitioned, stop it first. Otherwise, it can acknowledge writes that will be lost.")
	}
	if len(p.Groups) == 0 {
		_, err := fmt.Fprintln(w, "An earlier recovery was interrupted and will be completed.")
		return err
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "GROUP\tRE-FORMED ON\tLAST ENTRY\tMAY BE LOST")
	for _, g := range p.Groups {
		lost := "writes acknowledged after " + now.Add(-time.Duration(g.Staleness*float64(time.Second))).UTC().Format(time.RFC3339)
		switch {
		case g.Last == 0:
			lost = "ALL DATA: no replica survives, so the shard will be empty"
		case !g.Complete:
			lost = "any data: the replica was still being copied or repaired"
		case g.Staleness == 0:
			lost = "writes acknowledged after the last entry, whose time is unknown"
		}
		fmt.Fprintf(t, "%s\t%s\t%d\t%s\n", g.Group, g.Node, g.Last, lost)
	}
	return t.Flush()
}

const liveRecoveryHint = "If any node of the cluster can still run, use `strandline cluster recover --server URL` instead: it keeps the data of all surviving nodes."

// recoverCluster makes a node's folder the first of a new cluster.
func recoverCluster(cmd *cobra.Command, dir string, yes bool, o engine.Options) error {
	if err := setPairLabel(&o); err != nil {
		return err
	}
	out := cmd.OutOrStdout()
	o.Logger = slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	err := cluster.Recover(cmd.Context(), dir, o, func(s *cluster.Survivor) bool {
		writeSurvivor(out, s)
		return yes || confirm(cmd, "Data that exists only on other nodes will be lost.") == nil
	})
	if errors.Is(err, cluster.ErrDeclined) {
		return errUnconfirmed
	}
	if err != nil {
		return fmt.Errorf("%w\n%s", err, liveRecoveryHint)
	}
	_, err = fmt.Fprintf(out, "%s is now the data directory of a new cluster.\n", dir)
	return err
}

func writeSurvivor(w io.Writer, s *cluster.Survivor) {
	fmt.Fprintf(w, "node %s of cluster %s\n", s.Node, s.Cluster)
	if s.Doubt != "" {
		fmt.Fprintf(w, "The end of its Raft log may be missing: %s.\n", s.Doubt)
	}
	writeFindings(w, s.Damage)
	fmt.Fprintln(w, "Entries after LAST that the old cluster acknowledged are lost.")
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "GROUP\tFLUSHED\tLAST\tTERM\tLOCAL REPLICA\tMEMBERS")
	for _, g := range s.Groups {
		here := "complete"
		switch {
		case !g.Held:
			here = "none: all data of this shard will be lost"
		case !g.Whole:
			here = "possibly incomplete: the replica is non-voting or was still catching up"
		}
		fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%s\t%s\n", g.Group, g.Flushed, g.Last, g.Term, here, strings.Join(g.Members, " "))
	}
	_ = t.Flush() // as little as the lines above
	fmt.Fprintln(w, "Stop all other nodes first. Otherwise, they can acknowledge writes that will be lost.")
	fmt.Fprintln(w, "This bootstraps a new cluster from this directory only.", liveRecoveryHint)
}
