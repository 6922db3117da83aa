package app

import (
	"github.com/strandline-db/strandline/cmd/strandline/internal/forward"
	"github.com/strandline-db/strandline/server/api"
)

// remoteWriteFeature forwards samples to the receivers in the remote_write section of config.file.
type remoteWriteFeature struct {
	featureDefaults
	forwarder *forward.Forwarder
}

func (f *remoteWriteFeature) start(s *services) error {
	env := s.env
	store := s.store
	o := forward.Options{Shards: store.db.Tails(), Store: store.db, Node: env.cfg.ClusterNode, Guard: &s.front.loops, ReplicaLabel: env.cfg.ReplicaLabel,
		UserAgent: "Strandline/" + env.version, MemoryBytes: env.memory().remoteWrite, Budget: env.budget, Logger: env.log, Registerer: env.reg}
	if store.cluster != nil {
		o.Now = store.cluster.Now
		o.Sync = env.syncMetadata
	}
	if env.cfg.SelfScrapeInterval > 0 {
		o.OwnTarget = newSelfScrape(env, s.front, store, s.query).Target()
	}
	f.forwarder = forward.New(o)
	return nil
}

func (f *remoteWriteFeature) startTasks(*services) (stop func()) {
	return background(f.forwarder.RemoveUnused)
}

func (f *remoteWriteFeature) reload(_ *services, c *settings) {
	var endpoints []forward.Endpoint
	for _, entry := range c.collection.RemoteWrite {
		endpoints = append(endpoints, forward.Endpoint(entry))
	}
	f.forwarder.Apply(endpoints, c.ExternalLabels)
}

// Routes implements server.Feature.
func (f *remoteWriteFeature) Routes() []api.Route { return f.forwarder.Routes() }

// Notifications implements feature.
func (f *remoteWriteFeature) Notifications() (list []api.Notification) {
	for _, p := range f.forwarder.Problems() {
		list = append(list, api.Notification{Text: p.Text, Date: p.Since.UTC(), Active: true})
	}
	return list
}

// close follows the last write, so a standalone server has sent everything unless a receiver is down.
func (f *remoteWriteFeature) close() error {
	f.forwarder.Close()
	return nil
}
