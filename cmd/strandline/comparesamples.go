package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/samplediff"
	"github.com/strandline-db/strandline/cmd/strandline/remotedata"
	"github.com/strandline-db/strandline/shard/model"
)

// compareSamplesFlags are the flags of compare --samples.
type compareSamplesFlags struct {
	sampleSelection
	enabled, ignoreExtra bool
}

func (f *compareSamplesFlags) register(fl *pflag.FlagSet) {
	fl.BoolVar(&f.enabled, "samples", false, "compare the raw samples of both servers instead of query results")
	fl.BoolVar(&f.ignoreExtra, "ignore-extra-series", false, "with --samples, accept series that only this server has, such as its own metrics")
	f.sampleSelection.register(fl, "compare with --samples", "two minutes ago, so that both servers have the samples")
}

// runSamples compares the raw samples of both servers.
func (f *compareFlags) runSamples(ctx context.Context, out, errOut io.Writer) error {
	selection, err := f.samples.options(time.Now().Add(-compareDelay))
	if err != nil {
		return err
	}
	selection.AllowQueries = true
	selection.SkipExemplars = true
	here, err := openSamples(ctx, &f.Client, selection)
	if err != nil {
		return err
	}
	there, err := openSamples(ctx, &f.with, selection)
	if err != nil {
		return err
	}
	f.end = time.UnixMilli(selection.MaxT)
	splitErr := f.checkExternalLabels(ctx, there.ExternalLabels(), errOut)
	result, err := f.compareSamples(ctx, here, there, errOut)
	if err != nil {
		return err
	}
	noteCount(errOut, result.Downsampled, "samples were not compared, because a server has downsampled them; the samples that it kept were compared")
	noteCount(errOut, result.Unsupported, "NaN values and stale markers were not compared, because a server does not return them")
	if here.UsesQueries() || there.UsesQueries() {
		fmt.Fprintln(errOut, "note: a server lacks remote read, so native histograms were compared only by their count and sum")
	}
	writeErr := f.write(out, result, func() error { return writeComparedSamples(out, result) })
	return errors.Join(writeErr, here.Skipped(), there.Skipped(), splitErr, samplesVerdict(result))
}

func (f *compareFlags) compareSamples(ctx context.Context, here, there *remotedata.Server, errOut io.Writer) (*samplediff.Comparison, error) {
	dropExternalLabels(here)
	dropExternalLabels(there)
	ranges := there.Ranges()
	if !f.samples.ignoreExtra {
		ranges = append(ranges, here.Ranges()...)
		slices.SortFunc(ranges, func(a, b model.TimeRange) int { return cmp.Compare(a.MinT, b.MinT) })
		ranges = slices.Compact(ranges)
	}
	progress, end := progressOfRanges(ranges, errOut)
	defer end()
	return samplediff.Compare(ctx, samplediff.CompareOptions{
		Options:           samplediff.Options{Ranges: ranges, Tolerance: f.tolerance, Progress: progress},
		Reference:         diffServer(there, f.ignore, there.ExternalLabels()),
		Tested:            diffServer(here, f.ignore, there.ExternalLabels()),
		IgnoreExtraSeries: f.samples.ignoreExtra,
	})
}

func writeComparedSamples(w io.Writer, c *samplediff.Comparison) error {
	writeSampleDifferences(w, &c.Differences, "this server", "the other server")
	n := c.Differences.Samples
	_, err := fmt.Fprintf(w, "%d samples match, %d are missing, %d are extra, %d have different values, %d are in split series\n",
		c.Equal, n[samplediff.Missing], n[samplediff.Extra], n[samplediff.Value], n[samplediff.Split])
	return err
}

// samplesVerdict returns an error unless a comparison proves that the servers have the same samples.
func samplesVerdict(c *samplediff.Comparison) error {
	switch {
	case c.Differences.Total() > 0:
		return errors.New("the samples differ; see `strandline manual compare`")
	case c.Equal == 0:
		return fmt.Errorf("%w: neither server has samples in the selection; check --match, --start, --end and the credentials", errNothingCompared)
	}
	return nil
}
