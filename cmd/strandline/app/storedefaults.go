package app

import (
	"log/slog"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model"
)

// newDefaultsLevel is the engine.CreationLevel of version 0.6.0, which changed some defaults for new stores only.
const newDefaultsLevel = 10

// hasNewDefaults reports whether a store was created by version 0.6.0 or later. A cluster node must have its map.
func hasNewDefaults(store model.RecordStore) bool {
	return engine.CreationLevel(store) >= newDefaultsLevel
}

// warnAboutOldDefaults logs the old defaults that apply to a store that was created at a limited feature level.
// They cannot follow the level, because a rollback or a later upgrade would then change labels and lose Kafka offsets.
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
