package standby

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/cmd/strandline/internal/forward"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

// interval is the time between two exchanges, and between two rounds of the leader.
const interval = time.Second

// Options configure a Service. All fields are required, and the functions are called concurrently.
type Options struct {
	Settings config.Standby
	DB       *engine.DB
	Reader   model.Reader // of all shards, without HA deduplication
	Budget   *budget.Budget
	Ingest   *ingest.Handler
	// Dial connects to the other side. Default: the host's network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Node connects the nodes of this side. Its Role is not used, because that is this Service.
	Node topology.Node
	// Observing, if set, wraps the Appender for the backlog of a former primary, which is late input for the rules.
	Observing func(ingest.Appender) ingest.Appender
	// Targets returns the labels of the targets that this side scrapes, and RuleGroups the groups that it evaluates.
	Targets    func(context.Context) ([]labels.Labels, error)
	RuleGroups func() []rules.GroupSpec
	// Promoted is called before this node starts to work after a promotion. Samples may be missing since the given time.
	Promoted   func(missingSince time.Time)
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Service is one node's part in a standby pair. A server without a pair also has one, and is always active.
type Service struct {
	o        Options
	peer     *peerClient // nil unless one is configured
	started  time.Time
	view     atomic.Pointer[view]
	contact  atomic.Pointer[contact]
	settings atomic.Pointer[sharedSettings]
	failure  atomic.Pointer[error] // of the leader's recent rounds, or nil

	work             atomic.Pointer[work] // see currentWork
	backlogSlot      chan struct{}        // see admitSamples
	conflictWarnings rate.Sometimes

	mu struct {
		sync.Mutex // serializes the changes of view
		watchers   []chan struct{}
	}
}

// New loads the role. If there is a peer, it waits a few seconds at most for its state.
func New(ctx context.Context, o Options) (_ *Service, err error) {
	s := &Service{
		o:                o,
		started:          time.Now(),
		backlogSlot:      make(chan struct{}, 1),
		conflictWarnings: rate.Sometimes{First: 10, Interval: time.Second},
	}
	if url := cmp.Or(o.Settings.At, o.Settings.Of); url != "" {
		if s.peer, err = newPeerClient(url, o.Settings, o.Dial, func() identity { return s.view.Load().identity }); err != nil {
			return nil, err
		}
	}
	s.contact.Store(&contact{})
	s.settings.Store(&sharedSettings{})
	s.refresh()
	s.registerMetrics()
	if s.peer != nil {
		s.poll(ctx)
	}
	return s, nil
}

// Run follows the role and exchanges data with the peer until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	if s.peer != nil {
		defer s.peer.http.CloseIdleConnections()
		tasks.Go(func() { repeat(ctx, s.poll) })
		tasks.Go(func() { repeat(ctx, newLeader(s).round) })
	}
	changed, stop := viewTable.Watch(s.o.DB)
	defer stop()
	for {
		s.refresh()
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func repeat(ctx context.Context, task func(context.Context)) {
	for clock.Sleep(ctx, clock.Real{}, interval) {
		task(ctx)
	}
}

// Active reports whether this node may scrape, evaluate rules and send notifications.
func (s *Service) Active() bool { return s.view.Load().isActive() }

// Waiting reports whether this node has just started, and is inactive only because its peer has not responded yet.
func (s *Service) Waiting() bool {
	v := s.view.Load()
	return v.role == Primary && v.isWaiting
}

// WatchActive returns a new channel that receives a value after the role or the result of Active has changed.
func (s *Service) WatchActive() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed := make(chan struct{}, 1)
	s.mu.watchers = append(s.mu.watchers, changed)
	return changed
}

// CheckWrite returns an error unless this side accepts the writes and changes of clients.
func (s *Service) CheckWrite() error {
	v := s.view.Load()
	switch {
	case v.role != Primary && (v.hasDiverged() || v.isUndecided()):
		return errDiverged
	case v.role != Primary:
		return ErrStandby
	case v.isWaiting && (v.isUndecided() || v.wouldReplacePeerOf(s.contact.Load().peer.identity)):
		return ErrStarting // Unlike those of a former primary, the samples could not be merged later.
	}
	return nil
}

// Endpoints returns the destination for the peer's samples, if there is a peer.
func (s *Service) Endpoints() []forward.Endpoint {
	if s.peer == nil {
		return nil
	}
	return []forward.Endpoint{forward.PeerEndpoint(s.peer.url.JoinPath(writePath), sampleClient{s})}
}

// Forwarding is forward.Options.Role.
func (s *Service) Forwarding() forward.Role {
	v := s.view.Load()
	last := s.contact.Load()
	role := v.forwarding()
	role.AwaitsBacklog = v.role == Primary && !last.isUnreachable() && v.isPairedWith(last.peer.identity) && last.peer.Role != Standby
	return role
}

// PeerDelivered is forward.Options.PeerDelivered.
func (s *Service) PeerDelivered() forward.Delivered {
	return latestReceived(s.view.Load(), s.contact.Load()).Delivered
}

// RefreshRole is forward.Options.RefreshRole.
func (s *Service) RefreshRole() { s.refresh() }

// syncRole waits until the role reflects all earlier changes of records.
func (s *Service) syncRole(ctx context.Context) error {
	if err := s.o.Node.SyncMetadata(ctx); err != nil {
		return err
	}
	s.refresh()
	return nil
}

// cursors returns the options with which package forward changes the cursors of the peer.
func (s *Service) cursors() *forward.Options {
	return &forward.Options{Shards: s.o.DB.Tails(), Store: s.o.DB, Node: s.o.Node}
}

// progress returns what the peer has received in the state of a view.
func (s *Service) progress(v *view) forward.PeerProgress {
	p := forward.ReadPeerProgress(s.o.DB, s.o.DB.Tails().Layout().Shards, v.forwarding())
	if v.queue.since != 0 {
		p.Until = min(p.Until, v.queue.since)
		p.Behind = max(p.Behind, p.Saved-v.queue.since)
	}
	return p
}
