package collect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/storage"

	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/otlp"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
)

// Options configure a Collector. Settings and Ingest are required.
type Options struct {
	// Settings supply the values that require a restart: data, cluster-node, max-body-bytes, and the Kafka and
	// Kubernetes settings. The data directory must exist. The Collector saves its targets there.
	Settings *config.Config
	// Ingest stores all samples.
	Ingest *ingest.Handler
	// OTLP converts the records of Kafka topics in that format. It is required if there are such topics.
	OTLP *otlp.Handler
	// Storage is used to find the series that a target had before a restart, a takeover or a change of write-relabel-configs.
	// Appender stores their stale markers, and must not relabel them. Without both, such series expire instead.
	Storage  storage.Queryable
	Appender ingest.Appender
	// Node has the lease on the targets: every node discovers all of them, and scrapes those that are granted to it. While
	// it is not active, nothing is scraped or consumed and no stale markers are written, but discovery continues.
	// Default: a standalone server.
	Node topology.Node
	// ConfigWarnings describes how the scrape configuration differs between the nodes. It is optional, and called concurrently.
	ConfigWarnings func() []string
	// KafkaIdentity returns the ID of this cluster or standalone server, and the consumer group that replaces kafka-group.
	// It may block, and may fail only if the context is canceled. Without it, a group that is shared is not reported.
	KafkaIdentity func(context.Context) (installation, group string, err error)

	// SetRules receives all rule groups during each reload, and afterwards whenever a Kubernetes object changes.
	// SetAlertmanagers receives all Alertmanagers in the same way; see [alertmanager.Sender.Set]. Neither is called
	// before the first reload or concurrently with itself. By default, the values are discarded.
	SetRules         func([]rules.GroupSpec)
	SetAlertmanagers func([]alertmanager.Group)

	// ScrapeMemoryBytes limits the memory of all targets and their writes, and KafkaMemoryBytes that of fetched
	// records. 0 means no limit.
	ScrapeMemoryBytes, KafkaMemoryBytes int64
	// Budget is charged for the lists of targets that other nodes request. It can be nil.
	Budget *budget.Budget

	// Dial connects to targets, Alertmanagers and HTTP discovery. Default: the host's network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// UserAgent is sent to targets, to service discovery and to the Kubernetes API server. Default: "Strandline".
	UserAgent string
	// OwnsProcess permits Start to replace the process-wide logger and request counter of the Kubernetes client.
	// Without it, the failures of Kubernetes discovery are not reported as notifications.
	OwnsProcess bool
	// Logger receives URLs that can contain credentials; see server.LogHandler. By default, nothing is logged.
	Logger *slog.Logger
	// Registerer receives the metrics. By default, they are not exported.
	Registerer prometheus.Registerer
}

func (o *Options) ensureDefaults() {
	o.UserAgent = cmp.Or(o.UserAgent, "Strandline")
	if o.Node == nil {
		o.Node = topology.Standalone{}
	}
	if o.SetRules == nil {
		o.SetRules = func([]rules.GroupSpec) {}
	}
	if o.SetAlertmanagers == nil {
		o.SetAlertmanagers = func([]alertmanager.Group) {}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Registerer == nil {
		o.Registerer = prometheus.NewRegistry()
	}
}

func (o *Options) validate() error {
	if o.Settings == nil || o.Ingest == nil {
		return errors.New("collect: Options.Settings and Options.Ingest are required")
	}
	for topic, format := range o.Settings.Kafka.Topics {
		if format == config.KafkaOTLP && o.OTLP == nil {
			return fmt.Errorf("collect: Options.OTLP is required for the Kafka topic %q", topic)
		}
	}
	return nil
}
