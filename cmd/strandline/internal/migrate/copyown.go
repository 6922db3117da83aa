package migrate

import (
	"context"
	"net/url"
	"sync"

	commonmodel "github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/client"
)

// ownSeries returns samplediff.CopyOptions.IsOwn. Two servers with the same rule file evaluate it at the same
// timestamps, and two scrapes can coincide. The samples cannot show whether such a value is the destination's own,
// or one from an earlier copy that it has altered.
func (c copier) ownSeries(ctx context.Context, destination *sampleSource) func(labels.Labels) bool {
	switch {
	case c.AcceptExisting:
		return func(labels.Labels) bool { return true }
	case destination.UsesExport(): // VictoriaMetrics can be configured to round the copied samples of its own series too.
		return nil
	}
	metrics := sync.OnceValue(func() map[string]bool { return recordedMetrics(ctx, destination.client) })
	targets := sync.OnceValue(func() map[scrapeTarget]bool { return scrapedTargets(ctx, destination.client) })
	return func(series labels.Labels) bool {
		return metrics()[series.Get(commonmodel.MetricNameLabel)] ||
			targets()[scrapeTarget{series.Get(commonmodel.JobLabel), series.Get(commonmodel.InstanceLabel)}]
	}
}

// recordedMetrics returns the names of the metrics that a server's rules write, or none if it does not list its rules.
func recordedMetrics(ctx context.Context, c *client.Client) map[string]bool {
	var list struct {
		Groups []struct {
			Rules []struct{ Name, Type string }
		}
	}
	if c.Get(ctx, "/api/v1/rules", url.Values{"exclude_alerts": {"true"}}, &list) != nil {
		return nil
	}
	names := map[string]bool{}
	for _, group := range list.Groups {
		for _, rule := range group.Rules {
			if rule.Type == "recording" {
				names[rule.Name] = true
			} else {
				names["ALERTS"] = true
				names["ALERTS_FOR_STATE"] = true
			}
		}
	}
	return names
}

type scrapeTarget struct{ Job, Instance string }

// scrapedTargets returns the targets of a server, or none if it does not list them.
func scrapedTargets(ctx context.Context, c *client.Client) map[scrapeTarget]bool {
	var list struct {
		ActiveTargets []struct{ Labels scrapeTarget }
	}
	if c.Get(ctx, "/api/v1/targets", url.Values{"state": {"active"}}, &list) != nil {
		return nil
	}
	targets := map[scrapeTarget]bool{}
	for _, target := range list.ActiveTargets {
		targets[target.Labels] = true
	}
	return targets
}
