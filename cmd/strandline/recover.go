package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"text/tabwriter"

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
