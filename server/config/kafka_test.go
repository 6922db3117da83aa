package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKafkaSettings(t *testing.T) {
	const brokers = "kafka-brokers: [a:9092, 'b:9092']\n"
	for _, topics := range []string{"{metrics: remote-write, tele.graf: Influx}", "[metrics=remote-write, tele.graf = influx]"} {
		c, err := Load([]byte(brokers+"kafka-topics: "+topics), nil)
		require.NoError(t, err)
		require.Equal(t, map[string]KafkaFormat{"metrics": KafkaRemoteWrite, "tele.graf": KafkaInflux}, c.Kafka.Topics)
	}
	for file, want := range map[string]string{
		brokers:                             "set both or neither",
		brokers + "kafka-topics: [metrics]": "is not topic=format",
		"kafka-topics: [a=otlp, a=influx]":  "is repeated",
		"kafka-topics: [a.*=otlp]":          "not a valid topic name",
		"kafka-brokers: ann:secret@a:9092":  "without a scheme or credentials",
		"kafka-brokers: a":                  "expected host:port",
		"kafka-sasl-user: ann":              "set all or none",
		"kafka-sasl-password: secret":       "unknown key",
		"kafka-tls-cert: a.pem":             "set both or neither",
	} {
		_, err := Load([]byte(file), nil)
		require.ErrorContains(t, err, want, file)
		require.NotContains(t, err.Error(), "secret")
	}
}
