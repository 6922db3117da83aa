package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate"
)

// compareFlags are the flags of the compare command.
type compareFlags struct {
	migrate.CompareOptions
	format  string
	samples bool
}

func newCompare() *cobra.Command {
	f := compareFlags{CompareOptions: migrate.CompareOptions{Tested: &client.Client{}, Reference: &client.Client{}}}
	cmd := &cobra.Command{
		Use:   "compare --with URL [FILE...]",
		Short: "Compare the query results or the raw samples of two servers",
		Long: `Run the same queries on this server and another one, and list every series, value and error that differs.
The queries come from rule files and dashboards, including Grafana dashboards. Without a rule file, the other
server's rules are used. If a result is equal, this server must also have the series that the query reads.
Both servers are requested to ignore start timestamps, as Prometheus does by default.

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
			f.Files = args
			f.JSON = f.format == "json"
			if f.samples {
				return migrate.CompareSamples(cmd.Context(), consoleOf(cmd), f.CompareOptions)
			}
			return migrate.CompareQueries(cmd.Context(), consoleOf(cmd), f.CompareOptions)
		},
	}
	fl := cmd.Flags()
	addClientFlags(cmd, fl, "URL of the server", f.Tested, f.Reference)
	fl.Var((*serverURL)(&f.Reference.URL), "with", "URL of the server to compare with; may contain user:password@")
	fl.StringVar(&f.Reference.TokenFile, "with-token-file", "", "file that contains a bearer token for --with")
	fl.Var((*headerFlag)(&f.Reference.Header), "with-header", `HTTP header to send to --with, such as "X-Scope-OrgID: team-a"; can be repeated`)
	formatFlag(fl, &f.format, "table", "output format: table or json")
	fl.StringVar(&f.Times.End, "time", "", "end of the range, as RFC 3339 or Unix seconds, rounded down to a step (default: two minutes ago, so that both servers have the samples)")
	fl.StringVar(&f.Times.Range, "range", "1h", "length of the range, which ends at --time")
	fl.StringVar(&f.Times.Step, "step", "1m", "query resolution step")
	fl.Float64Var(&f.Tolerance, "tolerance", 0, "allowed difference relative to the larger value, such as 0.01 for 1%; sums may always differ in their last bits")
	fl.StringSliceVar(&f.IgnoreLabels, "ignore-label", nil, "labels to ignore because only one server adds them; Prometheus' external labels are detected automatically")
	fl.StringSliceVar(&f.Features, "promql-features", nil, "PromQL features to enable, as for serve")
	fl.BoolVar(&f.samples, "samples", false, "compare the raw samples of both servers instead of query results")
	fl.BoolVar(&f.IgnoreExtraSeries, "ignore-extra-series", false, "with --samples, accept series that only this server has, such as its own metrics")
	addSelectionFlags(fl, &f.Selection, "compare with --samples", "two minutes ago, so that both servers have the samples")
	_ = cmd.MarkFlagRequired("with") // The flag is defined above.
	return cmd
}

// check rejects invalid flags, and those that have no effect in the selected mode.
func (f *compareFlags) check(given *pflag.FlagSet, files []string) error {
	if f.format != "table" && f.format != "json" {
		return fmt.Errorf("unknown format: expected table or json, got %q", f.format)
	}
	if !f.samples {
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
