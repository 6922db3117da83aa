package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/peers"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/wal/clock"
)

// A node that is configured to restore a backup has an empty data directory in two cases: its whole cluster is being
// restored, or only its own disk was replaced. Only its peers can distinguish these, and an unreachable peer may have
// the cluster's data. The node therefore restores only after every peer has reported that it belongs to no cluster.
//
// Until the restore is complete, the node has no identity. It responds to every request with errRestoring, which a
// peer in the same state accepts as that report. Any other peer treats it as down, and so cannot bootstrap.

// restoreWait decides whether a node without data restores a backup.
type restoreWait struct {
	opts       *Options
	identity   *identity // only the name
	buffers    rpc.Buffers
	converting atomic.Bool // a peer bootstraps a cluster from its standalone data
}

// RestoreIfNew calls restore if this node and all of its peers belong to no cluster. It returns nil without calling it if
// the node must join a cluster instead, and waits for as long as that is unknown. The node's data directory must not
// contain a store.
//
// o are the options of the later Start, except that Join can be set in addition to Peers. A cluster at that address
// prevents the restore. RestoreIfNew listens on o.Listen until it returns.
func RestoreIfNew(ctx context.Context, o *Options, restore func(context.Context) error) error {
	if len(o.Peers) == 0 {
		return nil
	}

	opts := *o
	opts.EnsureDefaults()
	w := &restoreWait{opts: &opts, identity: &identity{}}
	w.identity.now.Store(&self{Name: o.Name})

	listener, err := opts.Network.Listen(opts.Listen)
	if err != nil {
		return fmt.Errorf("cluster-listen: %w", err)
	}
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	defer listener.Close()
	wg.Go(func() {
		acceptConnections(listener, opts.Logger, newRefusalLimiter(), func(conn net.Conn) error { return w.serve(ctx, conn) })
	})

	isNew, err := w.awaitPeers(ctx)
	if err != nil || !isNew {
		return err
	}
	return restore(ctx)
}

// serve rejects the requests of one connection.
func (w *restoreWait) serve(ctx context.Context, conn net.Conn) error {
	wire := rpc.NewWire(conn, &w.buffers)
	defer wire.Close()
	stop := context.AfterFunc(ctx, wire.Close)
	defer stop()

	from, err := w.identity.readGreeting(conn)
	if err != nil || from.Cluster != "" {
		return err
	}

	wire.Stranger = func() bool { return true }
	wire.Errors = answeredErrors
	wrote := make(chan error, 1)
	go func() {
		wrote <- wire.Write()
		wire.Close()
	}()
	err = wire.Read(func(m *rpc.Message) {
		if m.Kind == rpc.KindHello && len(m.Data) > 0 { // a conversionNotice
			w.converting.Store(true)
		}
		wire.Responder(ctx, m)(nil, errRestoring)
	})
	wire.Close()
	return errors.Join(err, <-wrote)
}

// awaitPeers returns true once all peers belong to no cluster, and false once one of them has data that this node must join.
func (w *restoreWait) awaitPeers(ctx context.Context) (isNew bool, _ error) {
	var wg sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer wg.Wait()
	defer cancel()
	links := peers.NewPool(ctx, &wg, w.opts.Name, w.linkOptions(), nil)

	defer w.reportWait("")
	var logged time.Time
	for {
		member, waits := w.greetPeers(ctx, links)
		switch {
		case member != "":
			w.opts.Logger.Info("cluster: joining the existing cluster instead of restoring the backup", "member", member)
			return false, nil
		case w.converting.Load():
			w.opts.Logger.Info("cluster: joining a node with standalone data instead of restoring the backup")
			return false, nil
		case waits == nil:
			return true, nil
		}

		w.reportWait("waiting to restore the backup or join a cluster; waiting for " + strings.Join(waits, ", "))
		if time.Since(logged) > 5*time.Second {
			w.opts.Logger.Info("cluster: waiting to restore the backup or join a cluster", "for", waits)
			logged = time.Now()
		}
		clock.Sleep(ctx, clock.Real{}, formWait)
		if ctx.Err() != nil {
			return false, context.Cause(ctx)
		}
	}
}

// greetPeers returns a peer that belongs to a cluster, or else what prevents a restore.
func (w *restoreWait) greetPeers(ctx context.Context, links *peers.Pool) (member string, waits []string) {
	for _, name := range peers.Without(slices.Sorted(maps.Keys(w.opts.Peers)), w.opts.Name) {
		peer, err := helloOn(ctx, links.Link(name))
		switch {
		case errors.Is(err, errRestoring):
		case err != nil:
			waits = append(waits, links.Link(name).Awaited())
		case peer.Cluster != "":
			return name, nil
		}
	}
	if waits != nil || w.opts.Join == "" {
		return "", waits
	}

	// Nodes that have joined later can survive all peers. Start would bootstrap an empty cluster next to them.
	if peer, err := helloOn(ctx, links.Link(w.opts.Join)); err == nil && peer.Cluster != "" {
		waits = append(waits, fmt.Sprintf("%s (which still belongs to cluster %s; to restore the backup, stop all nodes of that cluster and empty their data directories)",
			peer.Name, peer.Cluster))
	}
	return "", waits
}

func (w *restoreWait) linkOptions() *rpc.LinkOptions {
	return &rpc.LinkOptions{
		Network:   w.opts.Network,
		Buffers:   &w.buffers,
		Logger:    w.opts.Logger,
		Addresses: peers.NewAddressBook(w.opts.Peers).Lookup,
		Greet:     func(conn net.Conn, name string) error { return greeting{Name: w.opts.Name, To: name}.send(conn) },
		Gone:      func(string) {},
		Warn:      newRefusalLimiter().Allow,
		Errors:    answeredErrors,
	}
}

func (w *restoreWait) reportWait(why string) {
	if w.opts.OnWait != nil {
		w.opts.OnWait(why)
	}
}
