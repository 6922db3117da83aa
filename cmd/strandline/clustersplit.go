package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cmd/strandline/internal/admin"
	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/wal/clock"
)

var (
	errSplitCanceled = errors.New("the split was canceled")
	errSplitTarget   = errors.New("invalid --target")
)

const (
	splitPollInterval = 250 * time.Millisecond
	// splitRetryLimit is how long the command waits for a server that is down or unavailable.
	splitRetryLimit = 10 * time.Minute
)

// splitCommand is `strandline cluster split`.
type splitCommand struct {
	changeCommand
	dryRun, cancel bool
	target         int
}

func newClusterSplit() *cobra.Command {
	c := &splitCommand{}
	cmd := &cobra.Command{
		Use: "split", Short: "Increase the number of shards of a running cluster or standalone server",
		Long: `Show the plan for doubling the number of shards, or for reaching --target. Run it after confirmation, and follow its progress.
Reads and writes continue. A split cannot be undone.

The servers run the split, so it continues if you interrupt this command or a node restarts.
If a split is already in progress, the command follows it instead of starting another.`,
		Example: `  strandline cluster split --dry-run
  strandline cluster split --target 16 --yes`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return c.run(cmd) },
	}
	c.clusterFlags(cmd)
	fl := cmd.Flags()
	fl.BoolVar(&c.yes, "yes", false, "skip the confirmation prompt")
	fl.BoolVar(&c.dryRun, "dry-run", false, "show the plan or the current progress, and change nothing")
	fl.BoolVar(&c.cancel, "cancel", false, "stop the split after the current shard; completed splits are kept")
	fl.IntVar(&c.target, "target", 0, "number of shards after the split, which makes the command safe to repeat in scripts (default: complete the next doubling)")
	cmd.PreRunE = exclusiveFlags("cancel", "dry-run", "target")
	return cmd
}

func (c *splitCommand) run(cmd *cobra.Command) error {
	if c.format != "table" && c.format != "json" {
		return fmt.Errorf("%w, got %q", errFormat, c.format)
	}
	ctx := cmd.Context()
	p, response, err := c.fetchPlan(ctx)
	if response != nil && response.ErrorType == "not_found" {
		return fmt.Errorf("the server does not support splits; upgrade it and all other nodes: %w", err)
	} else if err != nil {
		return err
	}
	if c.format == "json" {
		if err := writeJSON(cmd.OutOrStdout(), response); err != nil {
			return err
		}
		cmd.SetOut(cmd.ErrOrStderr()) // standard output has only the plan
	}
	w, status := cmd.OutOrStdout(), p.Status
	if c.cancel {
		return c.cancelSplit(ctx, w, status)
	}
	target := status.Doubled
	if status.Target > status.Shards {
		target = status.Target
	}
	if cmd.Flags().Changed("target") {
		target = c.target
	}
	switch {
	case status.Target > status.Shards && target != status.Target:
		return fmt.Errorf("%w: a split to %d shards is in progress; wait for it, or stop it with --cancel", errSplitTarget, status.Target)
	case status.Target > status.Shards && c.dryRun:
		_, err = fmt.Fprintln(w, splitProgress(status))
		return err
	case status.Target > status.Shards:
		fmt.Fprintln(w, "A split is already in progress.")
		return c.follow(ctx, w, p, target)
	case target < status.Shards || target > placement.MaxShards:
		return fmt.Errorf("%w: %d is not between the current %d shards and the maximum of %d", errSplitTarget, target, status.Shards, placement.MaxShards)
	case target > admin.MaxSplitTarget(status):
		return fmt.Errorf("%w: one split can increase the %d shards to at most %d; run it with --target %[3]d, and then split again to reach %d", errSplitTarget, status.Shards, admin.MaxSplitTarget(status), target)
	case target == status.Shards:
		_, err = fmt.Fprintf(w, "There are already %d shards; nothing to split.\n", target)
		return err
	}
	if err := writeSplitPlan(w, p, target); err != nil || c.dryRun {
		return err
	}
	if err := c.confirm(cmd, "\nThis will split the shards permanently."); err != nil {
		return err
	}
	if _, err := c.Change(ctx, adminPath+"split", url.Values{"target": {strconv.Itoa(target)}}); err != nil {
		return err
	}
	fmt.Fprintln(w, "\nThe split has started. It continues if you interrupt this command.")
	return c.follow(ctx, w, p, target)
}

// fetchPlan also returns the response if the server reported an error.
func (c *splitCommand) fetchPlan(ctx context.Context) (*admin.SplitPlan, *client.Response, error) {
	response, err := c.Call(ctx, client.Request{Method: http.MethodPost, Path: adminPath + "split-plan", Wait: client.Quick})
	if err != nil {
		return nil, response, err
	}
	p := &admin.SplitPlan{}
	return p, response, json.Unmarshal(response.Data, p)
}

func (c *splitCommand) cancelSplit(ctx context.Context, w io.Writer, status engine.SplitStatus) error {
	if status.Target <= status.Shards {
		_, err := fmt.Fprintf(w, "No split is in progress; there are %d shards.\n", status.Shards)
		return err
	}
	if _, err := c.Change(ctx, adminPath+"cancel-split", nil); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w, "The split stops after the current shard. Completed splits are kept; run `strandline cluster split` to continue.")
	return err
}

// follow prints each change of the progress until there are target shards. It retries while the server is
// down or unavailable.
func (c *splitCommand) follow(ctx context.Context, w io.Writer, plan *admin.SplitPlan, target int) error {
	for printed, reached := "", time.Now(); ; {
		p, response, err := c.fetchPlan(ctx)
		var line string
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("the split continues; run the command again with --target %d to follow it: %w", target, ctx.Err())
		case err == nil && p.Status.Shards == target && p.Starting:
			line, reached = fmt.Sprintf("waiting for shard %d to start", target-1), time.Now()
		case err == nil && p.Status.Shards >= target:
			return writeSplitDone(w, p.Status.Shards, len(plan.Splits) > 0 && len(plan.Splits[0].Nodes) > 0)
		case err == nil && p.Status.Target < target:
			return fmt.Errorf("%w at %d of %d shards", errSplitCanceled, p.Status.Shards, target)
		case err == nil:
			line, reached = splitProgress(p.Status), time.Now()
		case isTemporary(response) && time.Since(reached) < splitRetryLimit:
			line, _, _ = strings.Cut("waiting for the server: "+err.Error(), " (request ") // the ID differs each time
		default:
			return fmt.Errorf("cannot follow the split; run the command again with --target %d: %w", target, err)
		}
		if line != printed {
			fmt.Fprintln(w, line)
			printed = line
		}
		clock.Sleep(ctx, clock.Real{}, splitPollInterval)
	}
}

// isTemporary reports whether a failed request may succeed later. response is nil if it did not come from
// the API, for example because the server is down or a proxy returned an error page.
func isTemporary(response *client.Response) bool {
	return response == nil || response.ErrorType == "unavailable" || response.ErrorType == "timeout"
}

// splitProgress describes a split that is in progress.
func splitProgress(s engine.SplitStatus) string {
	text := fmt.Sprintf("splitting %d shards into %d: %d of %d done, next is shard %d", s.From, s.Target, s.Shards-s.From, s.Target-s.From, s.Next)
	if s.Error != "" {
		text += "; retrying after an error: " + s.Error
	}
	return text
}

func writeSplitPlan(w io.Writer, p *admin.SplitPlan, target int) error {
	status, splits := p.Status, p.Splits[:min(len(p.Splits), target-p.Status.Shards)]
	clustered, where := len(splits) > 0 && len(splits[0].Nodes) > 0, ""
	if clustered {
		where = " per node"
	}
	fmt.Fprintf(w, "Split %d shards into %d:\n\n", status.Shards, target)
	var largest, tiered int64
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "SHARD\tBECOMES\tSIZE\tNODES")
	for _, s := range splits {
		fmt.Fprintf(t, "%d\t%[1]d and %d\t% .1f\t%s\n", s.Shard, s.NewShard, decor.SizeB1024(s.Bytes), cmp.Or(strings.Join(s.Nodes, " "), "this server"))
		largest, tiered = max(largest, s.Bytes), tiered+s.TierBytes
	}
	if err := t.Flush(); err != nil {
		return err
	}

	// A shard that splits into more than two keeps its blocks until the last of them has its own copy.
	extraBytes := largest / 2
	if target > status.Doubled {
		fmt.Fprintf(w, "\nThe resulting shards then split in the same way, until there are %d.\n", target)
		extraBytes = largest
	}

	fmt.Fprintf(w, `
- Shards split one at a time. Reads and writes continue, but writes wait briefly during each split.
- A split cannot be undone.
- Both halves share their blocks until compaction has rewritten them in the background. This temporarily
  requires about % .1f more disk space%s.
`, decor.SizeB1024(extraBytes), where)
	if tiered > 0 {
		fmt.Fprintf(w, "- % .1f in the object-store tier will be rewritten in the background.\n", decor.SizeB1024(tiered))
	}
	if clustered {
		fmt.Fprintln(w, "- No data moves between nodes. Run `strandline cluster rebalance` afterwards to spread the new shards.")
	}
	if len(p.Warnings) > 0 {
		fmt.Fprintf(w, "\nwarning: %s\n", strings.Join(p.Warnings, "\nwarning: "))
	}
	return nil
}

func writeSplitDone(w io.Writer, shards int, clustered bool) error {
	text := fmt.Sprintf("The split is complete: there are %d shards. Compaction separates their blocks in the background.\n", shards)
	if clustered {
		text += "Run `strandline cluster rebalance` to spread the new shards.\n"
	}
	_, err := io.WriteString(w, text)
	return err
}

// writeSplitStatus is the part of `cluster status` about splits.
func writeSplitStatus(w io.Writer, s *engine.SplitStatus) {
	switch {
	case s == nil:
	case s.Target > s.Shards:
		fmt.Fprintf(w, "\n%s\n", splitProgress(*s))
	case s.SharedBytes > 0:
		fmt.Fprintf(w, "\ncompaction is separating % .1f of blocks that shards share after a split; no action is required\n", decor.SizeB1024(s.SharedBytes))
	}
}

// writeSplitAdvice reports that the cluster has too few shards for its members.
func writeSplitAdvice(w io.Writer, s *cluster.Status) {
	if s.Split != nil && s.RecommendedShards > 0 {
		fmt.Fprintf(w, "\na split is due: %d shards are too few to balance the nodes, for which %d are recommended; run `strandline cluster split`, and then `strandline cluster rebalance`\n",
			s.Split.Shards, s.RecommendedShards)
	}
}
