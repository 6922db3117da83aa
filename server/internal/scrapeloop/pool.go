package scrapeloop

import (
	"fmt"
	"hash/fnv"
	"log/slog"
	"net/url"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
)

// pool has the targets of one job. Manager.changing serializes its methods.
type pool struct {
	shared   *shared
	name     string
	logger   *slog.Logger
	loops    map[uint64]*loop // by targetHash
	settings atomic.Pointer[settings]
	listing  atomic.Pointer[listing]
}

// settings are what the loops of a pool read before each scrape. They are immutable.
type settings struct {
	Job
	accept         string // the Accept header
	acceptProtobuf string // replaces it if prefersProtobuf
	err            error  // fails all scrapes
}

// listing has the targets of a pool. It is immutable.
type listing struct {
	active       []*Target
	dropped      []*scrape.Target
	droppedCount int
}

func newPool(s *shared, job Job) *pool {
	name := job.Config.JobName
	p := &pool{shared: s, name: name, logger: s.Logger.With("scrape_pool", name)}
	p.listing.Store(&listing{})
	p.configure(job, 0)
	s.metrics.pools.Inc()
	return p
}

// configure replaces the settings, for a number of targets.
func (p *pool) configure(job Job, targets int) {
	s := &settings{
		Job:            job,
		accept:         acceptHeader(job.Config, job.Config.ScrapeProtocols, false),
		acceptProtobuf: acceptHeader(job.Config, config.DefaultProtoFirstScrapeProtocols, true),
	}

	limit := job.Config.TargetLimit
	if limit > 0 && uint(targets) > limit {
		s.err = fmt.Errorf("target_limit exceeded (number of targets: %d, limit: %d)", targets, limit)
		p.shared.metrics.exceededTargetLimit.Inc()
	}
	p.shared.metrics.targetLimit.WithLabelValues(p.name).Set(float64(limit))
	p.settings.Store(s)
}

func (p *pool) reload(job Job) {
	start := time.Now()
	changed := !reflect.DeepEqual(withoutDiscovery(p.settings.Load().Config), withoutDiscovery(job.Config))
	p.configure(job, len(p.loops))
	if changed {
		p.shared.metrics.reloads.Inc()
		p.shared.metrics.reloadSeconds.WithLabelValues(time.Duration(job.Config.ScrapeInterval).String()).Observe(time.Since(start).Seconds())
	}
}

func withoutDiscovery(job *config.ScrapeConfig) config.ScrapeConfig {
	out := *job
	out.ServiceDiscoveryConfigs = nil
	return out
}

// sync starts the loops of new targets, and stops those of the targets that are not in groups.
func (p *pool) sync(groups []*targetgroup.Group, seed uint64) {
	start := time.Now()
	job := p.settings.Load().Job
	loops, list, failures := p.relabel(job.Config, groups)
	p.assignOrdinals(loops)
	p.configure(job, len(loops))
	p.listing.Store(list)
	for hash, l := range p.loops {
		if loops[hash] == nil {
			close(l.stopped)
		}
	}
	for hash, l := range loops {
		if p.loops[hash] == nil {
			p.shared.running.Go(func() { l.run(hash ^ seed) })
		}
	}
	p.loops = loops
	p.shared.metrics.synced(p.name, len(loops), failures, time.Since(start))
}

// assignOrdinals sets Target.Ordinal for the loops that are not running yet.
func (p *pool) assignOrdinals(loops map[uint64]*loop) {
	type slot struct {
		url     string
		ordinal int
	}
	used := map[slot]bool{}
	var added []*loop
	for hash, l := range loops {
		if p.loops[hash] == nil {
			added = append(added, l)
		} else {
			used[slot{l.target.String(), l.target.Ordinal}] = true
		}
	}
	next := map[string]int{} // by URL
	for _, l := range added {
		for used[slot{l.target.String(), next[l.target.String()]}] {
			next[l.target.String()]++
		}
		l.target.Ordinal = next[l.target.String()]
		next[l.target.String()]++
	}
}

// relabel returns a loop for each distinct target, which is the existing one if possible, and the number of invalid targets.
func (p *pool) relabel(job *config.ScrapeConfig, groups []*targetgroup.Group) (loops map[uint64]*loop, list *listing, failures int) {
	loops = make(map[uint64]*loop, len(p.loops))
	list = &listing{}
	b := labels.NewBuilder(labels.EmptyLabels())
	for _, group := range groups {
		for i, discovered := range group.Targets {
			ls, err := scrape.PopulateLabels(b, job, discovered, group.Labels)
			if err != nil {
				failures++
				p.logger.Error("Creating target failed", "err", fmt.Errorf("instance %d in group %s: %w", i, group, err))
				continue
			}
			target := scrape.NewTarget(ls, job, discovered, group.Labels)
			if ls.IsEmpty() {
				list.addDropped(target, job.KeepDroppedTargets)
				continue
			}
			hash := targetHash(b, job, ls, target.URL())
			l := loops[hash]
			if l == nil {
				l = p.loops[hash]
				if l == nil {
					l = newLoop(p.shared, &p.settings, p.logger, &Target{Target: target, Job: p.name})
				}
				loops[hash] = l
				list.active = append(list.active, l.target)
			}
			l.target.SetScrapeConfig(job, discovered, group.Labels)
		}
	}
	return loops, list, failures
}

func (l *listing) addDropped(target *scrape.Target, limit uint) {
	l.droppedCount++
	if limit == 0 || uint(len(l.dropped)) < limit {
		l.dropped = append(l.dropped, target)
	}
}

// targetHash identifies a target, and determines when it is scraped. It must not change, because nodes of different releases
// must scrape a target at the same times. That is the only purpose of the two additional labels.
func targetHash(b *labels.Builder, job *config.ScrapeConfig, ls labels.Labels, address *url.URL) uint64 {
	b.Reset(ls)
	b.Set("__strandline_job__", url.QueryEscape(job.JobName))
	if job.TrackTimestampsStaleness {
		b.Set("__track_timestamps_staleness__", "true")
	}
	hash := fnv.New64a()
	_, _ = fmt.Fprintf(hash, "%016d%s", b.Labels().Hash(), address) // never fails
	return hash.Sum64()
}

func (p *pool) stop() {
	for _, l := range p.loops {
		close(l.stopped)
	}
	p.shared.metrics.forget(p.name)
}
