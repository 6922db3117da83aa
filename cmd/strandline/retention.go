package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"slices"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/strandline-db/strandline/cmd/strandline/internal/admin"
	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/textfile"
)

// retentionFlags are the flags of the retention command.
type retentionFlags struct {
	queryFlags
	file, retention, bytes string
}

func newRetention() *cobra.Command {
	var f retentionFlags
	cmd := &cobra.Command{
		Use:   "retention",
		Short: "Show what each retention rule would remove, without changing anything",
		Long: `Show the series, samples and bytes that each retention rule would remove from a running server or its
cluster. This is a dry run. It evaluates the server's own settings, or predicts a reload with the file given by --config:
the server's flags override the file, and a setting that is absent keeps its recorded value.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runRetention(cmd, &f) },
	}
	f.clusterFlags(cmd)
	cmd.Flags().StringVar(&f.file, "config", "", "configuration file whose retention, retention-rules and retention-bytes are evaluated")
	cmd.Flags().StringVar(&f.retention, "retention", "", "retention of the series that match no rule (overrides --config and the server's settings)")
	cmd.Flags().StringVar(&f.bytes, "retention-bytes", "", "limit on the size of a node's blocks (overrides --config and the server's settings)")
	cmd.AddCommand(newRetentionConfirm())
	return cmd
}

// proposal returns the parameters that describe the proposed settings. They include only the retention settings of the
// configuration file, because it may contain secrets.
func (f *retentionFlags) proposal() (url.Values, error) {
	form := url.Values{"retention": {f.retention}}
	if f.bytes != "" {
		form.Set("bytes", f.bytes)
	}
	if f.file == "" {
		return form, nil
	}

	data, err := textfile.Read(f.file)
	if err != nil {
		return nil, err
	}
	c, err := config.Load(data, nil)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", f.file, err)
	}
	form.Set("config", c.RetentionYAML())
	return form, nil
}

// dryRun sends the request.
func (f *retentionFlags) dryRun(ctx context.Context) (*client.Response, error) {
	form, err := f.proposal()
	if err != nil {
		return nil, err
	}
	return f.Query(ctx, "/api/v1/admin/retention/dry_run", form)
}

func runRetention(cmd *cobra.Command, f *retentionFlags) error {
	a, err := f.dryRun(cmd.Context())
	if err != nil {
		return err
	}
	if f.format == "json" {
		return writeJSON(cmd.OutOrStdout(), a)
	}
	var p admin.RetentionPreview
	if err := json.Unmarshal(a.Data, &p); err != nil {
		return err
	}
	for _, warning := range a.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", warning)
	}
	return writeRetention(cmd.OutOrStdout(), &p)
}

func writeRetention(w io.Writer, p *admin.RetentionPreview) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	downsamples := slices.ContainsFunc(p.Rules, func(r admin.RulePreview) bool { return r.DownsampleAfter != "" })
	endRow := func(after, samples any) {
		if downsamples {
			fmt.Fprintf(t, "\t%v\t%v", after, samples)
		}
		fmt.Fprintln(t)
	}
	fmt.Fprint(t, "RULE\tKEEP\tMATCHED\tSERIES\tSAMPLES\tBYTES")
	endRow("DOWNSAMPLE-AFTER", "DOWNSAMPLED")
	for _, r := range p.Rules {
		if r.Keep == "0" {
			r.Keep = "forever"
		}
		fmt.Fprintf(t, "%s\t%s\t%d\t%d\t%d\t% .1f", cmp.Or(r.Match, "(all other series)"), r.Keep, r.MatchedSeries, r.Series, r.Samples, decor.SizeB1024(r.Bytes))
		endRow(cmp.Or(r.DownsampleAfter, "never"), r.Downsampled)
	}
	return t.Flush()
}
