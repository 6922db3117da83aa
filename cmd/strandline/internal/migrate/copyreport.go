package migrate

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/samplediff"
	"github.com/strandline-db/strandline/cmd/strandline/internal/remotewrite"
)

// copyReport is the outcome of the copy command.
type copyReport struct {
	*samplediff.CopyResult
	destination  *samplediff.Server // nil if it was not read
	protocol     remotewrite.Protocol
	deltaMetrics []string
	replicaLabel string
	dryRun       bool
}

// writeNotes prints everything that the destination does not have in the same form as the source.
func (r *copyReport) writeNotes(w io.Writer) {
	noteCount(w, r.Overlapping, "samples are skipped and not verified, because the destination has its own samples of their series at that time")
	noteCount(w, r.Interleaved, "samples are added between the destination's own, because those are too sparse to prove an overlap; "+
		"sum_over_time counts both, unless --end or --match excludes them")
	noteCount(w, r.Redundant, "samples of HA replicas overlap with the same series without the label %[1]s, which is copied too; "+
		`sums at the destination can count it as another replica, unless --match '{%[1]s!=""}' excludes it`, r.replicaLabel)
	noteCount(w, r.Differences.Samples[samplediff.Value], "samples have another value at the destination; if it rounds values, set --tolerance; "+
		"if it has scraped or recorded them itself, set --accept-existing")
	noteCount(w, r.Estimates, "samples are estimates for downsampled data, which the destination cannot distinguish from real samples")
	noteCount(w, r.NaN, "NaN values are skipped, because the destination does not store them")
	noteCount(w, r.Converted, "native histograms are verified only by NAME_count, because VictoriaMetrics converts them to NAME_count, NAME_sum and NAME_bucket; "+
		"its older releases discard them")
	noteCount(w, r.StaleMarkers, "stale markers cannot be verified, because the destination lacks remote read")
	noteCount(w, r.Responses.StartTimestamps, "start timestamps were omitted, because the destination supports only remote write 1.0")
	noteCount(w, r.Responses.Written.Exemplars, "exemplars were sent, but are not verified; VictoriaMetrics discards them, and others keep only the newest")
	noteCount(w, r.Responses.Rejected.Exemplars, "exemplars were rejected")
	if len(r.deltaMetrics) > 0 {
		noteCount(w, len(r.deltaMetrics), "metrics have delta temporality, such as %s; at the destination, use sum_over_time for them instead of rate or increase",
			slices.Min(r.deltaMetrics))
	}
	if r.destination != nil && r.destination.Fidelity == samplediff.VictoriaMetrics {
		fmt.Fprintln(w, "note: VictoriaMetrics rounds values to about 12 significant digits")
	}
	if r.Responses.Reason != "" {
		fmt.Fprintln(w, "note: the first rejection was:", r.Responses.Reason)
	}
}

// verified returns the number of samples that were read back from the destination.
func (r *copyReport) verified() int {
	return max(0, r.Samples-r.Overlapping-r.NaN-r.CustomBuckets-r.StaleMarkers-r.Differences.Total())
}

func (r *copyReport) write(w io.Writer) (err error) {
	writeSampleDifferences(w, &r.Differences, "the destination", "this server")
	switch {
	case r.dryRun:
		_, err = fmt.Fprintf(w, "%d of %d samples would be sent\n", r.Unsent, r.Samples)
	case r.destination == nil:
		_, err = fmt.Fprintf(w, "%d samples sent with remote write %s, none verified\n", r.Unsent, r.protocol)
	case r.Unsent == 0:
		_, err = fmt.Fprintf(w, "0 samples sent, %d of %d verified\n", r.verified(), r.Samples)
	default:
		_, err = fmt.Fprintf(w, "%d samples sent with remote write %s, %d of %d verified\n", r.Unsent, r.protocol, r.verified(), r.Samples)
	}
	return err
}

// verdict returns an error if samples are known to be lost. If the destination was read, its responses are irrelevant.
func (r *copyReport) verdict() error {
	var errs []error
	if n := r.Differences.Total(); n > 0 {
		errs = append(errs, fmt.Errorf("%d samples are missing or different at the destination; see `strandline manual leaving`", n))
	} else if !r.dryRun && r.Overlapping > 0 && r.verified() == 0 {
		errs = append(errs, errors.New("no sample was copied or verified, because the destination has different samples for all selected series and times; "+
			"list them with strandline compare --samples"))
	}
	if n := r.Responses.Rejected.Samples + r.Responses.Rejected.Histograms; n > 0 && r.destination == nil {
		errs = append(errs, fmt.Errorf("the destination rejected %d samples", n))
	}
	if r.CustomBuckets > 0 {
		errs = append(errs, fmt.Errorf("the destination cannot represent native histograms with custom buckets, so %d of them are skipped; "+
			"to accept that, exclude their metrics with --match", r.CustomBuckets))
	}
	return errors.Join(errs...)
}
