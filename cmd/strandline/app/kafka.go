package app

import "context"

// installationID returns the ID of the cluster, or of the standalone data directory.
func (s *storage) installationID() string {
	if s.cluster != nil {
		return s.cluster.ClusterID()
	}
	return s.db.BackupStore(nil)
}

// kafkaGroup returns the consumer group in effect. An older store keeps the group that has its offsets.
//
// A restored store has a new ID. It therefore takes no partitions from the original, and also consumes the records
// that arrived after the backup.
func (s *storage) kafkaGroup() string {
	kafka := &s.cfg.Kafka
	if len(kafka.Brokers) == 0 || s.cfg.IsSet("kafka-group") || !hasNewDefaults(s.db) {
		return kafka.Group
	}
	return kafka.Group + "-" + s.installationID()
}

// kafkaIdentity implements collect.Options.KafkaIdentity.
func (s *storage) kafkaIdentity(ctx context.Context) (installation, group string, err error) {
	if err := s.awaitDefaults(ctx); err != nil {
		return "", "", err
	}
	return s.installationID(), s.kafkaGroup(), nil
}
