package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/cluster/internal/reads"
	"github.com/strandline-db/strandline/cluster/internal/transport"
	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/rpc"
	"github.com/strandline-db/strandline/wal/clock"
)

// accept serves the other nodes' connections until the listener closes.
func (n *Node) accept(ctx context.Context, ln net.Listener) {
	acceptConnections(ln, n.opts.Logger, n.refusedOthers, func(conn net.Conn) error { return n.serve(ctx, conn) })
}

// newRefusalLimiter returns the limit on warnings about failed connections.
func newRefusalLimiter() *rate.Limiter { return rate.NewLimiter(rate.Every(time.Minute), 4) }

// acceptConnections calls serve concurrently for each connection until the listener closes, and waits for these calls.
func acceptConnections(ln net.Listener, log *slog.Logger, warnings *rate.Limiter, serve func(net.Conn) error) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for failures := 0; ; {
		conn, err := ln.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // the system lacks something for the moment, such as one more open file
			if warnings.Allow() {
				log.Warn("cluster: failed to accept a connection; retrying", "err", err)
			}
			failures++
			time.Sleep(clock.Backoff(acceptPause, maxAcceptPause, failures))
			continue
		}
		failures = 0
		wg.Go(func() {
			if err := serve(conn); err != nil {
				log.Debug("cluster: connection closed", "from", conn.RemoteAddr(), "err", err)
			}
		})
	}
}

// serve answers the requests of one connection.
func (n *Node) serve(ctx context.Context, conn net.Conn) error {
	w := rpc.NewWire(conn, &n.buffers)
	defer w.Close()
	stop := context.AfterFunc(ctx, w.Close)
	defer stop()
	from, err := n.identity.readGreeting(conn)
	if err != nil {
		level := slog.LevelDebug
		if n.refusedOthers.Allow() {
			level = slog.LevelWarn
		}
		n.opts.Logger.Log(ctx, level, "cluster: rejected a connection", "from", conn.RemoteAddr(), "err", err)
		if errors.Is(err, errOtherCluster) {
			n.notifyFenced(ctx, &from)
		}
		return err
	}
	ctx = reads.WithPeer(ctx, from.Name)
	var old error
	if from.Cluster != "" && from.Address != "" && n.identity.admits(&from) == nil {
		n.addresses.SetGreeted(from.Name, from.Address)
		removeSource := n.addresses.AddSource(from.Name, from.Address, conn.RemoteAddr().String())
		defer removeSource()
		old = n.logRecovery.checkStarts(&from)
	}
	if from.Cluster != "" {
		w.Traffic = n.traffic.with(from.Name)
		w.Answer(&rpc.Message{Kind: rpc.KindProtocol, Data: wire.PutProtocol(nil, n.protocol)})
	}
	w.Stranger = func() bool { return n.identity.admits(&from) != nil }
	w.Errors = answeredErrors
	w.TellLife()
	wrote := make(chan error, 1)
	go func() { wrote <- w.Write(); w.Close() }()
	err = w.Read(func(m *rpc.Message) {
		respond := w.Responder(ctx, m)
		if m.Kind == rpc.KindHello {
			respond(n.answerHello(&from, m.Data))
		} else if m.Kind == rpc.KindEnter {
			data := m.Data
			go func() { respond(n.answerEnter(ctx, data)) }()
		} else if m.Kind == rpc.KindRecover {
			data := m.Data
			go func() { respond(n.answerRecovery(ctx, data)) }()
		} else if err := n.identity.admits(&from); errors.Is(err, errOtherCluster) {
			w.Close() // this node's cluster ID has changed since the greeting
		} else if err != nil {
			respond(nil, err)
		} else if n.outdated.contains(from.Name) {
			respond(nil, outdatedError(from.Name))
		} else if old != nil && m.Kind != rpc.KindTails {
			respond(nil, old)
			if errors.Is(old, errLateGreeting) {
				w.Close() // it greets anew
			}
		} else if m.Kind == rpc.KindStart {
			go func() { respond(nil, n.logRecovery.answerStart(from.Name, m.Data)) }()
		} else {
			ctx, respond := m.Traced(ctx, n.opts.Tracer, respond)
			ctx, respond = m.Identified(ctx, n.opts.Logger, from.Name, respond)
			n.handle(ctx, w, m, respond)
		}
	})
	w.Close()
	n.reads.Disconnect(w)
	return errors.Join(err, <-wrote)
}

// handle starts the work of a request that came by a connection and returns; respond is called
// once, when it is done. It must not block: it runs on the connection's reader.
func (n *Node) handle(ctx context.Context, from *rpc.Wire, m *rpc.Message, respond func([]byte, error)) {
	if m.Kind == rpc.KindTails {
		go func() { respond(n.logRecovery.answerTails()) }()
		return
	}
	if !n.started.Load() || n.starts.old.Load() {
		respond(nil, rpc.ErrDown)
		return
	}
	if !n.handleHere(ctx, from, m, respond) {
		n.handleGroup(ctx, from, m, respond)
	}
}

// handleHere handles what is for the node; false if it is not.
func (n *Node) handleHere(ctx context.Context, from *rpc.Wire, m *rpc.Message, respond func([]byte, error)) bool {
	switch m.Kind {
	case rpc.KindTerms:
		respond(n.answerTerms(m.Data))
	case rpc.KindHeartbeats:
		respond(transport.ReceiveHeartbeats(n.transportHost(), m.Data, n.transportOf))
	case rpc.KindWrites:
		n.handleWrites(ctx, m.Data, respond)
	case rpc.KindRelayed:
		s, op, err := stamped(m.Data)
		if err != nil {
			respond(nil, err)
			return true
		}
		n.forwarder.relay(ctx, m.Group, s, op, respond)
	case rpc.KindAsk, rpc.KindAskNode:
		go func() { respond(n.answerAsk(ctx, m.Kind, m.Data)) }()
	case rpc.KindStatus:
		go func() { respond(n.answerStatus()) }()
	case rpc.KindSettings:
		go func() { respond(json.Marshal(n.settings.Report(n.name))) }()
	case rpc.KindSizeCutoff:
		go func() { respond(json.Marshal(n.replicas.SizeCutoff(int64(m.Group)))) }()
	case rpc.KindObjectUse:
		go func() { respond(n.answerObjectUse()) }()
	case rpc.KindNode:
		go func() { respond(n.answerNode(ctx, m.Data)) }()
	case rpc.KindHolds:
		respond(wire.PutBool(nil, n.identity.get().Groups[m.Group] != ""), nil)
	case rpc.KindReadIndex:
		go func() { respond(n.readIndex.answer(ctx, m.Group, m.Data)) }()
	default:
		return n.reads.Handle(ctx, from, m, respond)
	}
	return true
}

// transportHost returns what the transports of this node's groups share.
func (n *Node) transportHost() transport.Host {
	return transport.Host{ID: n.raftID, Life: n.life, Peers: n.peers, Ticker: n.heartbeats, Clock: n.ageClock, WG: &n.wg}
}

// transportOf returns the transport of a group, or nil if this node has no replica of it.
func (n *Node) transportOf(id uint64) *transport.Transport {
	if g := n.groups.get(id); g != nil {
		return g.trans
	}
	return nil
}

// handleGroup handles what is for the replica of a group.
func (n *Node) handleGroup(ctx context.Context, from *rpc.Wire, m *rpc.Message, respond func([]byte, error)) {
	g := n.groups.get(m.Group)
	if g == nil {
		respond(nil, wire.ErrNoReplica)
		return
	}
	switch m.Kind {
	case rpc.KindAppend, rpc.KindAnnounce, rpc.KindHeartbeat, rpc.KindVote, rpc.KindPreVote, rpc.KindInstall, rpc.KindTimeoutNow:
		g.trans.Receive(m, respond)
	case rpc.KindCut:
		go func() { respond(n.answerCut(ctx, from, m.Group, m.Data)) }()
	case rpc.KindFetch:
		n.offers.extend(m.Group)
		go n.fetches.answer(from, m.ID, g, m.Data, respond)
	case rpc.KindOffer:
		go func() { respond(g.answerOffer(ctx, m.Data)) }()
	case rpc.KindRelease:
		d := wire.Decode(m.Data)
		id := d.Uvarint()
		n.wg.Go(func() { n.offers.end(id) }) // files may go with it
		respond(nil, d.End())
	case rpc.KindLeader:
		respond(n.leaders.local(g.id).encode(), nil)
	case rpc.KindConfig:
		go func() { respond(g.answerConfig(ctx)) }()
	case rpc.KindChange:
		go func() { respond(nil, g.answerChange(ctx, m.Data)) }()
	case rpc.KindVerify:
		go func() { respond(g.answerVerify(m.Data)) }()
	case rpc.KindHashOf:
		respond(g.answerHash(m.Data))
	case rpc.KindVerifyObject:
		n.wg.Go(func() { respond(nil, g.answerVerifyObject(ctx, m.Data)) }) // it uses the shard's files
	case rpc.KindUsesTier:
		go func() { respond(nil, g.answerUsesTier()) }()
	case rpc.KindFlush:
		n.wg.Go(func() { respond(nil, g.answerFlush(ctx)) })
	case rpc.KindAllow:
		go func() { respond(nil, n.reconciler.allowVote(ctx, m.Group)) }()
	default:
		respond(nil, rpc.ErrMessage)
	}
}
