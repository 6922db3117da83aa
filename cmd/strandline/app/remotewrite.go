package app

import (
	"fmt"
	"sync"
	"time"

	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/cmd/strandline/internal/forward"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/collect"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
)

// remoteWriteFeature forwards samples to the receivers in the remote_write section of config.file, and to the standby.
type remoteWriteFeature struct {
	wiring.FeatureDefaults
	env       *environment
	standby   *standbyFeature
	loops     *forward.LoopGuard
	forwarder *forward.Forwarder
}

// Start implements wiring.Feature.
func (f *remoteWriteFeature) Start(c *wiring.Core) error {
	env := f.env
	// The rules start later, but before the first reload adds a destination.
	recorded := &recordedNames{groups: func() []rules.GroupSpec { return c.Rules.Catalog.Groups() }}

	o := forward.Options{
		Shards: c.DB.Tails(), Store: c.DB, Node: c.Node, Guard: f.loops, ReplicaLabel: env.cfg.ReplicaLabel, Recorded: recorded.get,
		Role: f.standby.Forwarding, RefreshRole: f.standby.RefreshRole,
		PeerDelivered: f.standby.PeerDelivered, QueuedDeletions: f.standby.QueuedDeletions,
		UserAgent: "Strandline/" + env.version, Dial: env.dial, MemoryBytes: env.memory().remoteWrite, Budget: env.budget,
		Logger: env.log, Registerer: env.reg,
	}
	if env.cfg.SelfScrapeInterval > 0 {
		o.OwnTarget = c.Target()
	}
	f.forwarder = forward.New(o)
	return nil
}

// StartTasks implements wiring.Feature.
func (f *remoteWriteFeature) StartTasks(*wiring.Core) (stop func()) {
	return wiring.Background(f.forwarder.RemoveUnused)
}

// Reload implements wiring.Feature.
func (f *remoteWriteFeature) Reload(*wiring.Core) {
	loaded := f.env.settings
	endpoints := f.standby.Endpoints()
	for _, entry := range loaded.collection.RemoteWrite {
		endpoints = append(endpoints, forward.Endpoint{Name: entry.Name, Contents: entry.Contents, Config: entry.Config})
	}
	f.forwarder.Apply(endpoints, loaded.ExternalLabels)
}

// checkBackfill is wiring.Options.CheckBackfill.
func (f *remoteWriteFeature) checkBackfill(b *model.Batch) error {
	return f.forwarder.ImportLimit().CheckBackfill(b)
}

// recordedNames caches the metric names of the recording rules and SLOs for a second, because listing the groups reads
// all stored rules. It is safe for concurrent use.
type recordedNames struct {
	groups func() []rules.GroupSpec
	mu     struct {
		sync.Mutex
		names  map[string]bool
		listed time.Time
	}
}

func (r *recordedNames) get() map[string]bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.mu.listed) < time.Second {
		return r.mu.names
	}
	groups := r.groups()
	if len(groups) == 0 { // This is not cached, because forwarding starts just before the rules are loaded.
		return nil
	}
	r.mu.names = map[string]bool{}
	r.mu.listed = time.Now()
	for _, g := range groups {
		for _, rule := range g.Rules {
			if !rule.Alerting {
				r.mu.names[rule.Name] = true
			}
		}
	}
	return r.mu.names
}

// checkDestinationNames returns an error if an entry of remote_write would share the cursors of the standby.
func checkDestinationNames(c *collect.Config) error {
	pair := c.Settings.Standby
	for _, entry := range c.RemoteWrite {
		if entry.Name == forward.PeerName && pair.At+pair.Of != "" {
			return fmt.Errorf("remote_write: the name %q is reserved for standby-at and standby-of; choose another one", entry.Name)
		}
	}
	return nil
}

// Routes implements server.Feature.
func (f *remoteWriteFeature) Routes() []api.Route { return f.forwarder.Routes() }

// Problems implements wiring.Feature.
func (f *remoteWriteFeature) Problems() []condition.Problem { return f.forwarder.Problems() }

// Stop follows the last write, so a standalone server has sent everything unless a receiver is down.
func (f *remoteWriteFeature) Stop() error {
	f.forwarder.Close()
	return nil
}
