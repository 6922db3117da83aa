package app

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// kafkaGroupKey is the record of the default consumer group. Converting or recovering a store keeps it.
	//
	// Backups omit it. A restored store therefore takes no partitions from the
	// original, and also consumes the Kafka records that arrived after the backup.
	kafkaGroupKey = "objects/kafka-group"
	// kafkaInstallationKey is the record of the ID by which the nodes of a cluster recognize each other in their group.
	// It is kept as long as the cluster map, whereas a live recovery changes the cluster ID of running nodes.
	kafkaInstallationKey = placement.Prefix + "kafka-installation"

	recordRetryInterval = 2 * time.Second
)

var (
	kafkaGroupTable        = recordtable.Raw[string](kafkaGroupKey)
	kafkaInstallationTable = recordtable.Raw[string](kafkaInstallationKey)
)

// kafkaIdentity determines the names under which this server consumes from Kafka.
type kafkaIdentity struct {
	env *environment
	db  *engine.DB
}

// generatesGroup reports whether the store names its own group. An older store keeps the group that has its offsets.
func (k kafkaIdentity) generatesGroup() bool {
	return len(k.env.cfg.Kafka.Brokers) > 0 && !k.env.cfg.IsSet("kafka-group") && hasNewDefaults(k.db)
}

// chooseGroup returns the recorded group, or a new one if this store has none. A standalone data directory
// whose ID has changed is a copy, which must not take partitions from the original.
func (k kafkaIdentity) chooseGroup(recorded string) string {
	id := k.env.node.installationID(k.db)
	if recorded == "" || !topology.InCluster(k.env.node) && !strings.HasSuffix(recorded, id) {
		return k.env.cfg.Kafka.Group + "-" + id
	}
	return recorded
}

// group returns the consumer group in effect.
func (k kafkaIdentity) group() string {
	if !k.generatesGroup() {
		return k.env.cfg.Kafka.Group
	}
	return k.chooseGroup(kafkaGroupTable.Get(k.db, kafkaGroupKey).Value)
}

// record implements collect.Options.KafkaIdentity. It records its results before their first use.
func (k kafkaIdentity) record(ctx context.Context) (installation, group string, err error) {
	node := k.env.node
	if err := node.awaitCreation(ctx, k.db); err != nil {
		return "", "", err
	}

	group = k.env.cfg.Kafka.Group
	if k.generatesGroup() {
		group, err = ensureKafkaRecord(ctx, k.db, k.env.log, kafkaGroupTable, kafkaGroupKey, k.chooseGroup)
		if err != nil {
			return "", "", err
		}
	}

	if !topology.InCluster(node) {
		return node.installationID(k.db), group, nil
	}
	installation, err = ensureKafkaRecord(ctx, k.db, k.env.log, kafkaInstallationTable, kafkaInstallationKey, func(recorded string) string {
		return cmp.Or(recorded, node.installationID(k.db))
	})
	return installation, group, err
}

// ensureKafkaRecord stores the result of choose, which receives the current value or "", and returns it. It retries
// until ctx is canceled, because the consumer requests its identity only once.
func ensureKafkaRecord(ctx context.Context, store model.RecordStore, log *slog.Logger, table recordtable.Table[string], key string,
	choose func(string) string) (string, error) {
	edit := func(row *recordtable.Row[string]) (bool, error) {
		recorded := row.Value
		row.Value = choose(recorded)
		return row.Value != recorded, nil
	}
	for ctx.Err() == nil {
		value, err := table.Update(ctx, store, key, edit)
		if err == nil {
			return value, nil
		}
		if ctx.Err() == nil {
			log.Warn("failed to record the identity of the Kafka consumer; consumption starts when a retry succeeds", "err", err)
			clock.Sleep(ctx, clock.Real{}, recordRetryInterval)
		}
	}
	return "", ctx.Err()
}
