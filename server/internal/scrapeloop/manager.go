package scrapeloop

import (
	"context"
	"hash/fnv"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"

	"github.com/strandline-db/strandline/server/internal/scrapepage"
)

// Target is a target that relabeling has kept. It stays the same across reloads as long as its labels and URL do.
type Target struct {
	*scrape.Target
	// Job is the name of its job, which can differ from its job label.
	Job string
	// Ordinal distinguishes the active targets of a job that have the same URL. A new target gets the lowest unused one.
	Ordinal int

	urlOnce sync.Once
	url     string
}

// String returns the URL of the target. It is cached, because each scrape requires it.
func (t *Target) String() string {
	t.urlOnce.Do(func() { t.url = t.Target.String() })
	return t.url
}

// Storage receives the scrapes. It is called concurrently for different targets.
type Storage interface {
	// Begin is called before the request of a scrape that is due at a time of the local clock.
	Begin(target *Target, due time.Time) Transaction
	// Missed reports a number of scrapes that never began, because the previous one had not ended or the process was paused.
	Missed(target *Target, scrapes int)
}

// Transaction is one scrape. It holds no resources before Commit, which is not called if the Manager stops.
type Transaction interface {
	// Time returns the timestamp for the samples.
	Time() time.Time
	// Reserve raises the memory of the target to a total in bytes. An error fails the scrape.
	Reserve(total int64) error
	// Skip is called if the scrape has failed. It returns true if the target is not the cause. The scrape then ends without Commit.
	Skip(*scrapepage.Result) bool
	// Commit stores a successful or failed scrape. It must not use the result after it returns.
	Commit(*scrapepage.Result)
}

// Job is a scrape job. It must not be modified after Apply.
type Job struct {
	Config *config.ScrapeConfig
	// DefaultProtocols means that the user has not set scrape_protocols, so that protobuf can be preferred.
	DefaultProtocols bool
	// Client returns the HTTP client for a scrape. socket is the path of the target's Unix socket, if it has one.
	Client func(socket string) (*http.Client, error)
}

// Options configure a Manager. All fields are required.
type Options struct {
	Storage    Storage
	Pages      *scrapepage.Pool
	UserAgent  string
	Logger     *slog.Logger // receives the URLs of targets
	Registerer prometheus.Registerer
	// Host determines, with the external labels, when within its interval each target is scraped.
	Host string
}

// Manager scrapes the targets of the last call of Sync.
type Manager struct {
	shared *shared
	// changing serializes Apply and Sync, so that they can relabel targets without blocking the readers of mu.
	changing sync.Mutex
	seed     uint64 // of the schedule; guarded by changing

	mu struct {
		sync.Mutex
		pools map[string]*pool // changed only while changing is also held
	}
}

// shared is what all loops use.
type shared struct {
	Options
	ctx     context.Context
	metrics *metrics
	running sync.WaitGroup
	loops   atomic.Int64 // number of running loops
}

// New returns a Manager without jobs. Canceling ctx stops it, and cancels the scrapes in flight.
func New(ctx context.Context, o Options) (*Manager, error) {
	m := &Manager{shared: &shared{Options: o, ctx: ctx, metrics: newMetrics()}}
	m.mu.pools = map[string]*pool{}
	return m, m.shared.metrics.register(o.Registerer, m.Active)
}

// Wait returns when all loops have ended after the context was canceled.
func (m *Manager) Wait() {
	m.changing.Lock()
	defer m.changing.Unlock()
	m.shared.running.Wait()
}

// Apply replaces the jobs, which are indexed by name. Their settings take effect with the next scrape of each target, but
// the labels of the targets change only with the next Sync.
func (m *Manager) Apply(jobs map[string]Job, externalLabels labels.Labels) {
	m.changing.Lock()
	defer m.changing.Unlock()
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(m.shared.Host + externalLabels.String())) // never fails
	m.seed = hash.Sum64()

	m.mu.Lock()
	defer m.mu.Unlock()
	for name, p := range m.mu.pools {
		if _, ok := jobs[name]; !ok {
			p.stop()
			delete(m.mu.pools, name)
		}
	}
	for name, job := range jobs {
		if p := m.mu.pools[name]; p != nil {
			p.reload(job)
		} else {
			m.mu.pools[name] = newPool(m.shared, job)
		}
	}
}

// Sync replaces the targets of the jobs that occur in groups. A scrape of a removed target that is in flight is still stored.
func (m *Manager) Sync(groups map[string][]*targetgroup.Group) {
	m.changing.Lock()
	defer m.changing.Unlock()
	if m.shared.ctx.Err() != nil {
		return
	}
	for name, p := range m.mu.pools {
		if list, ok := groups[name]; ok {
			p.sync(list, m.seed)
		}
	}
}

// Active returns the targets that are scraped, by job. The caller must not modify the slices.
func (m *Manager) Active() map[string][]*Target {
	return byJob(m, func(l *listing) []*Target { return l.active })
}

// Dropped returns up to keep_dropped_targets of the targets that relabeling drops, by job. The caller must not modify the slices.
func (m *Manager) Dropped() map[string][]*scrape.Target {
	return byJob(m, func(l *listing) []*scrape.Target { return l.dropped })
}

// DroppedCounts returns the number of all targets that relabeling drops, by job.
func (m *Manager) DroppedCounts() map[string]int {
	return byJob(m, func(l *listing) int { return l.droppedCount })
}

func byJob[T any](m *Manager, get func(*listing) T) map[string]T {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make(map[string]T, len(m.mu.pools))
	for name, p := range m.mu.pools {
		out[name] = get(p.listing.Load())
	}
	return out
}
