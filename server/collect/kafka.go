package collect

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/internal/kafka"
)

// newConsumer returns the Kafka consumer, or nil if no brokers are configured.
func newConsumer(o *Options) (*kafka.Consumer, error) {
	settings := o.Settings
	if len(settings.Kafka.Brokers) == 0 {
		return nil, nil
	}
	return kafka.New(kafka.Options{
		Settings:     &settings.Kafka,
		InstanceID:   kafkaInstanceID(settings),
		Identify:     o.KafkaIdentity,
		MaxBodyBytes: settings.MaxBodyBytes,
		Clustered:    settings.ClusterNode != "",
		MemoryBytes:  o.KafkaMemoryBytes,
		Paused:       func() bool { return !o.Node.Active() },
		Ingest:       o.Ingest,
		OTLP:         o.OTLP,
		Logger:       o.Logger,
		Registerer:   o.Registerer,
	})
}

// kafkaNotifications returns the problems of the consumer by their effect.
func (c *Collector) kafkaNotifications() map[kafka.Effect][]api.Notification {
	if c.kafka == nil {
		return nil
	}
	byEffect := map[kafka.Effect][]api.Notification{}
	for _, p := range c.kafka.Problems() {
		byEffect[p.Effect] = append(byEffect[p.Effect], api.Notification{Text: p.Text, Date: p.Since.UTC(), Active: true})
	}
	return byEffect
}

// kafkaInstanceID returns the group.instance.id of this server. It is a hash, because Kafka restricts its
// characters and its length. It includes the topics, because a broker does not rebalance when a static
// member returns with other topics (KAFKA-12759).
func kafkaInstanceID(c *config.Config) string {
	host, _ := os.Hostname()
	dir, _ := filepath.Abs(c.Data)
	return fmt.Sprintf("strandline-%.8x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", host, dir, c.ClusterNode, c.Kafka.Topics)))
}
