package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/remotedata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/samplediff"
	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// CopyOptions are the flags of the copy command.
type CopyOptions struct {
	Source *client.Client
	Selection
	To             *client.Client // its URL is the write endpoint
	QueryURL       string         // of the destination; default: derived from To
	ExternalLabels string         // keep, drop, or else as at the destination
	IgnoreLabels   []string
	Tolerance      float64 // relative
	VerifyWait     time.Duration

	NoVerify, DryRun, AcceptExisting bool
}

// Copy sends the samples that a remote write receiver lacks, and verifies them.
func Copy(ctx context.Context, console Console, o *CopyOptions) error {
	return copier{o}.run(ctx, console)
}

// copier runs one copy.
type copier struct{ *CopyOptions }

func (c copier) run(ctx context.Context, console Console) error {
	out, errOut := console.Out, console.Err
	selection, err := c.remoteOptions(time.Now())
	if err != nil {
		return err
	}
	source, err := c.openSource(ctx, selection)
	if err != nil {
		return err
	}
	o := samplediff.CopyOptions{
		Options: samplediff.Options{Ranges: source.Ranges(), Tolerance: c.Tolerance},
		Source:  source, VerifyWait: c.VerifyWait, ReplicaLabel: source.replicaLabel,
	}
	var destination *sampleSource
	if !c.NoVerify {
		if destination, err = c.openDestination(ctx, selection, errOut); err != nil {
			return err
		}
		o.Destination = new(diffServer(destination, c.IgnoreLabels, nil))
		o.IsOwn = c.ownSeries(ctx, destination)
		o.VaryingLabels = destination.varyingLabels()
	}
	if err := c.continueSeries(ctx, source, destination, errOut); err != nil {
		return err
	}
	o.VaryingLabels = slices.Concat(c.IgnoreLabels, source.varyingLabels(), o.VaryingLabels)

	progress, end := console.progressOfRanges(o.Ranges)
	o.Progress = progress
	o.Verifying = func() {
		end()
		fmt.Fprintln(errOut, "verifying the samples at the destination")
	}
	sending := remotewrite.ClientOptions(c.To, c.To.URL, c.To.Patience())
	sending.MaxSamples = 10_000
	sender := remotewrite.NewSender(sending)
	if !c.DryRun {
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
	report := copyReport{CopyResult: result, destination: o.Destination, protocol: sender.Protocol(), replicaLabel: source.replicaLabel, dryRun: c.DryRun}
	metadataErr := c.copyMetadata(ctx, source, sender, &report)
	for _, note := range source.Notes() {
		fmt.Fprintln(errOut, "note:", note)
	}
	report.writeNotes(errOut)
	return errors.Join(report.write(out), report.verdict(), source.Skipped(), metadataErr)
}

func (c copier) openSource(ctx context.Context, selection remotedata.Options) (*sampleSource, error) {
	if err := checkChoice("external-labels", c.ExternalLabels, choiceAuto, choiceKeep, choiceDrop); err != nil {
		return nil, err
	}
	source, err := openSamples(ctx, c.Source, selection)
	if err != nil {
		return nil, err
	}
	if source.HidesConfig() && c.ExternalLabels != choiceKeep {
		return nil, errors.New("the credentials cannot read the server's external labels: use credentials without a scope, " +
			"or specify --external-labels keep to copy the series of the scope with any such labels")
	}
	return source, nil
}

// queryURLRemedy is the advice if the destination cannot be read.
const queryURLRemedy = "set --to-query-url to the base URL of its query API, or pass --no-verify"

// queryClient returns a client of the destination's query API.
func (c copier) queryClient() (*client.Client, error) {
	if c.QueryURL != "" {
		return c.To.Derive(c.QueryURL, c.To.TokenFile), nil
	}
	base, ok := strings.CutSuffix(c.To.URL, "/api/v1/write")
	if !ok {
		return nil, errors.New("cannot read the destination, because --to does not end in /api/v1/write: " + queryURLRemedy)
	}
	return c.To.Derive(base, c.To.TokenFile), nil
}

func (c copier) openDestination(ctx context.Context, selection remotedata.Options, errOut io.Writer) (*sampleSource, error) {
	destination, err := c.queryClient()
	if err != nil {
		return nil, err
	}
	selection.Match = withCountSeries(selection.Match)
	selection.AllowQueries = true
	selection.SkipExemplars = true
	s, err := openSamples(ctx, destination, selection)
	if err != nil {
		return nil, fmt.Errorf("cannot read the destination: %w; %s", err, queryURLRemedy)
	}
	if s.IsStrandline() {
		fmt.Fprintln(errOut, "note: the destination is a Strandline server; import --from also preserves downsampled data")
	}
	dropExternalLabels(s)
	return s, nil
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

// copyMetadata sends the metric metadata. Only Strandline gets the entries that record delta temporality, and their owners.
func (c copier) copyMetadata(ctx context.Context, source *sampleSource, sender *remotewrite.Sender, report *copyReport) error {
	toStrandline := report.destination != nil && report.destination.HasTemporality
	err := source.ReadMetadata(ctx, func(b *model.Batch) error {
		var portable model.Batch
		for _, m := range b.Metadata {
			metric := temporality.Metric(m.Metric)
			switch {
			case toStrandline:
				portable.Metadata = append(portable.Metadata, m)
			case !temporality.IsDeltaKey(m.Metric):
				m.Metric = metric
				portable.Metadata = append(portable.Metadata, m)
			case !slices.Contains(report.deltaMetrics, metric): // Several teams can send its deltas.
				report.deltaMetrics = append(report.deltaMetrics, metric)
			}
		}
		if c.DryRun {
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
