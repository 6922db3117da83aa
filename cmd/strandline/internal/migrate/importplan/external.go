package importplan

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/remotedata"
	"github.com/strandline-db/strandline/shard/model"
)

// ErrNotCompared means that DecideExternalLabels has failed to read a server. The remedy depends on the command.
var ErrNotCompared = errors.New("cannot compare the external labels with the destination")

// Decision is the treatment of one external label.
type Decision struct {
	labels.Label
	Drop   bool
	Reason string
	// SplitsScrapes is set if the label is kept, although the destination will not add it if it scrapes the same targets.
	SplitsScrapes bool
	// Continues is set if the destination has example series in the resulting form, and Splits if it has some in the other form.
	Continues, Splits bool
}

// String describes the decision and its reason.
func (d Decision) String() string {
	action := "kept"
	if d.Drop {
		action = "dropped"
	}
	return fmt.Sprintf("%s=%q is %s, because %s", d.Name, d.Value, action, d.Reason)
}

// evidence is what the destination shows about one external label.
type evidence struct {
	label          labels.Label
	choice         string // the value of --external-labels
	examples       int    // that do not have a stored label with this name
	with, without  int    // of the examples, by how the destination has them
	configured     string // the value among the destination's own external labels
	isReplicaLabel bool
	fromStrandline bool
	foreign        string // an example with samples in the destination that are not from the source, if that was checked
	unreadable     bool   // the destination could not be searched
}

// DecideExternalLabels decides for each external label whether an import or a copy drops it, so that the transferred series
// continue those of the destination. Remote write adds external labels to the series, but scraping does not. d can be nil.
// Unless choice is "keep" or "drop", it fails if the destination's series allow both conclusions.
func DecideExternalLabels(ctx context.Context, d *Destination, source *remotedata.Server, choice string) (decisions []Decision, err error) {
	examples, err := findExamples(ctx, d, source)
	betweenStrandlines := source.IsStrandline() && (d == nil || !d.isReceiver)
	var foreign string
	if err == nil && betweenStrandlines {
		foreign, err = findForeign(ctx, d, source, examples)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotCompared, err)
	}
	external := source.ExternalLabels()
	for _, name := range slices.Sorted(maps.Keys(external)) {
		e := evidence{label: labels.Label{Name: name, Value: external[name]}, choice: choice, fromStrandline: betweenStrandlines, unreadable: d == nil, foreign: foreign}
		if d != nil {
			e.configured = d.external[name]
			e.isReplicaLabel = name == d.replicaLabel || d.renamesReplica && name == model.OperatorReplicaLabel
		}
		for _, x := range examples {
			e.count(x.series, x.counterparts)
		}
		decision, err := e.decide()
		if err != nil {
			return nil, err
		}
		decisions = append(decisions, decision)
	}
	return decisions, nil
}

// exampleSeries is a recent series of the source.
type exampleSeries struct {
	series       labels.Labels   // as the source stores it
	stored       labels.Labels   // as the destination would store it without the external labels
	counterparts []labels.Labels // the destination's series that differ from stored only by external labels
}

// findExamples looks up some series of the source in the destination.
func findExamples(ctx context.Context, d *Destination, source *remotedata.Server) ([]exampleSeries, error) {
	external := labels.FromMap(source.ExternalLabels())
	if d == nil || external.IsEmpty() {
		return nil, nil
	}
	recent, err := source.RecentSeries(ctx, ComparedSeries)
	if err != nil {
		return nil, fmt.Errorf("listing the series of the source: %w", err)
	}
	examples := make([]exampleSeries, len(recent))
	for i, series := range recent {
		stored := model.KeyLabels(d.storedKey(model.AppendKey(nil, series)))
		examples[i] = exampleSeries{series: series, stored: stored}
		if stored.IsEmpty() {
			continue
		}
		list, err := d.series(ctx, selectorOf(stored))
		if err != nil {
			return nil, err
		}
		examples[i].counterparts = slices.DeleteFunc(list, func(ls labels.Labels) bool {
			added := labels.NewBuilder(difference(ls, stored)).Del(d.IgnoredLabels...).Labels()
			return !difference(added, external).IsEmpty()
		})
	}
	return examples, nil
}

func (e *evidence) count(example labels.Labels, counterparts []labels.Labels) {
	if example.Has(e.label.Name) {
		return
	}
	e.examples++
	if slices.ContainsFunc(counterparts, func(ls labels.Labels) bool { return ls.Has(e.label.Name) }) {
		e.with++
	}
	if slices.ContainsFunc(counterparts, func(ls labels.Labels) bool { return !ls.Has(e.label.Name) }) {
		e.without++
	}
}

// decide applies the first case that matches, so the cases are ordered by the strength of their evidence.
func (e *evidence) decide() (Decision, error) {
	d := Decision{Label: e.label}
	switch {
	case e.choice == "keep" || e.choice == "drop":
		d.Reason = "--external-labels is set"
		d.Drop = e.choice == "drop"
	case e.isReplicaLabel:
		d.Reason = "it is the destination's replica-label"
	case e.with > e.without:
		d.Reason = "the destination has the same series with it"
		d.SplitsScrapes = true
	case e.configured == e.label.Value:
		d.Reason = "it is also an external label of the destination"
		d.Drop = true
	case e.foreign != "":
		return d, fmt.Errorf("cannot decide whether to import the external label %s=%q, because the destination has other samples of %.300s; "+
			"set --external-labels=keep if they are from another server, or --external-labels=drop if it scrapes the same targets as the source",
			e.label.Name, e.label.Value, e.foreign)
	case e.fromStrandline:
		d.Reason = "the source is a Strandline server, which does not store it; to combine several servers, set --external-labels=keep"
		d.Drop = true
	case e.configured != "":
		d.Reason = "the destination has another value for this external label"
	case 2*e.without > e.examples:
		d.Reason = "the destination has the same series without it"
		d.Drop = true
	case e.without > 0:
		return d, fmt.Errorf("cannot decide whether to keep the external label %s=%q, because the destination has only %d of %d example series "+
			"without it; set --external-labels=drop if it scrapes the same targets as the source, or else --external-labels=keep",
			e.label.Name, e.label.Value, e.without, e.examples)
	case e.unreadable:
		d.Reason = "the destination cannot be read"
		d.SplitsScrapes = true
	default:
		d.Reason = "no series of the source was found in the destination"
		d.SplitsScrapes = true
	}
	d.Continues = e.with > 0
	d.Splits = e.without > 0
	if d.Drop {
		d.Continues, d.Splits = d.Splits, d.Continues
	}
	return d, nil
}
