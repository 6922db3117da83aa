package rules

import (
	"context"
	"errors"
	"time"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/httpjson"
	"github.com/strandline-db/strandline/server/rules/internal/outage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// Outages tracks the periods in which the storage was unavailable or this node was not running. It is safe for
// concurrent use.
type Outages struct {
	// Tolerance is the maximum duration for which an outage keeps alerts active.
	Tolerance time.Duration
	// Grace is the maximum duration for which alerts stay active after an outage, or while a target is silent.
	Grace time.Duration

	observed outage.Log
}

// Watch calls check periodically until ctx ends. An error means that the storage is unavailable, and so does a pause of the
// process. The peers of the node are asked, to recognize an outage that has affected only this node.
func (o *Outages) Watch(ctx context.Context, c clock.Clock, node topology.Node, check func(context.Context) error) {
	peers := node.Work(topology.RuleGroups)
	o.observed.Watch(ctx, c, check, func(ctx context.Context) []time.Duration {
		durations, _, _ := callAvailable.OnPeers(ctx, peers, httpjson.NoQuery{}) // A node that fails is not available.
		return durations
	})
}

// CheckCluster returns an error if the rest of the cluster keeps this node from scraping or storing samples.
func (m *Manager) CheckCluster(ctx context.Context) error {
	if !m.o.hasLease() { // Scrapes need the same lease.
		return model.ErrUnavailable
	}
	if err := m.o.Node.CheckDiskQuorums(); err != nil {
		return err
	}
	return m.o.sync(ctx, nil)
}

// Record records an outage that Watch cannot detect, such as the time from the failure of another server to its
// replacement by this one.
func (o *Outages) Record(start, end time.Time) { o.observed.Record(start, end) }

// RecoveredAt returns the end of the last outage that was not brief, which is now while it lasts, or the zero time.
func (o *Outages) RecoveredAt(now time.Time) time.Time { return o.history().RecoveredAt(now) }

// log returns nil, which has no outages, if o is nil.
func (o *Outages) log() *outage.Log {
	if o == nil {
		return nil
	}
	return &o.observed
}

// history returns the latest outages. It returns none if o is nil.
func (o *Outages) history() outage.History { return o.log().History() }

// recent returns the outage that may have left a gap for a query at t. There is none if o is nil.
func (o *Outages) recent(t time.Time) (_ outage.Outage, ok bool) {
	if o == nil {
		return outage.Outage{}, false
	}
	return o.history().Recent(t, o.Tolerance, o.Grace)
}

// isOutage reports whether an error of a query or a write is caused by the storage, and not by the rule.
func isOutage(err error) bool {
	if err == nil {
		return false
	}
	kind := query.KindOf(err)
	return kind != query.Execution && kind != query.BadData || errors.Is(err, model.ErrReadOnly)
}
