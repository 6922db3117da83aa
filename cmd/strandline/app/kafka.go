package app

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"

	"github.com/strandline-db/strandline/cmd/strandline/internal/kafka"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/config"
)

// startKafka starts the Kafka consumer, if one is configured, and adds its problems to o.Notifications.
func (s *services) startKafka(front *frontend, o *api.Options) error {
	c := s.env.cfg
	if len(c.Kafka.Brokers) == 0 {
		return nil
	}
	consumer, err := kafka.New(kafka.Options{Settings: &c.Kafka, InstanceID: kafkaInstanceID(c), MaxBodyBytes: c.MaxBodyBytes, Clustered: c.ClusterNode != "",
		MemoryBytes: s.env.memory().kafka, Ingest: front.ingest, OTLP: front.otlp, Logger: s.env.log, Registerer: s.env.reg})
	if err != nil {
		return err
	}
	s.tasks = append(s.tasks, background(consumer.Run))
	others := o.Notifications
	o.Notifications = func() []api.Notification {
		list := others()
		for _, p := range consumer.Problems() {
			list = append(list, api.Notification{Text: p.Text, Date: p.Since.UTC(), Active: true})
		}
		return list
	}
	return nil
}

// kafkaInstanceID returns the group.instance.id of this server. It is a hash, because Kafka restricts its
// characters and its length. It includes the topics, because a broker does not rebalance when a static
// member returns with other topics (KAFKA-12759).
func kafkaInstanceID(c *config.Config) string {
	host, _ := os.Hostname()
	dir, _ := filepath.Abs(c.Data)
	return fmt.Sprintf("strandline-%.8x", sha256.Sum256(fmt.Appendf(nil, "%q %q %q %q", host, dir, c.ClusterNode, c.Kafka.Topics)))
}
