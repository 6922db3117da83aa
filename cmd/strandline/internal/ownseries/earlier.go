package ownseries

import (
	"context"
	_ "embed"
	"encoding/json"
	"math"
	"slices"
	"strings"
	"sync"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/shard/model"
)

// This file supplies the facts that version 0.7.0 does not record.

// releasedMetrics has a line for each metric with labels in version 0.7.0. Later metrics must not be added.
//
//go:embed labels-0.7.0.txt
var releasedMetrics string

// unrecordedLabels returns the labels in releasedMetrics by metric. The result must not be modified.
var unrecordedLabels = sync.OnceValue(func() map[string][]string {
	byMetric := map[string][]string{}
	for line := range strings.Lines(releasedMetrics) {
		fields := strings.Fields(line)
		byMetric[fields[0]] = fields[1:]
	}
	return byMetric
})

// clusterTargets returns the members of the cluster, whichever version they run.
func clusterTargets(store model.RecordStore) (targets []target) {
	for _, r := range store.Records(placement.NodePrefix) {
		var node placement.NodeRecord
		err := json.Unmarshal(r.Value, &node) // Package cluster reports an invalid map.
		if err == nil && node.State != placement.StateRemoved {
			targets = append(targets, target{Instance: node.HTTP, Node: node.Name})
		}
	}
	return targets
}

// searchTargets returns the targets that appear to have stored their own metrics here until maxT. A scraper always adds
// scrape_duration_seconds, but the self-scrape does not.
func searchTargets(ctx context.Context, r model.Reader, maxT int64) ([]target, error) {
	servers, err := targetsWithMetric(ctx, r, "strandline_head_series", maxT)
	if err != nil {
		return nil, err
	}
	scraped, err := targetsWithMetric(ctx, r, "scrape_duration_seconds", maxT)
	if err != nil {
		return nil, err
	}
	return newest(slices.DeleteFunc(servers, func(t target) bool { return slices.Contains(scraped, t) })), nil
}

// targetsWithMetric returns the targets that have a metric without further labels until maxT.
func targetsWithMetric(ctx context.Context, r model.Reader, metric string, maxT int64) (targets []target, _ error) {
	matchers := []*labels.Matcher{equal(commonmodel.MetricNameLabel, metric), equal(commonmodel.JobLabel, job)}
	selections, err := model.SelectAll(ctx, r, []*model.SelectRequest{{MinT: math.MinInt64, MaxT: maxT, Matchers: matchers}})
	if err != nil {
		return nil, err
	}
	defer model.CloseAll(selections)

	var empty inventory
	for _, series := range selections[0].Series {
		if ls := series.Labels(); len(empty.unknownLabels(ls)) == 0 {
			targets = append(targets, targetOf(ls))
		}
	}
	return targets, nil
}
