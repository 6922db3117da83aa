package main

import (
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
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/query"
)

// compareFlags are the flags of the compare command.
type compareFlags struct {
	queryFlags           // the server under test, and the time range
	with       apiClient // the reference server
	ignore     []string  // labels
	tolerance  float64   // relative
	features   []string  // of PromQL
	parser     parser.Parser
	end        time.Time
}

func newCompare() *cobra.Command {
	var f compareFlags
	cmd := &cobra.Command{
		Use:   "compare --with URL [FILE...]",
		Short: "Run the same queries on two servers and list the differences",
		Long: `Run the same queries on this server and another one, and list every series, value and error that differs.
The queries come from rule files and dashboards, including Grafana dashboards. Without a rule file, the other
server's rules are used. The exit status is 1 if any result differs, or if both servers reject a query so that
it cannot be compared.`,
		Example: `  strandline compare --with http://prometheus:9090
  strandline compare --with http://prometheus:9090 rules/*.yml dashboards/*.json --range 1d --step 5m`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.run(cmd.Context(), args, cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	fl := cmd.Flags()
	serverFlag(fl, &f.server, "http://127.0.0.1:9595", "URL of the server; may contain user:password@")
	fl.StringVar(&f.token, "token-file", "", "file that contains a bearer token")
	fl.Var((*serverURL)(&f.with.server), "with", "URL of the server to compare with; may contain user:password@")
	fl.StringVar(&f.with.token, "with-token-file", "", "file that contains a bearer token for --with")
	fl.Var(&f.with.headers, "with-header", `HTTP header to send to --with, such as "X-Scope-OrgID: team-a"; can be repeated`)
	formatFlag(fl, &f.format, "table", "output format: table or json")
	fl.StringVar(&f.at, "time", "", "end of the range, as RFC 3339 or Unix seconds, rounded down to a step (default: two minutes ago, so that both servers have the samples)")
	fl.StringVar(&f.over, "range", "1h", "length of the range, which ends at --time")
	fl.StringVar(&f.step, "step", "1m", "query resolution step")
	fl.Float64Var(&f.tolerance, "tolerance", 0, "allowed difference relative to the larger value, such as 0.01 for 1%; sums may always differ in their last bits")
	fl.StringSliceVar(&f.ignore, "ignore-label", nil, "labels to ignore because only one server adds them; Prometheus' external labels are detected automatically")
	fl.StringSliceVar(&f.features, "promql-features", nil, "PromQL features to enable, as for serve")
	_ = cmd.MarkFlagRequired("with") // there is such a flag
	return cmd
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
	write, ok := map[string]func(io.Writer, *compared) error{"table": writeCompared, "json": func(w io.Writer, c *compared) error {
		e := json.NewEncoder(w)
		e.SetIndent("", "  ")
		return e.Encode(c)
	}}[f.format]
	if !ok {
		return fmt.Errorf("unknown format: expected table or json, got %q", f.format)
	}
	if err := f.prepare(time.Now()); err != nil {
		return err
	}
	list, notes, err := f.gather(ctx, files)
	for _, n := range notes {
		fmt.Fprintln(errOut, "note:", n)
	}
	if err != nil {
		return err
	}
	if len(list) == 0 {
		return errors.New("no queries to compare: specify rule files or dashboards")
	}
	if added := f.externalLabels(ctx); len(added) > 0 {
		names := slices.Sorted(maps.Keys(added))
		fmt.Fprintln(errOut, "note: ignoring the external labels of the other server:", names)
		f.ignore = append(f.ignore, names...)
	}
	result := &compared{Differ: []comparison{}}
	for _, q := range list {
		if err := f.compare(ctx, q, result); err != nil {
			return err
		}
	}
	errs := []error{write(out, result)}
	if len(result.Differ) > 0 {
		errs = append(errs, fmt.Errorf("%w for %d of %d expressions", errDiffer, len(result.Differ), result.Queries))
	}
	if result.Failed > 0 {
		errs = append(errs, fmt.Errorf("%d of %d expressions were not compared because both servers rejected them", result.Failed, result.Queries))
	}
	return errors.Join(errs...)
}

// prepare reads what the flags say of PromQL and time.
func (f *compareFlags) prepare(now time.Time) error {
	o := &query.Options{}
	if err := o.Enable(f.features...); err != nil {
		return err
	}
	f.parser, f.end = query.NewParser(o), now.Add(-2*time.Minute)
	if f.at != "" {
		var err error
		if f.end, err = parseTime(f.at); err != nil {
			return fmt.Errorf("--time: %w", err)
		}
	}
	step, err := model.ParseDuration(f.step)
	if err != nil || step == 0 {
		return fmt.Errorf("--step: expected a duration such as 1m, got %q", f.step)
	}
	ms := time.Duration(step).Milliseconds()
	f.end = time.UnixMilli(f.end.UnixMilli() / ms * ms) // VictoriaMetrics would do it by itself
	f.at = unix(f.end)
	_, _, err = f.form("", now)
	return err
}

// compare asks both servers one expression.
func (f *compareFlags) compare(ctx context.Context, q asked, result *compared) error {
	path, form, err := f.form(q.expr, f.end)
	if err != nil {
		return err
	}
	var got, want *apiResponse
	var gotErr, wantErr error
	var both errgroup.Group
	both.Go(func() error { got, gotErr = f.postForm(ctx, path, form); return nil })
	both.Go(func() error { want, wantErr = f.with.postForm(ctx, path, form); return nil })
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
		a, err1 := got.series()
		b, err2 := want.series()
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		if len(a)+len(b) == 0 {
			result.Empty++
		}
		tolerance := f.tolerance
		if sums(f.parser, q.expr) {
			tolerance = max(tolerance, lastBits)
		}
		diffs = compareSeries(a, b, f.ignore, tolerance)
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
