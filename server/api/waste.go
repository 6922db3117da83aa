package api

import (
	"context"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/server/internal/wasteapi"
	"github.com/strandline-db/strandline/shard/model"
)

// The types of metric costs, drops and the relabeling dry run. Their handlers are in server/internal/wasteapi,
// where the fields are documented.
type (
	// Waste provides the cost and the use of metrics in the whole cluster, and stores drops.
	Waste = wasteapi.Source
	// WasteHandlers is the feature that serves a Waste.
	WasteHandlers = wasteapi.Handlers
	// Cost is what a metric costs in the whole cluster.
	Cost = wasteapi.Cost
	// Reference is a dashboard, rule or alert subscription.
	Reference = wasteapi.Reference
	// ReferenceQuery is a query of a Reference.
	ReferenceQuery = wasteapi.ReferenceQuery
	// Evaluation specifies how the queries of a Reference are evaluated.
	Evaluation = wasteapi.Evaluation
	// Drop removes a metric or a label from new samples on every node.
	Drop = wasteapi.Drop
	// DropTarget is a Metric, a Label of that metric, or a Label of all metrics.
	DropTarget = wasteapi.DropTarget
	// RelabelPreview is the result of a relabeling dry run.
	RelabelPreview = wasteapi.RelabelPreview
)

// NewWasteHandlers returns the handlers for w, which read the same data as the API. relabeling returns the write
// relabeling rules in effect. If w is nil, costs and drops are disabled, and usage covers only this node.
func (a *API) NewWasteHandlers(w Waste, relabeling func() []*relabel.Config) *WasteHandlers {
	return wasteapi.New(wasteapi.Options{
		Source: w, Relabeling: relabeling,
		Reader: a.r, Query: a.q, Node: a.opts.Node, Clock: a.opts.Clock, Warnings: a.opts.Warnings,
		EachSeries: func(ctx context.Context, reqs []*model.SelectRequest, fn func(labels.Labels) error) error {
			return eachSeries(ctx, a.r, reqs, nil, func(_ int, _ model.Series, ls labels.Labels) error { return fn(ls) })
		},
	})
}

// Words returns the sorted, distinct words of a text, for Reference.Words.
func Words(text string) []string { return wasteapi.Words(text) }

// PreviewRelabeling applies validated rules to series such as `up{job="node"}`. It fails if a series
// cannot be parsed or has no metric name.
func PreviewRelabeling(rules []*relabel.Config, series []string) (*RelabelPreview, error) {
	return wasteapi.PreviewRelabeling(rules, nil, series)
}
