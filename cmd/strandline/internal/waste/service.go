package waste

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/prometheus/model/relabel"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// pauseFactor is the minimum pause after a measurement or a save, as a multiple of its duration.
const pauseFactor = 20

// Storage is the engine. See engine.DB.
type Storage interface {
	model.RecordStore
	UsageByMetric(ctx context.Context) (*engine.MetricUsage, error)
}

// Options are the dependencies of a Service. All are required unless stated otherwise.
type Options struct {
	Storage Storage
	Query   *query.Engine
	Node    topology.Node
	FS      vfs.FS
	File    string // in which the usage is saved
	Logger  *slog.Logger
	Drops   *DropWatcher
	// QueryReader has the series that queries read.
	QueryReader model.Reader
	// Relabeling returns the write relabeling rules in effect. It is optional.
	Relabeling func() []*relabel.Config
	// Clock is the time of requests. Default: the system clock.
	Clock clock.Clock
	// Reader and Appender access all shards, without HA deduplication, relabeling or drops.
	Reader   model.Reader
	Appender ingest.Appender

	Dashboards    func(fn func(team, id string, text []byte)) error // see dashboards.Service.Each
	Subscriptions func(fn func(team, id, name, expr string))        // see alerts.Service.EachQuery
	Rules         func() []rules.GroupSpec

	RuleAccess         func(*rules.Origin) (*auth.Access, error) // see rules.Catalog.AccessOf
	OwnerAccess        func(*auth.Owner) (*auth.Access, error)   // see auth.Authenticator.AccessOf
	SubscriptionAccess func(id string) *auth.Access              // see alerts.Service.AccessOf
}

// Service serves the routes for metric costs, metric usage, drops and the relabeling dry run.
type Service struct {
	o      Options
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup
	closed sync.Once

	references referenceCache
	mu         struct {
		sync.Mutex
		measuring  bool
		measured   chan struct{} // closed when the latest measurement has ended
		costs      *nodeCosts
		expires    time.Time // of costs
		members    []string  // of the cluster, when it was last checked
		memberLeft time.Time // when the usage of a node was last lost
	}
}

// Open restores the saved usage, and saves it in the background until Close.
func Open(o Options) *Service {
	if o.Clock == nil {
		o.Clock = clock.Real{}
	}
	o.QueryReader = query.Scoped(o.QueryReader)

	s := &Service{o: o}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.load()
	s.tasks.Go(s.keepSaving)
	return s
}

// Close stops the background work and saves the usage. It is idempotent.
func (s *Service) Close() {
	s.closed.Do(func() {
		s.mu.Lock() // No measurement starts afterwards.
		s.cancel()
		s.mu.Unlock()
		s.tasks.Wait()
		s.save()
	})
}
