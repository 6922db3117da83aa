package config

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Kafka contains the settings of the Kafka consumer, which is disabled if Brokers is empty.
type Kafka struct {
	Brokers                []string
	Topics                 map[string]KafkaFormat // by topic name
	Group, InfluxPrecision string

	TLS                    bool
	TLSCA, TLSCert, TLSKey string

	SASLMechanism, SASLUser, SASLPasswordFile string
}

// KafkaFormat is the format of the record values in a topic.
type KafkaFormat string

// The formats of Kafka records.
const (
	KafkaRemoteWrite KafkaFormat = "remote-write"
	KafkaOTLP        KafkaFormat = "otlp"
	KafkaInflux      KafkaFormat = "influx"
	KafkaPrometheus  KafkaFormat = "prometheus"
	KafkaAdapterJSON KafkaFormat = "adapter-json"
)

const kafkaFormats = "remote-write, otlp, influx, prometheus or adapter-json"

var kafkaTopicName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

func kafka() []Setting {
	return []Setting{
		{Name: "kafka-brokers", Type: "list", List: true, Help: "Kafka brokers to connect to first, each as `host:port`. If empty, the Kafka consumer is disabled.", set: texts(func(c *Config) *[]string { return &c.Kafka.Brokers }, kafkaBroker)},
		{Name: "kafka-topics", Type: "list", List: true, Help: "Kafka topics to consume, each as `topic=format`. The format is " + kafkaFormats + ".", set: kafkaTopics},
		{Name: "kafka-group", Type: "string", Default: "strandline", Help: "Kafka consumer group. Each cluster or standalone server needs its own. If this is not set, its ID is appended to the default, as in `strandline-ID`, unless the data keeps the old defaults in `strandline manual upgrading`.", set: text(func(c *Config) *string { return &c.Kafka.Group }, false)},
		{Name: "kafka-influx-precision", Type: "string", Default: "ns", Help: "Unit of the timestamps in Kafka topics with the influx format: ns, us, ms or s.", set: oneOf(func(c *Config) *string { return &c.Kafka.InfluxPrecision }, "ns", "us", "ms", "s")},
		{Name: "kafka-tls", Type: "bool", Default: "false", Switch: true, Help: "Connect to Kafka with TLS. Setting kafka-tls-ca or kafka-tls-cert also enables it.", set: boolean(func(c *Config) *bool { return &c.Kafka.TLS })},
		{Name: "kafka-tls-ca", Type: "path", Help: "Certificate (PEM) of the CA that signed the certificates of the Kafka brokers. If empty, the system's CAs are used.", set: file(func(c *Config) *string { return &c.Kafka.TLSCA }, true)},
		{Name: "kafka-tls-cert", Type: "path", Help: "Client certificate (PEM) for Kafka. The file is read for each new connection.", set: file(func(c *Config) *string { return &c.Kafka.TLSCert }, true)},
		{Name: "kafka-tls-key", Type: "path", Help: "Private key (PEM) for kafka-tls-cert.", set: file(func(c *Config) *string { return &c.Kafka.TLSKey }, true)},
		{Name: "kafka-sasl-mechanism", Type: "string", Default: "none", Help: "SASL mechanism for Kafka: none, PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.", set: oneOf(func(c *Config) *string { return &c.Kafka.SASLMechanism }, "none", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")},
		{Name: "kafka-sasl-user", Type: "string", Help: "SASL user name for Kafka.", set: text(func(c *Config) *string { return &c.Kafka.SASLUser }, true)},
		{Name: "kafka-sasl-password-file", Type: "path", Help: "File that contains the password of kafka-sasl-user. The file is read for each new connection.", set: file(func(c *Config) *string { return &c.Kafka.SASLPasswordFile }, true)},
	}
}

// kafkaBroker validates the address of a broker. Its error omits the value, which may contain a password.
func kafkaBroker(s string) error {
	if strings.ContainsAny(s, "/@") || hostPort(func(*Config) *string { return new(string) })(nil, s) != nil {
		return errors.New("expected host:port, such as kafka.example:9092, without a scheme or credentials")
	}
	return nil
}

func kafkaTopics(c *Config, s string) error {
	c.Kafka.Topics = map[string]KafkaFormat{}
	return texts(func(*Config) *[]string { return new([]string) }, func(item string) error {
		topic, name, _ := strings.Cut(item, "=")
		topic, format := strings.TrimSpace(topic), KafkaFormat(strings.ToLower(strings.TrimSpace(name)))
		switch {
		case !slices.Contains([]KafkaFormat{KafkaRemoteWrite, KafkaOTLP, KafkaInflux, KafkaPrometheus, KafkaAdapterJSON}, format):
			return fmt.Errorf("%q is not topic=format, where the format is %s", item, kafkaFormats)
		case !kafkaTopicName.MatchString(topic):
			return fmt.Errorf("%q is not a valid topic name", topic)
		case c.Kafka.Topics[topic] != "":
			return fmt.Errorf("topic %q is repeated", topic)
		}
		c.Kafka.Topics[topic] = format
		return nil
	})(c, s)
}

func (k *Kafka) check() (errs []error) {
	if (len(k.Brokers) == 0) != (len(k.Topics) == 0) {
		errs = append(errs, fmt.Errorf("kafka-brokers and kafka-topics: %w: set both or neither", ErrBadValue))
	}
	if (k.TLSCert == "") != (k.TLSKey == "") {
		errs = append(errs, fmt.Errorf("kafka-tls-cert and kafka-tls-key: %w: set both or neither", ErrBadValue))
	}
	if sasl := k.SASLMechanism != "none"; sasl != (k.SASLUser != "") || sasl != (k.SASLPasswordFile != "") {
		errs = append(errs, fmt.Errorf("kafka-sasl-mechanism, kafka-sasl-user and kafka-sasl-password-file: %w: set all or none", ErrBadValue))
	}
	return errs
}
