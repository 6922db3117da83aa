package importplan

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/model"
)

// Source describes a server that adds external labels to the series that it returns.
type Source struct {
	External     map[string]string
	Examples     []labels.Labels // recent series as the server stores them
	IsStrandline bool
	// ReadExample emits the recent samples of the series that have all the labels of an example.
	ReadExample func(ctx context.Context, example labels.Labels, emit func(*model.Batch) error) error
}

// Decision is the treatment of one external label.
type Decision struct {
	labels.Label
	Drop   bool
	Reason string
	// SplitsScrapes is set if the label is kept, although the destination will not add it if it scrapes the same targets.
	SplitsScrapes bool
}

// evidence is what the destination shows about one external label.
type evidence struct {
	label          labels.Label
	examples       int    // that do not have a stored label with this name
	with, without  int    // of the examples, by how the destination has them
	configured     string // the value among the destination's own external labels
	isReplicaLabel bool
	fromStrandline bool
	foreign        string // an example with samples in the destination that are not from the source, if that was checked
	unreadable     bool   // the destination could not be searched
}

// DecideExternalLabels decides for each external label whether the import drops it, so that the imported series continue
// those of the destination. Remote write adds external labels to the series, but scraping does not. d can be nil.
// It fails if the destination's series allow both conclusions.
func DecideExternalLabels(ctx context.Context, d *Destination, source *Source) (decisions []Decision, err error) {
	counterparts, err := findCounterparts(ctx, d, source)
	if err != nil {
		return nil, fmt.Errorf("cannot compare the external labels with the destination: %w; set --external-labels to keep or drop", err)
	}
	foreign, err := findForeign(ctx, d, source, counterparts)
	if err != nil {
		return nil, fmt.Errorf("cannot compare example series with the destination: %w; set --external-labels to keep or drop", err)
	}
	for _, name := range slices.Sorted(maps.Keys(source.External)) {
		e := evidence{label: labels.Label{Name: name, Value: source.External[name]}, fromStrandline: source.IsStrandline, unreadable: d == nil, foreign: foreign}
		if d != nil {
			e.configured = d.external[name]
			e.isReplicaLabel = name == d.replicaLabel
		}
		for i, example := range source.Examples {
			e.count(example, counterparts[i])
		}
		decision, err := e.decide()
		if err != nil {
			return nil, err
		}
		decisions = append(decisions, decision)
	}
	return decisions, nil
}

// Usage counts the example series that the destination has with an external label and without it.
type Usage struct {
	labels.Label
	Examples, With, Without int
}

// FindUsage returns the Usage of each external label, sorted by name.
func FindUsage(ctx context.Context, d *Destination, source *Source) (all []Usage, err error) {
	counterparts, err := findCounterparts(ctx, d, source)
	if err != nil {
		return nil, err
	}
	labels.FromMap(source.External).Range(func(l labels.Label) {
		e := evidence{label: l}
		for i, example := range source.Examples {
			e.count(example, counterparts[i])
		}
		all = append(all, Usage{Label: l, Examples: e.examples, With: e.with, Without: e.without})
	})
	return all, nil
}

// findCounterparts returns for each example the destination's series that differ from it only by external labels.
func findCounterparts(ctx context.Context, d *Destination, source *Source) ([][]labels.Labels, error) {
	counterparts := make([][]labels.Labels, len(source.Examples))
	if d == nil {
		return counterparts, nil
	}
	external := labels.FromMap(source.External)
	for i, example := range source.Examples {
		stored := model.KeyLabels(d.storedKey(model.AppendKey(nil, example)))
		if stored.IsEmpty() {
			continue
		}
		list, err := d.series(ctx, selectorOf(stored))
		if err != nil {
			return nil, err
		}
		counterparts[i] = slices.DeleteFunc(list, func(ls labels.Labels) bool {
			added := labels.NewBuilder(difference(ls, stored)).Del(d.IgnoredLabels...).Labels()
			return !difference(added, external).IsEmpty()
		})
	}
	return counterparts, nil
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

func (e *evidence) decide() (Decision, error) {
	d := Decision{Label: e.label}
	switch {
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
		return d, fmt.Errorf("cannot decide whether to import the external label %s=%q, because the destination has only %d of %d example series "+
			"without it; set --external-labels=drop if it scrapes the same targets as the source, or else --external-labels=keep",
			e.label.Name, e.label.Value, e.without, e.examples)
	case e.unreadable:
		d.Reason = "the destination cannot be read"
		d.SplitsScrapes = true
	default:
		d.Reason = "no series of the source was found in the destination"
		d.SplitsScrapes = true
	}
	return d, nil
}
