package app

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/admin"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/ingest"
)

// settingsFeature passes the settings to the storage and the cluster, and reports their problems.
type settingsFeature struct {
	wiring.FeatureDefaults
	env  *environment
	core *wiring.Core
}

// Start implements wiring.Feature.
func (f *settingsFeature) Start(c *wiring.Core) error {
	f.core = c
	return nil
}

// Problems implements wiring.Feature.
func (f *settingsFeature) Problems() []condition.Problem {
	c := f.core
	_, loaded := f.env.reloads.last()
	stats := c.DB.Stats()
	rejected, partlyRejected, throttled := c.HTTP.RejectedSenders()

	return slices.Concat(
		configurationProblems(f.env),
		tokenProblems(f.env.currentSettings().Tokens, time.Now()),
		f.env.node.problems(),
		tierProblems(&stats.Tier),
		backupProblems(c.DB.ObjectStatus()),
		teamProblems(c.HTTP.Authenticator(), loaded),
		condition.SenderRejected.From(rejected),
		condition.SamplesRefused.From(partlyRejected),
		condition.SenderThrottled.From(throttled),
		sharedSeriesProblems(c.Ingest),
	)
}

// Reload implements wiring.Feature.
func (f *settingsFeature) Reload(c *wiring.Core) {
	loaded := f.env.settings
	initial := f.env.cfg
	f.env.node.shareSettings(loaded, initial, c.HTTP.Authenticator())

	c.DB.SetSeriesLimits(seriesLimits(loaded.Config, initial.TenantLabel))
	if err := c.DB.SetRetention(context.Background(), admin.RetentionSettings(loaded.RetentionSettings())); err != nil {
		f.env.log.Error("failed to apply retention-rules; the previous rules stay in effect", "err", err)
	}
}

// sharedSeriesProblems reports the series with several senders that this node has detected.
func sharedSeriesProblems(h *ingest.Handler) []condition.Problem {
	example, since := h.SharedSeries()
	if example == "" {
		return nil
	}

	text := fmt.Sprintf("Several senders share series, so sums and rates are wrong. For example, %s.", example)
	return []condition.Problem{condition.SeriesShared.Problem(text, since)}
}
