package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate"
)

func newCopy() *cobra.Command {
	f := migrate.CopyOptions{Source: &client.Client{}, To: &client.Client{}}
	cmd := &cobra.Command{
		Use:   "copy --to URL",
		Short: "Copy the samples of a running server to any remote write receiver, and verify them",
		Long: `Copy the samples, exemplars and metadata of a running server to a remote write receiver, such as Prometheus,
VictoriaMetrics, Mimir or Thanos. The command uses remote write 2.0 or 1.0, whichever the receiver supports, reports
the data that the receiver cannot represent, and reads every sample back to verify it.

Only the samples that the destination lacks are sent, so run the same command again to resume or to catch up. Periods
in which the destination has its own samples of a series are skipped.

The exit status is 1 if a sample is missing or different afterwards, including one that an earlier run has sent, or
if no sample was verified.`,
		Example: `  strandline copy --to http://victoria:8428/api/v1/write
  strandline copy --to http://mimir:8080/api/v1/push --to-query-url http://mimir:8080/prometheus --to-header 'X-Scope-OrgID: team-a'`,
		Args:    cobra.NoArgs,
		PreRunE: exclusiveFlags("no-verify", "to-query-url", "verify-wait", "tolerance", "ignore-label", "accept-existing"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return migrate.Copy(cmd.Context(), consoleOf(cmd), &f)
		},
	}
	fl := cmd.Flags()
	addClientFlags(cmd, fl, "URL of the server to copy from", f.Source, f.To)
	fl.Var((*serverURL)(&f.To.URL), "to", "URL of the destination's remote write endpoint, including its path; may contain user:password@")
	fl.Var((*serverURL)(&f.QueryURL), "to-query-url", "base URL of the destination's query API; may contain user:password@ (default: --to without /api/v1/write)")
	fl.StringVar(&f.To.TokenFile, "to-token-file", "", "file that contains a bearer token for --to and --to-query-url")
	fl.Var((*headerFlag)(&f.To.Header), "to-header", `HTTP header to send to --to and --to-query-url, such as "X-Scope-OrgID: team-a"; can be repeated`)
	addSelectionFlags(fl, &f.Selection, "copy", "now")
	fl.StringVar(&f.ExternalLabels, "external-labels", "", "keep to add the server's external labels to the series, or drop to copy them as they are stored (default: as the destination has the same series)")
	fl.StringSliceVar(&f.IgnoreLabels, "ignore-label", nil, "labels that the destination adds to every series, such as tenant_id in Thanos")
	fl.Float64Var(&f.Tolerance, "tolerance", 0, "allowed relative difference of a value at the destination, such as 0.01 for 1%; the rounding of VictoriaMetrics is always allowed")
	fl.DurationVar(&f.VerifyWait, "verify-wait", time.Minute, "maximum time that the destination needs to make a written sample readable")
	fl.BoolVar(&f.NoVerify, "no-verify", false, "do not read the destination: send all samples, including those that it already has, and verify none")
	fl.BoolVar(&f.AcceptExisting, "accept-existing", false, "treat the samples that the destination already has as its own, even if their values or external labels differ from this server's")
	fl.BoolVar(&f.DryRun, "dry-run", false, "report how many samples would be sent, and which ones the destination cannot represent")
	_ = cmd.MarkFlagRequired("to") // the flag exists
	return cmd
}
