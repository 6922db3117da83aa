package app

import (
	"context"
	"slices"
	"time"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/assign"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/collect"
	"github.com/strandline-db/strandline/server/rules"
)

// startCollector starts the collection of samples. It scrapes nothing, and does not use the rules, until
// collectFeature reloads it.
func (s *services) startCollector() (err error) {
	env := s.env
	o := collect.Options{
		Settings:          env.cfg,
		Ingest:            s.Ingest,
		OTLP:              s.front.otlp,
		Storage:           s.Query.Queryable(),
		Appender:          s.Arrivals.Observing(s.store.db),
		Paused:            func() bool { return !s.standby.Active() },
		SetRules:          func(groups []rules.GroupSpec) { s.Rules.Catalog.SetConfigured(groups) },
		SetAlertmanagers:  func(groups []alertmanager.Group) { s.Rules.Sender.Set(groups) },
		ScrapeMemoryBytes: env.memory().scrape,
		KafkaMemoryBytes:  env.memory().kafka,
		KafkaIdentity:     s.kafkaIdentity,
		Budget:            env.budget,
		UserAgent:         "Strandline/" + env.version,
		OwnsProcess:       env.host.OwnsProcess,
		Dial:              env.dial,
		Logger:            env.log,
		Registerer:        env.reg,
	}
	if node := s.store.cluster; node != nil {
		o.Cluster = scrapeCluster{s.assignment.Work(assign.Targets), node}
		o.Placement = s.assignment.Work(assign.Targets)
	}
	s.collector, err = collect.Start(o)
	return err
}

// collectFeature reloads and stops the collector, and serves its routes. The collector starts before all features,
// because the Prometheus API and the rules need its state.
type collectFeature struct {
	featureDefaults
	*collect.Collector
}

func (f *collectFeature) start(s *services) error {
	f.Collector = s.collector
	return nil
}

// Problems implements wiring.Service.
func (f *collectFeature) Problems() []condition.Problem {
	return collectorProblems(f.Collector.Problems())
}

// collectorProblems assigns a condition to each cause.
func collectorProblems(p collect.Problems) []condition.Problem {
	return slices.Concat(
		condition.DiscoveryFails.From(p.Discovery),
		condition.TargetsScrapedTwice.From(p.DuplicateTargets),
		condition.NoAlertmanager.From(p.NoAlertmanager),
		condition.KubernetesAPIFails.From(p.KubernetesAPI),
		condition.ScrapeConfigsIgnored.From(p.KubernetesIgnored),
		condition.KubernetesObjectInvalid.From(p.KubernetesInvalid),
		condition.StateMetricsUntrusted.From(p.StateMetrics),
		condition.KafkaUnreachable.From(p.KafkaUnreachable),
		condition.KafkaLag.From(p.KafkaDelayed),
		condition.KafkaRecordsSkipped.From(p.KafkaSkipped),
		condition.SamplesRefused.From(p.KafkaRejected),
		condition.KafkaSamplesMissing.From(p.KafkaMissing),
	)
}

func (f *collectFeature) startTasks(*services) (stop func()) { return f.Close }

func (f *collectFeature) reload(s *services, c *settings) {
	parser, defaults := ruleDefaults(c.Config)
	groups := slices.Concat(withoutUnchangedCopies(c.groups), s.embeddedFiles.groups)
	s.ownSeries.restrictBuiltInAlerts(groups)
	f.Reload(c.collection, collect.Rules{Groups: groups, Parser: parser, Defaults: defaults})
}

// scrapeCluster implements collect.Cluster.
type scrapeCluster struct {
	*assign.Work
	node *cluster.Node
}

// OfferUnits implements collect.Cluster.
func (c scrapeCluster) OfferUnits(versions map[uint64]uint64, sources map[uint64][]uint64, incomplete map[uint64]bool) {
	converted := make(map[uint64]assign.Source, len(sources))
	for id, units := range sources {
		converted[id] = assign.Source{Units: units, Incomplete: incomplete[id]}
	}
	c.OfferWithSources(versions, converted)
}

// Now implements collect.Cluster.
func (c scrapeCluster) Now() time.Time { return c.node.Now() }

// UnavailableSeries implements collect.Cluster.
func (c scrapeCluster) UnavailableSeries() func(key []byte) bool { return c.node.UnavailableSeries() }

// Leads implements collect.Cluster.
func (c scrapeCluster) Leads() bool { return c.node.LeadsMetadata() }

// ConfigWarnings implements collect.Cluster.
func (c scrapeCluster) ConfigWarnings() (warnings []string) {
	for _, d := range c.node.SettingDifferences() {
		if d.Setting == "scrape" || d.Setting == "scrape-config" {
			warnings = append(warnings, differenceText(d))
		}
	}
	return warnings
}

// AskMetadataLeader implements collect.Cluster.
func (c scrapeCluster) AskMetadataLeader(ctx context.Context, path, query string) (int, []byte, error) {
	return c.node.AskMetadataLeader(ctx, path, query)
}
