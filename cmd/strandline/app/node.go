package app

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/strandline-db/strandline/cluster"
	"github.com/strandline-db/strandline/cmd/strandline/internal/condition"
	"github.com/strandline-db/strandline/cmd/strandline/internal/standby"
	"github.com/strandline-db/strandline/cmd/strandline/internal/wiring"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/vfs"
)

// localNode is the topology.Node of this server, with the operations of this package that differ between a standalone server
// and a cluster node. Unless a comment says otherwise, any goroutine may call a method once openStorage has succeeded.
type localNode interface {
	topology.Node

	// prepareEngine adds the node's part to the options of the engine. It is called once, before the engine starts.
	prepareEngine(*engine.Options) error
	// openStorage waits for the engine to replay its WAL. It is called once. A cluster node first joins its cluster, for
	// which it calls options, and waits until ctx is canceled.
	openStorage(ctx context.Context, db *engine.Starting, options func() (*cluster.Options, error)) (wiring.Data, error)
	// serveQueries lets other nodes evaluate parts of their queries on an engine.
	serveQueries(*query.Engine)
	// awaitCreation waits until a store has the records of its creation. It may be called at any time.
	awaitCreation(context.Context, model.WatchableRecordStore) error
	// leave hands this node's work to the others before a graceful shutdown, while it still runs it.
	leave()

	// checkReady returns the reason why the node should not receive traffic, or nil. It may be called at any time.
	checkReady() error
	// readsWithoutQuorum reports whether the node has lost its quorum, and no healthier one is known. It may be called at any time.
	readsWithoutQuorum() bool
	// hasUnfitMember reports whether a member cannot scrape, so that the others take over its work.
	hasUnfitMember() bool

	// problems returns the unhealthy members, and the settings that differ between them.
	problems() []condition.Problem

	// shareSettings replaces this node's values of the settings that must be equal on all nodes.
	shareSettings(loaded *settings, initial *config.Config, a *auth.Authenticator)
	// accessDiffers implements server.Options.AccessDiffers. It may be called at any time.
	accessDiffers(key string, permissive bool) bool
	// agreesOnTeams reports whether most nodes are known to have the same teams and scopes as this one.
	agreesOnTeams(*auth.Authenticator) bool
	// scrapeWarnings describes how the scrape configuration differs between the nodes.
	scrapeWarnings() []string

	// installationID returns the ID of the cluster, or of the standalone data directory.
	installationID(*engine.DB) string
	// setSeriesCapacity applies the number of series that fit in the memory of this node.
	setSeriesCapacity(db *engine.DB, series int)
	// member returns the node for the administration of its cluster, or nil on a standalone server.
	member() *cluster.Node
}

// standaloneNode is the localNode of a server without a cluster. It can still be one side of a standby pair.
type standaloneNode struct {
	topology.Standalone
	*pairRole // replaces the role of Standalone
	dir       string
}

// prepareEngine prevents a standalone server from modifying a cluster node's data directory.
func (n standaloneNode) prepareEngine(*engine.Options) error {
	owned, err := cluster.OwnsFolder(vfs.OS{}, n.dir)
	if err == nil && owned {
		err = errClusterDirectory
	}
	if err != nil {
		return fmt.Errorf("data directory %s: %w", n.dir, err)
	}
	return nil
}

func (standaloneNode) openStorage(_ context.Context, starting *engine.Starting, _ func() (*cluster.Options, error)) (wiring.Data, error) {
	db, err := starting.Wait()
	if err != nil {
		return wiring.Data{}, err
	}
	return wiring.LocalData(db), nil
}

func (standaloneNode) serveQueries(*query.Engine)                                      {}
func (standaloneNode) awaitCreation(context.Context, model.WatchableRecordStore) error { return nil }
func (standaloneNode) leave()                                                          {}

func (standaloneNode) checkReady() error             { return nil }
func (standaloneNode) readsWithoutQuorum() bool      { return false }
func (standaloneNode) hasUnfitMember() bool          { return false }
func (standaloneNode) problems() []condition.Problem { return nil }

func (standaloneNode) shareSettings(*settings, *config.Config, *auth.Authenticator) {}
func (standaloneNode) accessDiffers(string, bool) bool                              { return false }
func (standaloneNode) agreesOnTeams(*auth.Authenticator) bool                       { return true }
func (standaloneNode) scrapeWarnings() []string                                     { return nil }

func (standaloneNode) installationID(db *engine.DB) string         { return db.BackupStore(nil) }
func (standaloneNode) setSeriesCapacity(db *engine.DB, series int) { db.SetMaxSeries(series) }
func (standaloneNode) member() *cluster.Node                       { return nil }

// pairRole is the topology.Role of this server. The role is a stored record, so it is unknown until the storage is open.
type pairRole struct {
	hasPeer bool
	service atomic.Pointer[standby.Service] // nil until standbyFeature has started
}

// CheckWrite implements topology.Role.
func (r *pairRole) CheckWrite() error {
	if service := r.service.Load(); service != nil {
		return service.CheckWrite()
	}
	if r.hasPeer { // This side may be the standby, whose writes would never reach the primary.
		return standby.ErrStarting
	}
	return nil
}

// Active implements topology.Role. Like WatchActive, it requires that standbyFeature has started.
func (r *pairRole) Active() bool { return r.service.Load().Active() }

// WatchActive implements topology.Role.
func (r *pairRole) WatchActive() <-chan struct{} { return r.service.Load().WatchActive() }

// checkPrimary is server.Options.Primary. A primary that has just started may be about to learn of a promotion.
func (r *pairRole) checkPrimary() error {
	if service := r.service.Load(); service != nil && service.Waiting() {
		return standby.ErrStarting
	}
	return r.CheckWrite()
}
