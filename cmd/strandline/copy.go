package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/spf13/cobra"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/samplediff"
	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/cmd/strandline/remotedata"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// copyFlags are the flags of the copy command.
type copyFlags struct {
	client.Client // the source
	sampleSelection
	to               client.Client // its URL is the write endpoint
	queryURL         string
	externalLabels   string
	ignore           []string // labels
	tolerance        float64  // relative
	verifyWait       time.Duration
	noVerify, dryRun bool
	restart          bool
}

func newCopy() *cobra.Command {
	var f copyFlags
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
		PreRunE: exclusiveFlags("no-verify", "to-query-url", "verify-wait", "tolerance", "ignore-label", "restart"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	fl := cmd.Flags()
	addClientFlags(cmd, fl, "URL of the server to copy from", &f.Client, &f.to)
	fl.Var((*serverURL)(&f.to.URL), "to", "URL of the destination's remote write endpoint, including its path; may contain user:password@")
	fl.Var((*serverURL)(&f.queryURL), "to-query-url", "base URL of the destination's query API; may contain user:password@ (default: --to without /api/v1/write)")
	fl.StringVar(&f.to.TokenFile, "to-token-file", "", "file that contains a bearer token for --to and --to-query-url")
	fl.Var((*headerFlag)(&f.to.Header), "to-header", `HTTP header to send to --to and --to-query-url, such as "X-Scope-OrgID: team-a"; can be repeated`)
	f.sampleSelection.register(fl, "copy", "now")
	fl.StringVar(&f.externalLabels, "external-labels", "", "keep to add the server's external labels to the series, or drop to copy them as they are stored; required if the server has any")
	fl.StringSliceVar(&f.ignore, "ignore-label", nil, "labels that the destination adds to every series, such as tenant_id in Thanos")
	fl.Float64Var(&f.tolerance, "tolerance", 0, "allowed relative difference of a value at the destination, such as 0.01 for 1%; the rounding of VictoriaMetrics is always allowed")
	fl.DurationVar(&f.verifyWait, "verify-wait", time.Minute, "maximum time that the destination needs to make a written sample readable")
	fl.BoolVar(&f.noVerify, "no-verify", false, "do not read the destination: send all samples, including those that it already has, and verify none")
	fl.BoolVar(&f.restart, "restart", false, "forget the differences of earlier runs, and treat the samples that the destination has as its own")
	fl.BoolVar(&f.dryRun, "dry-run", false, "report how many samples would be sent, and which ones the destination cannot represent")
	_ = cmd.MarkFlagRequired("to") // the flag exists
	return cmd
}

func (f *copyFlags) run(ctx context.Context, out, errOut io.Writer) error {
	selection, err := f.options(time.Now())
	if err != nil {
		return err
	}
	source, err := f.openSource(ctx, selection)
	if err != nil {
		return err
	}
	external := maps.Clone(source.ExternalLabels())
	if f.externalLabels == "drop" {
		dropExternalLabels(source)
	}
	o := samplediff.CopyOptions{Options: samplediff.Options{Ranges: source.Ranges(), Tolerance: f.tolerance}, Source: source, VerifyWait: f.verifyWait}
	if !f.noVerify {
		destination, err := f.queryClient()
		if err != nil {
			return err
		}
		if o.Destination, err = f.openDestination(ctx, destination, selection, errOut); err != nil {
			return err
		}
		if err := f.checkLabelChoice(ctx, external, destination, errOut); err != nil {
			return err
		}
		o.Source = &boundsFollower{source: source, destination: destination, spellings: map[boundLabel][]string{}}
	}
	if o.Journal, err = f.openJournal(); err != nil {
		return fmt.Errorf("cannot read the state of earlier runs: %w", err)
	}
	progress, end := progressOfRanges(o.Ranges, errOut)
	o.Progress = progress
	o.Verifying = func() {
		end()
		fmt.Fprintln(errOut, "verifying the samples at the destination")
	}
	sending := remotewrite.ClientOptions(&f.to, f.to.URL, f.to.Patience())
	sending.MaxSamples = 10_000
	sender := remotewrite.NewSender(sending)
	if !f.dryRun {
		o.Sender = sender
	}
	result, err := samplediff.Copy(ctx, o)
	end()
	if err != nil {
		return fmt.Errorf("the copy is incomplete; correct the error and run the same command again: %w", err)
	}
	if result.Samples == 0 {
		return errors.New("found no samples to copy: check --match, --start, --end and the credentials")
	}
	report := copyReport{CopyResult: result, destination: o.Destination, protocol: sender.Protocol(), dryRun: f.dryRun}
	metadataErr := f.copyMetadata(ctx, source, sender, &report)
	for _, note := range source.Notes() {
		fmt.Fprintln(errOut, "note:", note)
	}
	report.writeNotes(errOut)
	return errors.Join(report.write(out), report.verdict(), source.Skipped(), metadataErr)
}

// openJournal returns nil if the command verifies nothing. Runs with another time range or tolerance share the journal.
func (f *copyFlags) openJournal() (*samplediff.Journal, error) {
	if f.noVerify || f.dryRun {
		return nil, nil
	}
	journal, err := samplediff.OpenJournal(statePath("copy", f.URL, f.to.URL, (*headerFlag)(&f.to.Header).String(), f.match, f.externalLabels))
	if err == nil && f.restart {
		err = journal.Clear()
	}
	return journal, err
}

// openSource requires a decision on external labels, because the wrong one splits every series at the destination.
func (f *copyFlags) openSource(ctx context.Context, selection remotedata.Options) (*remotedata.Server, error) {
	source, err := openSamples(ctx, &f.Client, selection)
	if err != nil {
		return nil, err
	}
	if source.HidesConfig() && f.externalLabels != "keep" {
		return nil, errors.New("the credentials cannot read the server's external labels: use credentials without a scope, " +
			"or specify --external-labels keep to copy the series of the scope with any such labels")
	}
	switch external := source.ExternalLabels(); f.externalLabels {
	case "keep", "drop":
	case "":
		if len(external) > 0 {
			return nil, fmt.Errorf("the server has the external labels %s: specify --external-labels keep if the destination receives "+
				"new samples through remote_write, or --external-labels drop if it scrapes them", labels.FromMap(external))
		}
	default:
		return nil, fmt.Errorf("--external-labels: expected keep or drop, got %q", f.externalLabels)
	}
	return source, nil
}

// queryURLRemedy is the advice if the destination cannot be read.
const queryURLRemedy = "set --to-query-url to the base URL of its query API, or pass --no-verify"

// queryClient returns a client of the destination's query API.
func (f *copyFlags) queryClient() (*client.Client, error) {
	if f.queryURL != "" {
		return f.to.Derive(f.queryURL, f.to.TokenFile), nil
	}
	base, ok := strings.CutSuffix(f.to.URL, "/api/v1/write")
	if !ok {
		return nil, errors.New("cannot read the destination, because --to does not end in /api/v1/write: " + queryURLRemedy)
	}
	return f.to.Derive(base, f.to.TokenFile), nil
}

func (f *copyFlags) openDestination(ctx context.Context, destination *client.Client, selection remotedata.Options, errOut io.Writer) (*samplediff.Server, error) {
	selection.Match = withCountSeries(selection.Match)
	selection.AllowQueries = true
	selection.SkipExemplars = true
	s, err := openSamples(ctx, destination, selection)
	if err != nil {
		return nil, fmt.Errorf("cannot read the destination: %w; %s", err, queryURLRemedy)
	}
	if s.IsStrandline() {
		fmt.Fprintln(errOut, "note: the destination is a Strandline server; import --from also preserves downsampled data and delta temporality")
	}
	dropExternalLabels(s)
	return new(diffServer(s, f.ignore, nil)), nil
}

// withCountSeries extends the matchers of metric names to NAME_count, by which a converted histogram is verified.
func withCountSeries(match []*labels.Matcher) []*labels.Matcher {
	match = slices.Clone(match)
	for i, m := range match {
		if m.Name != commonmodel.MetricNameLabel || m.Type != labels.MatchEqual && m.Type != labels.MatchRegexp {
			continue
		}
		pattern := m.Value
		if m.Type == labels.MatchEqual {
			pattern = regexp.QuoteMeta(pattern)
		}
		if extended, err := labels.NewMatcher(labels.MatchRegexp, m.Name, "(?:"+pattern+")(?:_count)?"); err == nil {
			match[i] = extended
		}
	}
	return match
}

// copyMetadata sends the metric metadata, except for the entries that record delta temporality.
func (f *copyFlags) copyMetadata(ctx context.Context, source *remotedata.Server, sender *remotewrite.Sender, report *copyReport) error {
	err := source.ReadMetadata(ctx, func(b *model.Batch) error {
		var portable model.Batch
		for _, m := range b.Metadata {
			if temporality.IsDeltaKey(m.Metric) {
				report.deltaMetrics = append(report.deltaMetrics, temporality.Metric(m.Metric))
			} else {
				portable.Metadata = append(portable.Metadata, m)
			}
		}
		if f.dryRun {
			return nil
		}
		res, err := sender.Send(ctx, &portable)
		report.Responses.Add(res)
		return err
	})
	if err != nil {
		return fmt.Errorf("the metric metadata was not copied: %w", err)
	}
	return nil
}
