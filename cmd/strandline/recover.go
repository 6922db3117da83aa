package main

import (
	"bufio"
	"context"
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
	"github.com/strandline-db/strandline/cmd/strandline/internal/repair"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// recoverFlags are the flags of the recover command.
type recoverFlags struct {
	dir, block string
	yes        bool
	engine     engine.Options
	server     client.Client
}

func newRecover() *cobra.Command {
	var f recoverFlags
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Recover from corruption by discarding unreadable data",
		Long: `Recover from corruption by discarding unreadable data. For a stopped server's data directory, this reports
what is corrupt and what will be lost, prompts for confirmation, and repairs the directory so that serve can
open it. Corrupt files are kept with the suffix .damaged. If the command is interrupted, run it again.

With --block, it discards the unreadable parts of one block. With --server, a running server does this,
or lists its corrupt blocks if no block is specified.

A cluster node restores corrupt data from the other nodes automatically. Run this command on its directory
only if the other nodes are permanently lost. The node then becomes the first node of a new cluster.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return f.run(cmd) },
	}
	fl := cmd.Flags()
	fl.StringVar(&f.dir, "data", "./data", "data directory of a stopped server")
	fl.StringVar(&f.block, "block", "", "discard the unreadable parts of this block, specified as in the error message: SHARD/FILE")
	fl.BoolVar(&f.yes, "yes", false, "skip the confirmation prompt")
	fl.StringVar(&f.engine.WarmDir, "warm-dir", "", "directory of the warm tier, if it is outside the data directory")
	fl.StringVar(&f.engine.ColdDir, "cold-dir", "", "directory of the cold tier, if it is outside the data directory")
	serverFlag(fl, &f.server.URL, "", "URL of a running server to recover, instead of --data; may contain user:password@")
	fl.StringVar(&f.server.TokenFile, "token-file", "", "file that contains a bearer token for --server")
	addTimeoutFlag(cmd, fl, &f.server)
	return cmd
}

func (f *recoverFlags) run(cmd *cobra.Command) error {
	r := &blockRecovery{block: f.block, yes: f.yes}
	if f.server.URL != "" {
		r.do = recoverAt(&f.server)
		return r.run(cmd)
	}
	owned, err := cluster.OwnsFolder(vfs.OS{}, f.dir)
	switch {
	case err != nil:
		return err
	case owned && f.block != "":
		return engine.ErrReplicated
	case owned:
		return recoverCluster(cmd, f.dir, f.yes, f.engine)
	case f.block != "":
		return f.blockOf(cmd, r)
	}
	return f.folder(cmd)
}

// folder makes the folder of a single node one that opens.
func (f *recoverFlags) folder(cmd *cobra.Command) error {
	out := cmd.OutOrStdout()
	if err := setPairLabel(&f.engine); err != nil {
		return err
	}
	found, err := engine.Recover(cmd.Context(), f.dir, &f.engine, func(found []engine.Finding) bool {
		writeFindings(out, found)
		return f.yes || confirm(cmd, "The lost data cannot be recovered; the corrupt files are kept.") == nil
	})
	switch {
	case errors.Is(err, engine.ErrDeclined):
		return errUnconfirmed
	case err != nil:
		return err
	case len(found) == 0:
		_, err = fmt.Fprintf(out, "%s: found nothing that prevents serve from opening it. Run `strandline check data` to verify all blocks as well.\n", f.dir)
		return err
	}
	_, err = fmt.Fprintf(out, "%s can be served again.\n", f.dir)
	return err
}

// setPairLabel sets the label that is tried first if FORMAT is lost.
func setPairLabel(o *engine.Options) error {
	defaults, err := config.Load(nil, nil)
	if err == nil {
		o.PairLabel = defaults.ReplicaLabel
	}
	return err
}

func writeFindings(w io.Writer, found []engine.Finding) {
	for _, x := range found {
		fmt.Fprintln(w, x.What)
		if x.Lost != "" {
			fmt.Fprintln(w, "  lost:", x.Lost)
		}
	}
}

// blockOf gives up a block of a stopped server's folder.
func (f *recoverFlags) blockOf(cmd *cobra.Command, r *blockRecovery) (err error) {
	f.engine.Passive = true
	db, err := engine.Open(f.dir, &f.engine)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	r.do = func(ctx context.Context, block string, confirmed bool) ([]engine.Remains, error) {
		return repair.Blocks(ctx, db, block, confirmed)
	}
	return r.run(cmd)
}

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

// errUnconfirmed: the question was not answered with yes.
var errUnconfirmed = errors.New("not confirmed; nothing was changed (use --yes to skip the prompt)")

// confirm says what will happen, asks, and fails with errUnconfirmed unless the answer is yes.
func confirm(cmd *cobra.Command, what string) error {
	fmt.Fprint(cmd.OutOrStdout(), what, " Continue? Type yes: ")
	line, err := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
	if strings.TrimSpace(line) == "yes" && (err == nil || errors.Is(err, io.EOF)) {
		return nil
	}
	fmt.Fprintln(cmd.OutOrStdout())
	return errUnconfirmed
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
	fmt.Fprintln(w, "This bootstraps a new cluster from this directory only.", liveRecoveryHint)
}

// blockRecovery gives up one block, of a folder or of a running server.
type blockRecovery struct {
	block string
	yes   bool
	do    func(ctx context.Context, block string, confirmed bool) ([]engine.Remains, error)
}

func (r *blockRecovery) run(cmd *cobra.Command) error {
	out := cmd.OutOrStdout()
	found, err := r.do(cmd.Context(), r.block, false)
	if err != nil {
		return err
	}
	if len(found) == 0 {
		_, err = fmt.Fprintln(out, "No block is known to be corrupt.")
		return err
	}
	if err := writeRemains(out, found); err != nil {
		return err
	}
	if r.block == "" {
		_, err = fmt.Fprintln(out, "Specify one with --block to discard its unreadable parts.")
		return err
	}
	if !r.yes {
		if err := confirm(cmd, "The unreadable parts of the block will be lost; the original file is kept."); err != nil {
			return err
		}
	}
	if found, err = r.do(cmd.Context(), r.block, true); err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "%d of %d samples are kept. The original file was saved as %s.damaged.\n", found[0].Kept, found[0].Samples, found[0].Block)
	return err
}

func writeRemains(w io.Writer, found []engine.Remains) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "BLOCK\tTIER\tSAMPLES BETWEEN\tSAMPLES\tLOST")
	for _, r := range found {
		fmt.Fprintf(t, "%d/%s\t%s\t%s\t%d\t%d\n", r.Shard, r.Block, r.Tier, model.Span(r.MinT, r.MaxT), r.Samples, r.Samples-r.Kept)
	}
	return t.Flush()
}

// recoverAt returns a function that recovers a block on a running server.
func recoverAt(f *client.Client) func(context.Context, string, bool) ([]engine.Remains, error) {
	return func(ctx context.Context, block string, confirmed bool) (found []engine.Remains, err error) {
		a, err := f.Change(ctx, "/api/v1/admin/recover", url.Values{"block": {block}, "confirm": {fmt.Sprint(confirmed)}})
		if err != nil {
			return nil, err
		}
		return found, json.Unmarshal(a.Data, &found)
	}
}
