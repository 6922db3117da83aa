package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/importplan"
	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/selector"
)

// continueSeries makes the source return its series with the labels that they have at the destination, which is nil
// if it is not read.
func (c copier) continueSeries(ctx context.Context, source, destination *sampleSource, errOut io.Writer) error {
	if destination == nil {
		return c.applyExternalLabels(ctx, source, nil, errOut)
	}
	existing := importplan.NewReceiver(destination.client)
	existing.IgnoredLabels = append(slices.Clone(c.IgnoreLabels), source.replicaLabel)
	source.pipeline = importplan.New(importplan.Options{Destination: existing, Bounds: importplan.BoundsFollow})
	if err := c.applyExternalLabels(ctx, source, existing, errOut); err != nil {
		return err
	}
	if slices.Contains(c.IgnoreLabels, source.replicaLabel) {
		return nil
	}
	if aligned, err := alignOperatorReplicas(ctx, source, destination); aligned || err != nil {
		return err
	}

	separate, err := hasReplicas(ctx, source, existing)
	if separate {
		fmt.Fprintf(errOut, "note: the replicas of HA pairs are copied separately, because the destination has them with the label %s\n", source.replicaLabel)
		anyReplica := labels.MustNewMatcher(labels.MatchRegexp, source.replicaLabel, ".*") // Any matcher for it disables deduplication.
		source.match = append(source.match, anyReplica)
		destination.match = append(destination.match, anyReplica)
	}
	return err
}

// applyExternalLabels applies the decisions of importplan to the source. It rejects a doubtful one, because split series
// cannot be repaired in every destination. existing may be nil.
func (c copier) applyExternalLabels(ctx context.Context, source *sampleSource, existing *importplan.Destination, errOut io.Writer) error {
	decisions, err := importplan.DecideExternalLabels(ctx, existing, source.Server, c.ExternalLabels)
	if errors.Is(err, importplan.ErrNotCompared) {
		return fmt.Errorf("%w; %s", err, queryURLRemedy)
	}
	if err != nil {
		return err
	}
	for _, d := range decisions {
		opposite := choiceDrop
		if d.Drop {
			opposite = choiceKeep
			source.DropExternalLabels([]string{d.Name})
		}
		switch {
		case d.Continues && !d.Splits:
			fmt.Fprintln(errOut, "note: the external label", d)
		case !isExplicit(c.ExternalLabels):
			return fmt.Errorf("the server has the external label %s=%q: specify --external-labels keep if the destination receives "+
				"new samples through remote_write, or --external-labels drop if it scrapes them", d.Name, d.Value)
		case d.Splits && !d.Continues:
			split := fmt.Sprintf("--external-labels %s would split series: they would differ from the destination's only by %s=%q", c.ExternalLabels, d.Name, d.Value)
			if !c.AcceptExisting {
				return fmt.Errorf("%s; specify --external-labels %s, or --accept-existing if they are different targets", split, opposite)
			}
			fmt.Fprintln(errOut, "warning:", split)
		}
	}
	return nil
}

// hasReplicas reports whether the destination has the source's HA pairs with their replica label, as forwarding sends
// them. A deduplicated copy would then add a third series to each pair.
func hasReplicas(ctx context.Context, source *sampleSource, existing *importplan.Destination) (bool, error) {
	label := source.replicaLabel
	if label == "" || hasMatcher(source.match, label) {
		return false, nil
	}
	selected := selector.Format(append(slices.Clone(source.match), labels.MustNewMatcher(labels.MatchNotEqual, label, "")))
	var replicas []string
	if err := source.client.Get(ctx, "/api/v1/label/"+label+"/values", url.Values{"match[]": {selected}}, &replicas); err != nil {
		return false, fmt.Errorf("cannot list the replicas of HA pairs: %w", err)
	}
	if len(replicas) == 0 {
		return false, nil
	}
	stored, err := existing.LabelValues(ctx, selected, label)
	if err != nil {
		return false, fmt.Errorf("cannot list the replicas of HA pairs at the destination: %w; %s", err, queryURLRemedy)
	}
	var patterns []string
	for _, replica := range replicas {
		if slices.Contains(stored, replica) {
			patterns = append(patterns, regexp.QuoteMeta(replica))
		}
	}
	if len(patterns) > 0 && len(patterns) < len(replicas) {
		return false, fmt.Errorf(`the destination has only some of the HA replicas %q, so the others would change its sums: `+
			`copy the same ones with --match '{%s=~%q}', or all with --match '{%[2]s=~".*"}'`, replicas, label, "|"+strings.Join(patterns, "|"))
	}
	return len(patterns) > 0, nil
}
