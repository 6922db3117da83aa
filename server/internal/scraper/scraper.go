package scraper

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/storage"
	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/promconfig"
	"github.com/strandline-db/strandline/server/internal/providers"
	"github.com/strandline-db/strandline/server/internal/scrapeloop"
	"github.com/strandline-db/strandline/server/internal/scrapepage"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// reactionTime is how long a change of the configuration or of the discovered targets may go unnoticed.
	reactionTime = 100 * time.Millisecond
	// closeWait limits how long Close waits for targets that do not respond.
	closeWait = time.Second
)

// Options configure a Scraper. Only Appender is required.
type Options struct {
	Appender ingest.Appender
	Storage  storage.Queryable // to find the series that a target had before this node took over
	// Node has the lease on the targets, and the time for their samples. See units.go for the units. While it is not
	// active, the scrapes stop as if it had lost the lease. The default is a standalone server.
	Node        topology.Node
	UserAgent   string
	StateFile   string         // keeps the targets across a restart
	MemoryBytes int64          // for all targets and their writes; 0 means no limit
	Budget      *budget.Budget // for the listings that other nodes request
	Logger      *slog.Logger   // receives the URLs of targets; see redact.Logs
	Registerer  prometheus.Registerer
	// DirectAppender stores the stale markers of series that were found in Storage, without relabeling them. The default is Appender.
	DirectAppender ingest.Appender
	// Dial connects to HTTP discovery, and checks whether targets are reachable. The default is the host's network.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// ConfigWarnings describes how the scrape configuration differs between the nodes. It is optional, and called concurrently.
	ConfigWarnings func() []string
	// StoredKey returns the key under which Appender stores a series, or nil if it drops the series. The default
	// returns its argument.
	StoredKey func(key []byte) []byte
	// DiscoveryFailures returns the failures of discovery that the providers do not report, such as those of the
	// Kubernetes client, without credentials. It is called concurrently.
	DiscoveryFailures func() []string
	// OtherPending returns the providers outside of the scraper that have not synchronized, such as those of
	// Alertmanagers. They count like the providers of jobs. It is called concurrently.
	OtherPending func() []providers.Pending
	// OtherFailing reports whether a provider outside of the scraper has a current error. It is called concurrently.
	OtherFailing func() bool
}

// lease returns this node's share of the targets.
func (o *Options) lease() topology.Lease { return o.Node.Work(topology.Targets) }

// inCluster reports whether targets can move to and from other nodes.
func (o *Options) inCluster() bool { return topology.InCluster(o.Node) }

// Scraper scrapes the targets of the last Config applied.
type Scraper struct {
	o               Options
	config          atomic.Pointer[promconfig.Config]
	term            atomic.Pointer[term]          // nil while this node has no lease
	units           atomic.Pointer[unitIndex]     // nil in standalone mode, and until discovery has reported
	endpoints       atomic.Pointer[endpointIndex] // never nil
	owned           atomic.Int64                  // number of the units that are granted to this node
	metrics         metrics
	pages           *scrapepage.Pool
	memory          *memoryBudget
	skips           *skipLedger
	relabeling      atomic.Uint64   // see SetRelabeling
	ctx             context.Context // canceled by Close
	searches        chan struct{}   // has a capacity of maxSearches
	writeWarnings   rate.Sometimes
	skipWarnings    rate.Sometimes
	overrunWarnings rate.Sometimes
	tooNewWarnings  rate.Sometimes
	repeatWarnings  rate.Sometimes
	inheritWarnings rate.Sometimes
	saveWarnings    rate.Sometimes
	clockWarnings   rate.Sometimes
	listings        singleflight.Group // see onLeader
	providers       *providers.Factory
	reachability    *reachability

	// These determine whether discovery has synchronized; see syncstate.go.
	targets        *providers.Set
	pendingObjects atomic.Pointer[[]providers.Pending]
	created        time.Time
	started        atomic.Pointer[time.Time]

	// saved has the targets of earlier processes that may need stale markers. While a term exists, only its watcher uses it.
	saved []savedTarget
	// savedFootprints has their footprints by unit. The map is immutable, and nil once their series have expired.
	savedFootprints atomic.Pointer[map[uint64]footprint]

	// These are set by the first configuration if there is a job or a saved target, before any term starts.
	loops     *scrapeloop.Manager
	discovery *discovery.Manager
	stop      func()
}

type metrics struct{ duplicates, unwritten prometheus.Counter }

// New returns a Scraper without jobs.
func New(o Options) *Scraper {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Registerer == nil {
		o.Registerer = prometheus.NewRegistry()
	}
	if o.DirectAppender == nil {
		o.DirectAppender = o.Appender
	}
	if o.Node == nil {
		o.Node = topology.Standalone{}
	}
	if o.StoredKey == nil {
		o.StoredKey = func(key []byte) []byte { return key }
	}
	if o.ConfigWarnings == nil {
		o.ConfigWarnings = func() []string { return nil }
	}
	if o.DiscoveryFailures == nil {
		o.DiscoveryFailures = func() []string { return nil }
	}
	if o.OtherPending == nil {
		o.OtherPending = func() []providers.Pending { return nil }
	}
	if o.OtherFailing == nil {
		o.OtherFailing = func() bool { return false }
	}
	s := &Scraper{o: o, skips: newSkipLedger(o.Registerer)}
	s.skipWarnings.Interval = time.Minute
	s.overrunWarnings.Interval = time.Minute
	s.tooNewWarnings.Interval = time.Minute
	s.repeatWarnings.Interval = time.Minute
	s.writeWarnings.Interval = time.Minute
	s.inheritWarnings.Interval = time.Minute
	s.saveWarnings.Interval = time.Minute
	s.clockWarnings.Interval = time.Minute
	s.config.Store(&promconfig.Config{})
	s.endpoints.Store(&endpointIndex{})
	s.memory = newMemoryBudget(o.MemoryBytes)
	s.providers = providers.NewFactory(o.Registerer, o.UserAgent, s.memory.targetLimit/2, o.Dial) // as for the response of a target
	s.targets = s.providers.NewSet(providers.Scraping)
	s.reachability = newReachability(o.lease(), s.endpoints.Load, o.Dial, o.Logger)
	s.pendingObjects.Store(&[]providers.Pending{{Source: "the scrape configuration"}})
	o.Registerer.MustRegister(newDiscoveryMetric(s))
	s.created = time.Now()
	s.loadTargets()
	s.loadDiscovered()
	s.searches = make(chan struct{}, maxSearches)
	s.pages = scrapepage.NewPool(s.memory.targetLimit / 2)
	dropped := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "strandline_scrape_dropped_samples_total",
		Help: "Total number of scraped samples that were dropped because the write failed or the series was a duplicate."}, []string{"reason"})
	s.metrics = metrics{dropped.WithLabelValues("duplicate"), dropped.WithLabelValues("write_failed")}
	o.Registerer.MustRegister(dropped, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_scrape_active",
		Help: "Whether this node has scrape jobs and, in a cluster, is assigned some of their targets."}, func() float64 {
		if s.term.Load() == nil || len(s.config.Load().Jobs) == 0 || o.inCluster() && s.owned.Load() == 0 {
			return 0
		}
		return 1
	}), prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_scrape_memory_used_ratio",
		Help: "Fraction of the memory for scrape targets that is in use on this node. At 1, new or growing targets are skipped."}, s.memory.usedRatio))
	o.Registerer.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_scrape_duplicate_endpoints",
		Help: "Number of URLs that more than one target scrapes. Every node of a cluster counts all of them."}, s.duplicateEndpoints))
	return s
}

// Providers returns the factory of the scraper's service discovery, with which other discovery can share its
// metrics and its memory limit.
func (s *Scraper) Providers() *providers.Factory { return s.providers }

// SetRelabeling sets a digest of the rules with which Options.Appender relabels series. It must be called soon after they
// have changed, so that the series that they have ended get stale markers.
func (s *Scraper) SetRelabeling(digest uint64) { s.relabeling.Store(digest) }

// Apply replaces the configuration.
func (s *Scraper) Apply(c *promconfig.Config) error {
	defer s.pendingObjects.Store(&c.PendingObjects)
	for _, warning := range c.Warnings {
		s.o.Logger.Warn("scrape configuration: " + warning)
	}
	if s.stop == nil {
		if len(c.Jobs) == 0 && len(s.saved) == 0 {
			return nil
		}
		if err := s.start(); err != nil {
			return err
		}
	}
	s.loops.Apply(loopJobs(c), c.Global.ExternalLabels)
	for job, client := range s.config.Swap(c).Clients {
		if client != c.Clients[job] {
			client.CloseIdleConnections()
		}
	}
	return s.discovery.ApplyConfig(s.targets.Apply(discoveryConfigs(c), nil))
}

// start starts discovery and the manager of the scrape loops.
func (s *Scraper) start() (err error) {
	log := s.o.Logger.With("component", "scrape")
	ctx, cancel := context.WithCancel(context.Background())
	s.loops, err = scrapeloop.New(ctx, scrapeloop.Options{Storage: s, Pages: s.pages, UserAgent: s.o.UserAgent, Logger: log,
		Registerer: s.o.Registerer, Host: s.scheduleHost()})
	if err == nil {
		s.discovery, err = s.providers.NewManager(ctx, log, "scrape")
	}
	if err != nil {
		cancel()
		return err
	}
	s.ctx = ctx
	latest := make(chan map[string][]*targetgroup.Group, 1)
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.discovery.Run() }) // returns the error of ctx
	wg.Go(func() { s.assign(ctx, latest) })
	wg.Go(func() { s.forwardTargets(ctx, latest) })
	wg.Go(func() { s.watchMemory(ctx) })
	if s.o.inCluster() {
		wg.Go(func() { s.watchSkippedOfPeers(ctx) })
		wg.Go(func() { s.reportSizes(ctx) })
		wg.Go(func() { s.reachability.publish(ctx) })
		wg.Go(func() { s.reachability.recheck(ctx) })
	}
	s.stop = sync.OnceFunc(func() {
		s.saveDiscovered()
		last := s.term.Load()
		cancel()
		wg.Wait()
		s.saveTargets(last)
		stopped := make(chan struct{})
		go func() { s.loops.Wait(); close(stopped) }()
		select {
		case <-stopped:
		case <-time.After(closeWait):
		}
	})
	return nil
}

// Close stops scraping without writing stale markers, because the targets still exist, and saves them for the
// next process. Scrapes in flight are canceled and not stored.
func (s *Scraper) Close() {
	if s.stop != nil {
		s.stop()
	}
	for _, client := range s.config.Load().Clients {
		client.CloseIdleConnections()
	}
}

// forwardTargets passes targets to the scrape loops until latest is closed, at most once per reactionTime. It is separate
// from assign, which must end a term without waiting for the relabeling of targets.
func (s *Scraper) forwardTargets(ctx context.Context, latest <-chan map[string][]*targetgroup.Group) {
	for groups := range latest {
		s.loops.Sync(groups)
		clock.Sleep(ctx, clock.Real{}, reactionTime)
	}
}

// assign keeps the discovered targets in latest, which has a capacity of one: in a cluster, only those that are granted to
// this node. Discovery runs on every node, so that a takeover does not wait for it.
func (s *Scraper) assign(ctx context.Context, latest chan map[string][]*targetgroup.Group) {
	// A lease expires without an event, so a cluster node polls it.
	var poll <-chan time.Time
	if s.o.inCluster() {
		poll = time.Tick(reactionTime)
	}
	granted := s.o.lease().Changed()
	roleChanged := s.o.Node.WatchActive()

	var discovered map[string][]*targetgroup.Group
	withhold := true // the targets of Fallback jobs, until the first time that all Covering jobs are known
	coverDeadline := time.After(coverWait)
	update := func() {
		synchronized := s.targets.SynchronizedJobs() // first, so that the targets of these jobs are complete
		s.targets.Publish(func(groups map[string][]*targetgroup.Group) {
			c := s.config.Load()
			withhold = withhold && awaitsCovering(c, synchronized)
			discovered = s.selectEndpoints(c, groups, synchronized, withhold)
			if s.o.inCluster() {
				s.offer(discovered, synchronized)
			}
		})
	}
	for {
		updated := true
		select {
		case <-s.discovery.SyncCh():
			update()
		case <-s.targets.Changed():
			update()
		case <-coverDeadline:
			withhold = false
			update()
		case <-granted:
		case <-roleChanged:
			updated = false
		case <-poll:
			updated = false
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			s.setEpoch(0)
			close(latest)
			return
		}
		if changed := s.setEpoch(s.epoch()); !changed && !updated {
			continue
		}
		selected := discovered
		if index := s.units.Load(); index != nil {
			selected = s.grantedTargets(index)
		}
		groups := map[string][]*targetgroup.Group{}
		for job := range s.config.Load().Jobs {
			groups[job] = nil
			if s.term.Load() != nil {
				groups[job] = selected[job]
			}
		}
		select {
		case <-latest: // outdated
		default:
		}
		latest <- groups
	}
}

// epoch returns the epoch of the lease, or 0 while this node is not active.
func (s *Scraper) epoch() uint64 {
	if !s.o.Node.Active() {
		return 0
	}
	return s.o.lease().Epoch()
}

// setEpoch starts or ends a term if necessary. A term also ends if the lease was lost and
// regained between two calls, because another node may have scraped meanwhile.
func (s *Scraper) setEpoch(epoch uint64) (changed bool) {
	current := s.term.Load()
	switch {
	case current == nil && epoch == 0, current != nil && epoch == current.epoch:
		return false
	case current == nil:
		t := newTerm(s, epoch)
		t.watcher.Go(t.watchRemovals)
		s.term.Store(t)
		s.o.Logger.Info("this node can now scrape targets")
	default:
		s.term.Store(nil)
		current.cancel()
		current.watcher.Wait()
		s.o.Logger.Info("stopped scraping on this node")
	}
	return true
}
