package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/common/model"
	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/wal/clock"
)

// backfillPatience is how long the command retries if it cannot get the status, as during a restart.
const backfillPatience = time.Minute

// backfillFlags are the flags of the backfill command.
type backfillFlags struct {
	queryFlags
	request    rules.BackfillRequest
	start, end string
	team       string
	tenant     string
}

func newBackfill() *cobra.Command {
	var f backfillFlags
	cmd := &cobra.Command{
		Use:   "backfill {--rule NAME | --group NAME | --slo NAME}",
		Short: "Evaluate recording rules or an SLO over stored history",
		Long: `Evaluate recording rules or an SLO of a running server over stored history, together with the rules that they
read. Results that are already stored are kept, so the command can be repeated. It waits for the end, and fails
unless the result is complete. Interrupting the command cancels the backfill.

With --recompute, the stored results of the selected rules are replaced. Those that cannot be recomputed are kept
and reported. Add --dry-run to see them first. Results whose input was partly deleted, or removed by a former
retention rule, are also kept, unless you add --ignore-deletions.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runBackfill(cmd, &f) },
	}
	f.clusterFlags(cmd)
	fl := cmd.Flags()
	fl.StringVar(&f.request.Rule, "rule", "", "name of the metric that the rule records")
	fl.StringVar(&f.request.Group, "group", "", "name of the rule group")
	fl.StringVar(&f.request.File, "file", "", "rule file or namespace, if the name is not unique")
	fl.StringVar(&f.request.SLO, "slo", "", "name of the SLO")
	fl.StringVar(&f.team, "team", "", `team of the rule or SLO, if the name is not unique; "" selects those without a team`)
	fl.StringVar(&f.tenant, "tenant", "", `tenant of the rule or SLO; "" selects those without a tenant, and the default is all tenants`)
	fl.StringToStringVar(&f.request.Labels, "label", nil, "label of the rule or SLO as name=value, if the name is not unique; can be repeated")
	fl.StringVar(&f.start, "start", "30d", "start time, as a duration before now, RFC 3339 or Unix seconds")
	fl.StringVar(&f.end, "end", "0s", "end time, in the same formats")
	fl.BoolVar(&f.request.Recompute, "recompute", false, "replace stored results with those of the current rule, and keep those that cannot be recomputed")
	fl.BoolVar(&f.request.DryRun, "dry-run", false, "with --recompute, report the results that cannot be recomputed, and write nothing")
	fl.BoolVar(&f.request.IgnoreDeletions, "ignore-deletions", false, "with --recompute, also replace the results whose input was partly deleted or removed by a former retention rule, using the remaining samples")
	cmd.MarkFlagsOneRequired("rule", "group", "slo")
	return cmd
}

func parseTimeOrAge(s string) (time.Time, error) {
	if age, err := model.ParseDuration(s); err == nil {
		return time.Now().Add(-time.Duration(age)), nil
	}
	t, err := client.ParseTime(s)
	if err != nil {
		return t, fmt.Errorf("%q is not a duration such as 30d, an RFC 3339 time or Unix seconds", s)
	}
	return t, nil
}

// call sends a request whose response is the status of a backfill.
func (f *backfillFlags) call(ctx context.Context, method, path string, body []byte) (s rules.Backfill, _ error) {
	request := client.Request{Method: method, Path: rules.BackfillPath + path, Body: body, Wait: client.Quick}
	if method == http.MethodPost {
		request.Header = http.Header{"Content-Type": {"application/json"}}
		request.Wait = client.Unlimited
	}
	a, err := f.Call(ctx, request)
	if err == nil {
		err = json.Unmarshal(a.Data, &s)
	}
	return s, err
}

func runBackfill(cmd *cobra.Command, f *backfillFlags) (err error) {
	if f.format != "table" && f.format != "json" {
		return fmt.Errorf("%w, got %q", errFormat, f.format)
	}
	if f.request.Start, err = parseTimeOrAge(f.start); err != nil {
		return fmt.Errorf("--start: %w", err)
	}
	if f.request.End, err = parseTimeOrAge(f.end); err != nil {
		return fmt.Errorf("--end: %w", err)
	}
	if cmd.Flags().Changed("team") {
		f.request.Team = &f.team
	}
	if cmd.Flags().Changed("tenant") {
		f.request.Tenant = &f.tenant
	}
	body, err := json.Marshal(f.request)
	if err != nil {
		return err
	}
	s, err := f.call(cmd.Context(), http.MethodPost, "", body)
	if err == nil {
		if f.request.Recompute { // The user can still interrupt it.
			for _, warning := range s.Warnings {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
			}
		}

		ctx, stop := signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		s, err = f.wait(ctx, s, cmd.ErrOrStderr())
	}
	if err != nil {
		return err
	}
	if f.format == "json" {
		err = json.NewEncoder(cmd.OutOrStdout()).Encode(s)
	} else {
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: %d of %d evaluations, %s\n", s.State, s.Evaluations, s.TotalEvaluations, sampleCounts(&s))
	}
	if err == nil && s.State != rules.BackfillSucceeded {
		return fmt.Errorf("the backfill is incomplete: %s", cmp.Or(s.Error, strings.Join(s.Warnings, "; "), s.State))
	}
	return err
}

func sampleCounts(s *rules.Backfill) string {
	switch {
	case s.Request.DryRun:
		counts := fmt.Sprintf("nothing written, at least %d results would be replaced, %d cannot be recomputed", s.SamplesReplaced, s.SamplesNotRecomputed)
		if s.LargeChanges > 0 {
			counts += fmt.Sprintf("\n%d results would change by more than 10%%. The largest change is %s.",
				s.LargeChanges, s.LargestChange)
		}
		return counts
	case s.Request.Recompute:
		return fmt.Sprintf("%d samples written, %d results replaced, %d unchanged, %d cannot be recomputed",
			s.SamplesWritten, s.SamplesReplaced, s.SamplesKept, s.SamplesNotRecomputed)
	}
	return fmt.Sprintf("%d samples written, %d already stored", s.SamplesWritten, s.SamplesKept)
}

// wait shows the progress of a backfill and returns its last status. It cancels the backfill when ctx is done.
func (f *backfillFlags) wait(ctx context.Context, s rules.Backfill, terminal io.Writer) (rules.Backfill, error) {
	var samples atomic.Int64
	advance, end := progressOfParts(s.TotalEvaluations, func() int { return int(samples.Load()) }, terminal)
	defer end()
	for reached := time.Now(); s.State == rules.BackfillRunning; {
		if !clock.Sleep(ctx, clock.Real{}, 500*time.Millisecond) {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 15*time.Second)
			defer cancel()
			return f.call(ctx, http.MethodDelete, "/"+s.ID, nil)
		}
		if next, err := f.call(ctx, http.MethodGet, "/"+s.ID, nil); err == nil {
			samples.Store(next.SamplesWritten)
			advance(next.Evaluations - s.Evaluations)
			s, reached = next, time.Now()
		} else if time.Since(reached) > backfillPatience {
			return s, fmt.Errorf("cannot get the status of backfill %s, which may still be running: %w", s.ID, err)
		}
	}
	return s, nil
}
