package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/query"
)

// compareDelay is how long before the current time a comparison ends by default, so that both servers have the samples.
const compareDelay = 2 * time.Minute

// compareFlags are the flags of the compare command.
type compareFlags struct {
	queryFlags               // the server under test, and the time range
	with       client.Client // the reference server
	ignore     []string      // labels
	tolerance  float64       // relative
	features   []string      // of PromQL
	parser     parser.Parser
	end        time.Time
	inputs     map[string]inputCheck // by selector
	samples    compareSamplesFlags
}

func newCompare() *cobra.Command {
	var f compareFlags
	cmd := &cobra.Command{
		Use:   "compare --with URL [FILE...]",
		Short: "Compare the query results or the raw samples of two servers",
		Long: `Run the same queries on this server and another one, and list every series, value and error that differs.
The queries come from rule files and dashboards, including Grafana dashboards. Without a rule file, the other
server's rules are used. If a result is equal, this server must also have the series that the query reads.

With --samples, compare the raw samples instead. Use this for VictoriaMetrics, which computes functions such as
rate differently.

The exit status is 1 if anything differs, if a file or a query is invalid, or if there was no data to compare.`,
		Example: `  strandline compare --with http://prometheus:9090
  strandline compare --with http://prometheus:9090 rules/*.yml dashboards/*.json --range 1d --step 5m
  strandline compare --with http://victoria:8428 --samples --end 2026-03-01T12:00:00Z`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(cmd.Flags(), args); err != nil {
				return err
			}
			if f.samples.enabled {
				return f.runSamples(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			return f.run(cmd.Context(), args, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	fl := cmd.Flags()
	addClientFlags(cmd, fl, "URL of the server", &f.Client, &f.with)
	fl.Var((*serverURL)(&f.with.URL), "with", "URL of the server to compare with; may contain user:password@")
	fl.StringVar(&f.with.TokenFile, "with-token-file", "", "file that contains a bearer token for --with")
	fl.Var((*headerFlag)(&f.with.Header), "with-header", `HTTP header to send to --with, such as "X-Scope-OrgID: team-a"; can be repeated`)
	formatFlag(fl, &f.format, "table", "output format: table or json")
	fl.StringVar(&f.times.End, "time", "", "end of the range, as RFC 3339 or Unix seconds, rounded down to a step (default: two minutes ago, so that both servers have the samples)")
	fl.StringVar(&f.times.Range, "range", "1h", "length of the range, which ends at --time")
	fl.StringVar(&f.times.Step, "step", "1m", "query resolution step")
	fl.Float64Var(&f.tolerance, "tolerance", 0, "allowed difference relative to the larger value, such as 0.01 for 1%; sums may always differ in their last bits")
	fl.StringSliceVar(&f.ignore, "ignore-label", nil, "labels to ignore because only one server adds them; Prometheus' external labels are detected automatically")
	fl.StringSliceVar(&f.features, "promql-features", nil, "PromQL features to enable, as for serve")
	f.samples.register(fl)
	_ = cmd.MarkFlagRequired("with") // there is such a flag
	return cmd
}

// check rejects invalid flags, and those that have no effect in the selected mode.
func (f *compareFlags) check(given *pflag.FlagSet, files []string) error {
	if f.format != "table" && f.format != "json" {
		return fmt.Errorf("unknown format: expected table or json, got %q", f.format)
	}
	if !f.samples.enabled {
		for _, name := range []string{"match", "start", "end", "ignore-extra-series"} {
			if given.Changed(name) {
				return fmt.Errorf("--%s requires --samples", name)
			}
		}
		return nil
	}
	for _, name := range []string{"time", "range", "step", "promql-features"} {
		if given.Changed(name) {
			return fmt.Errorf("--%s does not apply to --samples: select the samples with --match, --start and --end", name)
		}
	}
	if len(files) > 0 {
		return errors.New("--samples does not use files: select the series with --match")
	}
	return nil
}

// compared is what came of all expressions.
type compared struct {
	Queries  int          `json:"queries"`
	Empty    int          `json:"empty"`  // neither server has anything
	Failed   int          `json:"failed"` // both servers rejected the query
	Differ   []comparison `json:"differ"`
	Rejected []comparison `json:"rejected,omitempty"` // the queries counted in Failed
}

// comparison is an expression for which the servers differ.
type comparison struct {
	Where       string       `json:"where"`
	Query       string       `json:"query"`
	Differences []difference `json:"differences"`
}

func (f *compareFlags) run(ctx context.Context, files []string, out, errOut io.Writer) error {
	if err := f.prepare(time.Now()); err != nil {
		return err
	}
	list, notes, fileErr := f.gather(ctx, files)
	for _, n := range notes {
		fmt.Fprintln(errOut, "note:", n)
	}
	if len(list) == 0 {
		return cmp.Or(fileErr, errors.New("no queries to compare: specify rule files or dashboards, or use --samples"))
	}
	external := f.externalLabels(ctx)
	splitErr := f.checkExternalLabels(ctx, external, errOut)
	f.ignore = slices.AppendSeq(f.ignore, maps.Keys(external))
	f.inputs = map[string]inputCheck{}
	result := &compared{Differ: []comparison{}}
	for _, q := range list {
		if err := f.compare(ctx, q, result); err != nil {
			return err
		}
	}
	errs := []error{f.write(out, result, func() error { return writeCompared(out, result) }), fileErr, splitErr}
	if len(result.Differ) > 0 {
		errs = append(errs, fmt.Errorf("%w for %d of %d expressions", errDiffer, len(result.Differ), result.Queries))
	}
	if result.Failed > 0 {
		errs = append(errs, fmt.Errorf("%d of %d expressions were not compared because both servers rejected them", result.Failed, result.Queries))
	}
	if err := f.summarizeInputs(errOut); len(result.Differ)+result.Failed == 0 {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// write prints a result as JSON, or calls table.
func (f *compareFlags) write(out io.Writer, result any, table func() error) error {
	if f.format == "table" {
		return table()
	}
	e := json.NewEncoder(out)
	e.SetIndent("", "  ")
	return e.Encode(result)
}

// prepare reads what the flags say of PromQL and time.
func (f *compareFlags) prepare(now time.Time) error {
	o := &query.Options{}
	if err := o.Enable(f.features...); err != nil {
		return err
	}
	f.parser, f.end = query.NewParser(o), now.Add(-compareDelay)
	if f.times.End != "" {
		var err error
		if f.end, err = client.ParseTime(f.times.End); err != nil {
			return fmt.Errorf("--time: %w", err)
		}
	}
	step, err := model.ParseDuration(f.times.Step)
	if err != nil || step == 0 {
		return fmt.Errorf("--step: expected a duration such as 1m, got %q", f.times.Step)
	}
	ms := time.Duration(step).Milliseconds()
	f.end = time.UnixMilli(f.end.UnixMilli() / ms * ms) // VictoriaMetrics would do it by itself
	f.times.End = client.FormatTime(f.end)
	_, _, err = f.times.Form("", now)
	return err
}

// compare asks both servers one expression.
func (f *compareFlags) compare(ctx context.Context, q asked, result *compared) error {
	path, form, err := f.times.Form(q.expr, f.end)
	if err != nil {
		return err
	}
	var got, want *client.Response
	var gotErr, wantErr error
	var both errgroup.Group
	both.Go(func() error { got, gotErr = f.Query(ctx, path, form); return nil })
	both.Go(func() error { want, wantErr = f.with.Query(ctx, path, form); return nil })
	_ = both.Wait() // the errors are compared
	if err := ctx.Err(); err != nil {
		return err
	}
	if got == nil || want == nil { // one of them is away, or no such server
		return errors.Join(gotErr, wantErr)
	}
	result.Queries++
	var diffs []difference
	switch {
	case gotErr != nil && wantErr != nil:
		result.Failed++
		result.Rejected = append(result.Rejected, comparison{q.where, q.expr, []difference{{Kind: kindError, Got: errText(gotErr), Want: errText(wantErr)}}})
	case gotErr != nil || wantErr != nil:
		diffs = []difference{{Kind: kindError, Got: errText(gotErr), Want: errText(wantErr)}}
	default:
		a, err1 := got.Series()
		b, err2 := want.Series()
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		tolerance := f.tolerance
		if sums(f.parser, q.expr) {
			tolerance = max(tolerance, lastBits)
		}
		diffs = compareSeries(a, b, f.ignore, tolerance)
		if len(diffs) == 0 {
			diffs = f.compareInputs(ctx, q.expr)
		}
		if len(a)+len(b)+len(diffs) == 0 {
			result.Empty++
		}
	}
	if len(diffs) > 0 {
		result.Differ = append(result.Differ, comparison{q.where, q.expr, diffs})
	}
	return nil
}

func errText(err error) string {
	if err == nil {
		return "no error"
	}
	return err.Error()
}
