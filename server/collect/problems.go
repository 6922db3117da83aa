package collect

import (
	"slices"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/kafka"
)

// Problems has the notifications of a Collector by their cause.
//
// Server only.
type Problems struct {
	Discovery         []api.Notification // a source of targets or Alertmanagers fails or hangs
	DuplicateTargets  []api.Notification
	NoAlertmanager    []api.Notification // discovery finds none for an entry of the configuration
	KubernetesAPI     []api.Notification
	KubernetesIgnored []api.Notification // an optional kind of object cannot be read
	KubernetesInvalid []api.Notification
	StateMetrics      []api.Notification // kube-state-metrics is not scraped, because its namespace is not trusted
	KafkaUnreachable  []api.Notification
	KafkaDelayed      []api.Notification
	KafkaSkipped      []api.Notification
	KafkaRejected     []api.Notification
	KafkaMissing      []api.Notification // samples can be missing although no record was skipped
}

// Problems returns the current problems of this node.
//
// Server only.
func (c *Collector) Problems() Problems {
	consumer := c.kafkaNotifications()
	return Problems{
		Discovery:         slices.Concat(c.scraper.DiscoveryFailures(), c.alertmanagers.Failures()),
		DuplicateTargets:  c.scraper.Duplicates(),
		NoAlertmanager:    c.alertmanagers.EmptyEntries(),
		KubernetesAPI:     kubeNotifications(c.workload.failures()),
		KubernetesIgnored: kubeNotifications(c.workload.notices()),
		KubernetesInvalid: kubeNotifications(c.workload.invalidObjects()),
		StateMetrics:      kubeNotifications(c.workload.untrustedStateMetrics()),
		KafkaUnreachable:  consumer[kafka.Unreachable],
		KafkaDelayed:      consumer[kafka.Delayed],
		KafkaSkipped:      consumer[kafka.Skipped],
		KafkaRejected:     consumer[kafka.Rejected],
		KafkaMissing:      consumer[kafka.Missing],
	}
}
