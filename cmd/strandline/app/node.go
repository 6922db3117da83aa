package app

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/admin"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/ingest"
)

// nodeFeature passes the settings to the storage and the cluster, and reports their conditions.
type nodeFeature struct {
	featureDefaults
	env    *environment
	server *server.Server
	front  *frontend
	store  *storage
}

func (f *nodeFeature) start(s *services) error {
	f.env = s.env
	f.server = s.HTTP
	f.front = s.front
	f.store = s.store
	return nil
}

// Problems implements wiring.Service.
func (f *nodeFeature) Problems() []condition.Problem {
	_, loaded := f.env.reloads.last()
	db := f.store.db
	stats := db.Stats()
	rejected, partlyRejected, throttled := f.server.RejectedSenders()

	return slices.Concat(
		configurationProblems(f.env),
		tokenProblems(f.env.reloads.current().Tokens, time.Now()),
		healthProblems(f.store.cluster),
		tierProblems(&stats.Tier),
		backupProblems(db.ObjectStatus()),
		teamProblems(f.server.Authenticator(), loaded),
		condition.SenderRejected.From(rejected),
		condition.SamplesRefused.From(partlyRejected),
		condition.SenderThrottled.From(throttled),
		sharedSeriesProblems(f.front.Ingest),
		settingProblems(f.store),
	)
}

func (f *nodeFeature) reload(s *services, c *settings) {
	initial := f.env.cfg
	if f.store.cluster != nil {
		shared := sharedSettings(c, initial)
		addAccessSettings(shared, f.server.Authenticator())
		f.store.cluster.SetSettings(shared)
		s.assignment.SetSettings(workSettingsDigest(shared))
	}
	f.store.db.SetSeriesLimits(seriesLimits(c.Config, initial.TenantLabel))
	if err := f.store.db.SetRetention(context.Background(), admin.RetentionSettings(c.RetentionSettings())); err != nil {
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
