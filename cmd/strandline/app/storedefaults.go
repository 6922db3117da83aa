package app

import (
	"context"
	"log/slog"

	"github.com/strandline-db/strandline/cluster/placement"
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

// awaitDefaults waits until the result of hasNewDefaults is valid.
func (s *storage) awaitDefaults(ctx context.Context) error {
	if s.cluster == nil {
		return nil
	}
	return awaitClusterMap(ctx, s.db)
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
