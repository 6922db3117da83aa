package reads

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
)

// If several nodes of a zone have all shards, each repeated query has a home among them, which evaluates it for the others.
// Its caches then exist only once. The node that received the query has already reached the requested consistency, and the
// home waits until it has applied the same entries. The result is thus at least as recent as a local one.

// avoidHomeFor is how long no queries are delegated to a node after one has failed there or has timed out.
const avoidHomeFor = time.Minute

var (
	errIncompleteHome = fmt.Errorf("%w: this node does not have a current replica of every shard", model.ErrUnavailable)
	errNoQueryFunc    = fmt.Errorf("%w: this node is not ready to evaluate queries", model.ErrUnavailable)
)

// QueryFunc evaluates a query that another node has delegated.
type QueryFunc = func(ctx context.Context, request []byte) ([]byte, error)

// delegation is the state of a Service for delegated queries.
type delegation struct {
	evaluate atomic.Pointer[QueryFunc]
	failed   sync.Map // the time.Time of the latest failure, by node
}

// ServeQueries implements cluster.Node.ServeQueries.
func (svc *Service) ServeQueries(f QueryFunc) { svc.delegation.evaluate.Store(&f) }

// Home returns the node to which the query with a key should be delegated, or "" if it should be evaluated locally.
func (r *reader) Home(ctx context.Context, key uint64) string {
	svc := (*Service)(r)
	p, ok := ctx.Value(readKey{}).(*Read)
	if !ok || p.wanted.Partial || !p.isLocal(ctx) {
		return ""
	}
	home := chooseHome(svc.opts.Map.Current(), svc.name, key, svc.acceptsQueries)
	if home == svc.name {
		return ""
	}
	return home
}

// chooseHome returns the usable node with all shards in the reader's zone that has the highest rank for a key. The
// reader is always usable. If a node becomes unusable, only its own queries move (rendezvous hashing).
func chooseHome(m *placement.Map, reader string, key uint64, usable func(name string) bool) string {
	rank := func(name string) uint64 { return xxhash.Sum64(binary.LittleEndian.AppendUint64([]byte(name), key)) }
	home := reader
	for name, node := range m.Nodes {
		eligible := node.State == placement.StateMember && m.Zone(name) == m.Zone(reader) && m.Replicas(name) == len(m.Shards)
		if eligible && rank(name) > rank(home) && usable(name) {
			home = name
		}
	}
	return home
}

// acceptsQueries reports whether another node is likely to evaluate a delegated query promptly.
func (svc *Service) acceptsQueries(name string) bool {
	failed, ok := svc.delegation.failed.Load(name)
	if ok && time.Since(failed.(time.Time)) < avoidHomeFor {
		return false
	}
	return svc.hasStreams(name) && svc.opts.Peers.Reachable(name) && !svc.opts.Liveness.Unresponsive(name)
}

// isLocal reports whether the read of ctx uses only current local replicas, and has no warnings.
func (p *Read) isLocal(ctx context.Context) bool {
	sources := p.Sources()
	remote := slices.ContainsFunc(sources, func(s Source) bool { return s.Node != p.svc.name })
	return len(sources) > 0 && !remote && len(Warnings(ctx)) == 0
}

// Delegate evaluates a query on the node that Home has returned for the same read. It charges the read for the result.
func (r *reader) Delegate(ctx context.Context, home string, request []byte) ([]byte, error) {
	svc := (*Service)(r)
	p, err := svc.ReadOf(ctx)
	if err != nil {
		return nil, err
	}
	q := &wire.Query{Request: request}
	for id, replica := range p.local {
		q.Applied = append(q.Applied, model.ShardIndex{Shard: id, Index: replica.Applied()})
	}
	ctx = context.WithValue(ctx, layoutKey{}, p.layout)
	result, err := svc.fetchResult(ctx, budget.Of(ctx), Source{Node: home}, rpc.KindOpenQuery, nil, wire.PutQuery(q))
	_, local := errors.AsType[localError](err)
	if err != nil && !local && !errors.Is(ctx.Err(), context.Canceled) {
		svc.delegation.failed.Store(home, time.Now())
	}
	return result, err
}

// openQuery is the openFunc for rpc.KindOpenQuery.
func (svc *Service) openQuery(ctx context.Context, o *wire.Open) ([]byte, []cursor, error) {
	d := wire.Decode(o.Body)
	q := d.Query()
	if err := d.End(); err != nil {
		return nil, nil, err
	}
	evaluate := svc.delegation.evaluate.Load()
	if evaluate == nil {
		return nil, nil, errNoQueryFunc
	}
	if (*reader)(svc).Elsewhere() {
		return nil, nil, errIncompleteHome
	}
	ctx, _, err := svc.Sync(ctx, Wanted{Level: Stale, Applied: q.Applied})
	if err != nil {
		return nil, nil, err
	}
	p := ctx.Value(readKey{}).(*Read) // from Sync
	if p.layout != layoutOf(ctx) || p.metaBehind() || !p.isLocal(ctx) {
		return nil, nil, errIncompleteHome
	}
	return svc.local.openResult(ctx, "delegated query", func(ctx context.Context) ([]byte, error) {
		result, err := (*evaluate)(ctx, q.Request)
		if err == nil && len(Warnings(ctx)) > 0 { // the other node could not report them
			return nil, errIncompleteHome
		}
		return result, err
	})
}
