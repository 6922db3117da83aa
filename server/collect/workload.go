package collect

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/server/internal/kube"
	"github.com/strandline-db/strandline/server/internal/promconfig"
	"github.com/strandline-db/strandline/server/internal/providers"
	"github.com/strandline-db/strandline/server/internal/scraper"
	"github.com/strandline-db/strandline/server/rules"
)

// workload combines the scrape jobs and the rules of the files with those of Kubernetes objects, and applies the
// result. It is safe for concurrent use.
type workload struct {
	log       *slog.Logger
	scraper   *scraper.Scraper
	setRules  func([]rules.GroupSpec)
	watcher   *kube.Watcher  // nil without kubernetes-objects
	clientLog kube.ClientLog // installed only with Options.OwnsProcess
	builtIn   []kube.Object
	invalid   *prometheus.Desc
	objects   atomic.Pointer[[]*loadedObject] // readers must not wait for mu, which is held while scrapes finish

	mu struct {
		sync.Mutex
		file    *promconfig.Config // nil until the first reload
		rules   Rules
		watched []kube.Object
		pending []providers.Pending // the sources whose objects may be missing from watched
	}
}

// newWorkload returns a workload that applies nothing until the first reload.
func newWorkload(o *Options, s *scraper.Scraper) (_ *workload, err error) {
	settings := &o.Settings.Kubernetes
	w := &workload{log: o.Logger, scraper: s, setRules: o.SetRules, builtIn: kube.BuiltIn(settings)}
	if o.OwnsProcess {
		w.clientLog.Install(o.Logger)
	}
	w.invalid = prometheus.NewDesc("strandline_kubernetes_object_invalid",
		"1 for each Kubernetes object whose current version is not used because of an error.", []string{"kind", "namespace", "name", "reason"}, nil)
	w.objects.Store(new([]*loadedObject))
	if settings.Objects {
		stateFile := filepath.Join(o.Settings.Data, "kubernetes-objects.json")
		if w.watcher, err = kube.NewWatcher(settings, o.UserAgent, stateFile, s.Providers().Watches(), o.Logger); err != nil {
			return nil, err
		}
		w.mu.pending = []providers.Pending{{Source: "the list of Kubernetes objects", Since: time.Now(), Kubernetes: true}}
	}
	o.Registerer.MustRegister(w, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_kubernetes_api_failing",
		Help: "Whether targets or objects may be missing or outdated because requests to the Kubernetes API server fail."},
		func() float64 { return float64(min(len(w.failures()), 1)) }))
	return w, nil
}

// watch applies the changes of objects until ctx is canceled.
func (w *workload) watch(ctx context.Context) {
	if w.watcher != nil {
		w.watcher.Run(ctx, w.setObjects)
	}
}

func (w *workload) reload(file *promconfig.Config, r Rules) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.file = file
	w.mu.rules = r
	w.applyLocked(w.combineLocked(nil)) // the defaults of all objects may have changed
}

func (w *workload) setObjects(objects []kube.Object, pending []kube.Pending) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.watched = objects
	since := time.Now()
	if len(w.mu.pending) > 0 {
		since = w.mu.pending[0].Since
	}
	w.mu.pending = nil
	for _, p := range pending {
		w.mu.pending = append(w.mu.pending, providers.Pending{Source: p.Source, Failed: p.Failed, Since: since, Kubernetes: true})
	}
	if w.mu.file != nil {
		scrape, groups := w.combineLocked(*w.objects.Load())
		scrape.Warnings = nil // logged when the files were loaded
		w.applyLocked(scrape, groups)
	}
}

// combineLocked loads the objects, except those that are unchanged in previous, and returns all jobs and rules.
func (w *workload) combineLocked(previous []*loadedObject) (*promconfig.Config, []rules.GroupSpec) {
	known := map[kube.ID]*loadedObject{}
	for _, o := range previous {
		known[o.ID] = o
	}
	var objects []*loadedObject
	var jobs []*promconfig.Config
	groups := slices.Clone(w.mu.rules.Groups)
	for _, source := range slices.Concat(w.builtIn, w.mu.watched) {
		o := known[source.ID]
		if o == nil || !o.Equal(source) {
			o = loadObject(source, w.mu.file, w.mu.rules)
			if o.err != nil {
				w.log.Warn("a Kubernetes object is invalid", "object", o.ID.String(), "uses_last_valid_version", o.lastValid != nil, "err", o.err)
			}
		}
		if o.err == nil && !o.IsBuiltIn() {
			w.watcher.MarkValid(source)
		}
		objects = append(objects, o)
		groups = append(groups, o.groups...)
		if o.jobs != nil {
			jobs = append(jobs, o.jobs)
		}
	}
	w.objects.Store(&objects)
	scrape := w.mu.file.With(jobs...)
	scrape.PendingObjects = w.mu.pending
	return scrape, groups
}

// applyLocked sets the rules before the jobs, because the scraper then reports that the objects have synchronized.
func (w *workload) applyLocked(scrape *promconfig.Config, groups []rules.GroupSpec) {
	w.setRules(groups)
	if err := w.scraper.Apply(scrape); err != nil {
		w.log.Error("failed to apply the scrape configuration", "err", err)
	}
}
