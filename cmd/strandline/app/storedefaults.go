package app

import (
	"context"
	"log/slog"
	"slices"
	"strconv"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
)

// newDefaultsLevel is the engine.CreationLevel of version 0.6.0, which changed some defaults for new stores only.
const newDefaultsLevel = 10

// hasNewDefaults reports whether a store was created by version 0.6.0 or later. A cluster node must have its map.
func hasNewDefaults(store model.RecordStore) bool {
	return engine.CreationLevel(store) >= newDefaultsLevel
}

func hasClusterMap(store model.RecordStore) bool {
	return len(store.Records(placement.ShardKey(0))) > 0
}

// awaitClusterMap waits until a node has the first map of its cluster, or a later one.
func awaitClusterMap(ctx context.Context, store model.WatchableRecordStore) error {
	changed, stop := store.WatchRecords(placement.ShardKey(0))
	defer stop()
	for !hasClusterMap(store) {
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// watchDefaults reports the changes of the result of hasNewDefaults.
func (s *storage) watchDefaults() (changed <-chan struct{}, stop func()) {
	return s.db.WatchRecords(engine.CreationRecord(0).Key)
}

// knowsDefaults reports whether the result of hasNewDefaults is valid.
func (s *storage) knowsDefaults() bool { return s.cluster == nil || hasClusterMap(s.db) }

// awaitDefaults waits until knowsDefaults is true.
func (s *storage) awaitDefaults(ctx context.Context) error {
	if s.knowsDefaults() {
		return nil
	}
	return awaitClusterMap(ctx, s.db)
}

// warnAboutOldDefaults logs the old defaults that apply to a store that was created at a limited feature level.
// They cannot follow the level, because a rollback or a later upgrade would then change labels and lose Kafka offsets.
// withStoreDefaults reports self-alerts.
func warnAboutOldDefaults(log *slog.Logger, store model.RecordStore, c *config.Config) {
	createdByOlderVersion := len(store.Records(engine.CreationRecord(0).Key)) == 0
	if createdByOlderVersion || hasNewDefaults(store) {
		return
	}
	const problem = "this store permanently keeps the defaults of version 0.5.0, because max-feature-level or an older node limited its feature level when it was created; "
	if c.OTLPIdentifyResources == nil {
		log.Warn(problem + "set otlp-identify-resources to true to keep the series of different OpenTelemetry resources separate, or to false to keep their current labels")
	}
	if len(c.Kafka.Brokers) > 0 && !c.IsSet("kafka-group") {
		log.Warn(problem+"set kafka-group to a group that no other installation uses", "current_group", c.Kafka.Group)
	}
}

// storeDecidesSelfAlerts reports whether these settings enable self-alerts on a new store, but not on an older one.
// Without self-scraping, StrandlineMetricsMissing would fire permanently.
func storeDecidesSelfAlerts(c *config.Config) bool {
	return c.LacksSelfAlerts() && c.SelfScrapeInterval > 0
}

// warningsForAnyStore returns the warnings about c that do not depend on the defaults of the store.
func warningsForAnyStore(c *config.Config) []string {
	return slices.DeleteFunc(c.Warnings(), func(w string) bool {
		return w == config.SelfAlertsWarning && storeDecidesSelfAlerts(c)
	})
}

// withStoreDefaults returns the settings with the store's current default of self-alerts. It returns s itself if that
// default is not needed, not known yet or already applied.
func (in *instance) withStoreDefaults(s *settings) *settings {
	if s.defaultSelfAlerts == nil || in.services == nil || !in.services.store.knowsDefaults() {
		return s
	}
	storeDecides := s.SelfScrapeInterval > 0
	enabled := storeDecides && hasNewDefaults(in.services.store.db)
	if s.hasStoreDefaults && s.SelfAlerts == enabled {
		return s
	}
	decided := *s
	decided.hasStoreDefaults = true
	decided.Config = s.WithValues(map[string]string{"self-alerts": strconv.FormatBool(enabled)})
	decided.SelfAlerts = enabled
	others := slices.DeleteFunc(slices.Clone(s.groups), func(g rules.GroupSpec) bool { return g.File == selfAlertsFile })
	if !enabled {
		if storeDecides {
			in.env.logWarning(config.SelfAlertsWarning)
		}
		decided.groups = slices.Concat(others, onlyStandbyAlerts(s.defaultSelfAlerts))
		return &decided
	}
	builtIn, edited := withoutEditedAlerts(s.defaultSelfAlerts, others)
	if len(edited) > 0 {
		in.env.log.Warn("rule-files replaces built-in alerts with edited copies, which cannot start to fire without a quorum or storage; "+
			"set self-alerts to true to evaluate both, or to false to evaluate only rule-files", "alerts", edited)
	}
	if !slices.ContainsFunc(builtIn, isLocalGroup) {
		builtIn = append(builtIn, onlyStandbyAlerts(s.defaultSelfAlerts)...)
	}
	decided.groups = slices.Concat(others, builtIn)
	return &decided
}

// updateStoreDefaults applies the store's default of self-alerts if it has become known or has changed. It changes when a
// new standby receives the creation level of its primary.
func (in *instance) updateStoreDefaults() {
	if next := in.withStoreDefaults(in.settings); next != in.settings {
		in.updateSettings(next)
	}
}

// onlyStandbyAlerts returns the local group of the built-in alerts without its rules. It runs only on a standby, which
// fills it with its own rules, because no other server could report a dead primary.
func onlyStandbyAlerts(builtIn []rules.GroupSpec) (groups []rules.GroupSpec) {
	for _, g := range builtIn {
		if isLocalGroup(g) {
			g.Rules = nil
			groups = append(groups, g)
		}
	}
	return groups
}

func isLocalGroup(g rules.GroupSpec) bool { return g.Name == condition.LocalGroupName }
