package collect

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/config"
)

func TestKafkaInstanceID(t *testing.T) {
	id := func(node string, topics ...string) string {
		c := &config.Config{Data: "data", ClusterNode: node}
		c.Kafka.Topics = map[string]config.KafkaFormat{}
		for _, topic := range topics {
			c.Kafka.Topics[topic] = config.KafkaOTLP
		}
		return kafkaInstanceID(c)
	}
	require.Equal(t, id("n1", "a", "b"), id("n1", "b", "a"))
	require.NotEqual(t, id("n1", "a"), id("n2", "a"))
	require.NotEqual(t, id("n1", "a"), id("n1", "a", "b"))
}
