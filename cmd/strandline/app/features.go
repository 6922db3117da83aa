package app

import "github.com/strandline-db/strandline/cmd/strandline/internal/wiring"

// newCore returns the components of a server, of which nothing is running yet. It only passes env on, so that Routes can
// use an empty one.
func newCore(env *environment, o wiring.Options) *frontend {
	front := &frontend{env: env}

	// These are used by other features.
	collector := &collectorFeature{env: env, front: front}
	standby := &standbyFeature{env: env, collector: collector}
	admin := &adminFeature{env: env}
	remoteWrite := &remoteWriteFeature{env: env, standby: standby, loops: &front.loops}
	ownSeries := &ownSeriesFeature{env: env}
	embeddedFiles := &embeddedFilesFeature{env: env}

	// The features start and reload in this order, and stop in reverse order. A feature must follow those that its Start
	// uses. The comments give the other constraints.
	o.Features = []wiring.Feature{
		&memoryFeature{env: env, collector: collector}, // first, because the tasks of all others need the pool
		wiring.Sessions{},
		wiring.SelfScrape{WrapOwn: ownSeries.observing},
		standby, // before all that use the role of the node
		collector,
		&backupFeature{env: env},
		&settingsFeature{env: env},
		admin,
		&tenantFeature{env: env},
		remoteWrite,
		ownSeries,
		&wiring.PushGroups{IsTeamRemoved: front.isTeamRemoved},
		wiring.FirstTenant{},
		&wiring.StorageProblems{},
		&apiFeature{env: env, collector: collector, admin: admin, standby: standby},
		&wiring.Waste{Relabeling: env.relabelConfigs},
		&valuesFeature{env: env},
		&wiring.Changes{},
		&dashboardFeature{env: env},
		embeddedFiles, // Its Reload loads groups and SLOs for those of the rules and the collection.
		&ruleFeature{env: env, collector: collector, embeddedFiles: embeddedFiles},
		&wiring.Senders{},
		&wiring.SLO{},
		&wiring.Silences{},
		&liveFeature{env: env},
		manualFeature{},
		// Its Reload starts the scrapes and the rules, so the limits, the remote write destinations and the defaults of
		// rules must be in effect. It stops before the rules, which it configures.
		&collectionFeature{env: env, collector: collector, ownSeries: ownSeries, embeddedFiles: embeddedFiles},
	}
	if env.cluster != nil { // last, so that this node reports to the leader only while it can do the work
		o.Features = append(o.Features, &clusterFeature{node: env.cluster, collector: collector, standby: standby, log: env.log})
	}

	o.WriteRoutes = front
	o.CheckBackfill = remoteWrite.checkBackfill
	front.Core = wiring.New(o)
	return front
}
