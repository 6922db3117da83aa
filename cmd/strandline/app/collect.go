package app

import (
	"slices"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/alertmanager"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/collect"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/rules"
)

// collectorFeature creates the collector, whose state the Prometheus API and the rules need. It scrapes nothing, and does
// not use the rules, until collectionFeature reloads it.
type collectorFeature struct {
	wiring.FeatureDefaults
	env     *environment
	front   *frontend
	service *collect.Collector
}

// Start implements wiring.Feature.
func (f *collectorFeature) Start(c *wiring.Core) (err error) {
	env := f.env
	f.service, err = collect.Start(collect.Options{
		Settings:          env.cfg,
		Node:              c.Node,
		ConfigWarnings:    env.node.scrapeWarnings,
		Ingest:            c.Ingest,
		OTLP:              f.front.otlp,
		Storage:           c.Query.Queryable(),
		Appender:          c.Arrivals.Observing(c.DB),
		SetRules:          func(groups []rules.GroupSpec) { c.Rules.Catalog.SetConfigured(groups) },
		SetAlertmanagers:  func(groups []alertmanager.Group) { c.Rules.Sender.Set(groups) },
		ScrapeMemoryBytes: env.memory().scrape,
		KafkaMemoryBytes:  env.memory().kafka,
		KafkaIdentity:     kafkaIdentity{env, c.DB}.record,
		Budget:            env.budget,
		UserAgent:         "Strandline/" + env.version,
		OwnsProcess:       env.host.OwnsProcess,
		Dial:              env.dial,
		Logger:            env.log,
		Registerer:        env.reg,
	})
	return err
}

// Drain closes the collector if the start of a later feature has failed. Otherwise, collectionFeature has done that.
func (f *collectorFeature) Drain() error {
	f.service.Close()
	return nil
}

// collectionFeature reloads and stops the collector, and serves its routes.
type collectionFeature struct {
	wiring.FeatureDefaults
	env           *environment
	collector     *collectorFeature
	ownSeries     *ownSeriesFeature
	embeddedFiles *embeddedFilesFeature
}

// Routes implements wiring.Feature.
func (f *collectionFeature) Routes() []api.Route { return f.collector.service.Routes() }

// Calls implements wiring.Feature.
func (f *collectionFeature) Calls() []httpjson.CallHandler { return f.collector.service.Calls() }

// StartTasks implements wiring.Feature.
func (f *collectionFeature) StartTasks(*wiring.Core) (stop func()) { return f.collector.service.Close }

// Reload implements wiring.Feature.
func (f *collectionFeature) Reload(*wiring.Core) {
	loaded := f.env.settings
	parser, defaults := ruleDefaults(loaded.Config)
	groups := slices.Concat(withoutUnchangedCopies(loaded.groups), f.embeddedFiles.groups)
	f.ownSeries.restrictBuiltInAlerts(groups)
	f.collector.service.Reload(loaded.collection, collect.Rules{Groups: groups, Parser: parser, Defaults: defaults})
}

// Problems implements wiring.Feature.
func (f *collectionFeature) Problems() []condition.Problem {
	return collectorProblems(f.collector.service.Problems())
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
