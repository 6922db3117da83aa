package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/samplediff"
	"github.com/strandline-db/strandline/shard/model"
)

// CompareSamples compares the raw samples of two servers and prints the differences. It fails if there are any.
func CompareSamples(ctx context.Context, console Console, o CompareOptions) error {
	c := &comparer{CompareOptions: o, console: console}
	out, errOut := console.Out, console.Err
	selection, err := c.Selection.remoteOptions(time.Now().Add(-compareDelay))
	if err != nil {
		return err
	}
	selection.AllowQueries = true
	selection.SkipExemplars = true
	here, err := openSamples(ctx, c.Tested, selection)
	if err != nil {
		return err
	}
	there, err := openSamples(ctx, c.Reference, selection)
	if err != nil {
		return err
	}
	c.end = time.UnixMilli(selection.MaxT)
	splitErr := c.checkExternalLabels(ctx, there.ExternalLabels(), errOut)
	result, err := c.compareSamples(ctx, here, there)
	if err != nil {
		return err
	}
	noteCount(errOut, result.Downsampled, "samples were not compared, because a server has downsampled them; the samples that it kept were compared")
	noteCount(errOut, result.Unsupported, "NaN values and stale markers were not compared, because a server does not return them")
	if here.UsesQueries() || there.UsesQueries() {
		fmt.Fprintln(errOut, "note: a server lacks remote read, so native histograms were compared only by their count and sum")
	}
	writeErr := c.write(out, result, func() error { return writeComparedSamples(out, result) })
	return errors.Join(writeErr, here.Skipped(), there.Skipped(), splitErr, samplesVerdict(result))
}

func (c *comparer) compareSamples(ctx context.Context, here, there *sampleSource) (*samplediff.Comparison, error) {
	dropExternalLabels(here)
	dropExternalLabels(there)
	if !slices.Contains(c.IgnoreLabels, model.OperatorReplicaLabel) {
		if _, err := alignOperatorReplicas(ctx, there, here); err != nil {
			return nil, err
		}
	}

	ranges := there.Ranges()
	if !c.IgnoreExtraSeries {
		ranges = append(ranges, here.Ranges()...)
		slices.SortFunc(ranges, func(a, b model.TimeRange) int { return cmp.Compare(a.MinT, b.MinT) })
		ranges = slices.Compact(ranges)
	}
	varying := slices.Concat(c.IgnoreLabels, here.varyingLabels(), there.varyingLabels())
	progress, end := c.console.progressOfRanges(ranges)
	defer end()
	return samplediff.Compare(ctx, samplediff.CompareOptions{
		Options:           samplediff.Options{Ranges: ranges, Tolerance: c.Tolerance, VaryingLabels: varying, Progress: progress},
		Reference:         diffServer(there, c.IgnoreLabels, there.ExternalLabels()),
		Tested:            diffServer(here, c.IgnoreLabels, there.ExternalLabels()),
		IgnoreExtraSeries: c.IgnoreExtraSeries,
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
		return errors.New("the samples differ; see `strandline manual migration`")
	case c.Equal == 0:
		return fmt.Errorf("%w: neither server has samples in the selection; check --match, --start, --end and the credentials", errNothingCompared)
	}
	return nil
}
