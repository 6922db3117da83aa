package app

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/cmd/strandline/internal/kube"
	"github.com/strandline-db/strandline/cmd/strandline/internal/promconfig"
	"github.com/strandline-db/strandline/cmd/strandline/internal/providers"
	"github.com/strandline-db/strandline/cmd/strandline/internal/redact"
	"github.com/strandline-db/strandline/cmd/strandline/internal/scraper"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/rules"
)

// workload combines the scrape jobs and the rules of the files with those of Kubernetes objects. It is
// safe for concurrent use.
type workload struct {
	featureDefaults
	kube.StatusAPI
	env     *environment
	watcher *kube.Watcher // nil without kubernetes-objects
	scraper *scraper.Scraper
	builtIn []kube.Object
	invalid *prometheus.Desc
	objects atomic.Pointer[[]*loadedObject] // readers must not wait for mu, which is held while scrapes finish

	mu struct {
		sync.Mutex
		apply   func(*promconfig.Config, []rules.GroupSpec)
		files   *settings // nil until the first reload
		watched []kube.Object
		pending []providers.Pending // the sources whose objects may be missing from watched
	}
}

// loadedObject is an object with the result of loading its jobs or rules. It is immutable.
type loadedObject struct {
	kube.Object
	jobs   *promconfig.Config
	groups []rules.GroupSpec
	err    error // of the translation or of loading; the object is not used if it is set
	since  time.Time
}

// start prepares the workload, which does nothing until watch is called.
func (w *workload) start(s *services) (err error) {
	env, c := s.env, &s.env.cfg.Kubernetes
	w.env = env
	w.scraper = s.scraper.Scraper
	w.Objects = w.status
	w.builtIn = kube.BuiltIn(c)
	w.invalid = prometheus.NewDesc("strandline_kubernetes_object_invalid",
		"1 for each Kubernetes object that is not used because of an error.", []string{"kind", "namespace", "name", "reason"}, nil)
	w.objects.Store(new([]*loadedObject))
	if c.Objects {
		if w.watcher, err = kube.NewWatcher(c, "Strandline/"+env.version); err != nil {
			return err
		}
		w.mu.pending = []providers.Pending{{Source: "the list of Kubernetes objects"}}
	}
	env.reg.MustRegister(w, prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_kubernetes_api_failing",
		Help: "Whether targets or objects may be missing or outdated because requests to the Kubernetes API server fail."},
		func() float64 { return float64(min(len(w.failures()), 1)) }))
	return nil
}

// watch starts to watch objects. After each change, apply receives all jobs and rules, one call at a time.
func (w *workload) watch(apply func(*promconfig.Config, []rules.GroupSpec)) (stop func()) {
	w.mu.apply = apply
	if w.watcher == nil {
		return func() {}
	}
	return background(func(ctx context.Context) { w.watcher.Run(ctx, w.setObjects) })
}

func (w *workload) reload(_ *services, files *settings) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.files = files
	w.mu.apply(w.combineLocked(nil)) // the defaults of all objects may have changed
}

func (w *workload) setObjects(objects []kube.Object, pending []kube.Pending) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.watched = objects
	w.mu.pending = nil
	for _, p := range pending {
		w.mu.pending = append(w.mu.pending, providers.Pending{Source: p.Source, Failed: p.Failed})
	}
	if w.mu.files != nil {
		scrape, groups := w.combineLocked(*w.objects.Load())
		scrape.Warnings = nil // logged when the files were loaded
		w.mu.apply(scrape, groups)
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
	groups := slices.Clone(w.mu.files.groups)
	for _, source := range slices.Concat(w.builtIn, w.mu.watched) {
		o := known[source.ID]
		if o == nil || !o.Equal(source) {
			if o = loadObject(source, w.mu.files); o.err != nil {
				w.env.log.Warn("a Kubernetes object is invalid and is not used", "object", o.ID.String(), "err", o.err)
			}
		}
		if objects, groups = append(objects, o), append(groups, o.groups...); o.jobs != nil {
			jobs = append(jobs, o.jobs)
		}
	}
	w.objects.Store(&objects)
	scrape := w.mu.files.scrape.With(jobs...)
	scrape.PendingObjects = w.mu.pending
	return scrape, groups
}

// rulePosition matches the start of an error in a rule file. The author of an object never sees that file.
var rulePosition = regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(rules.ErrBadRules.Error()) + `: [^ ]+ (\d+:\d+: )*`)

// loadObject loads the jobs or the rules of an object, with the same defaults as for files.
func loadObject(source kube.Object, files *settings) *loadedObject {
	o := &loadedObject{Object: source, err: source.Err, since: time.Now()}
	if jobs, err := source.ScrapeConfigs(); err != nil {
		o.err = err
	} else if len(jobs) > 0 {
		if o.jobs, o.err = files.scrape.LoadAdded(jobs); o.err == nil {
			o.jobs.Precedence = precedenceOf(source)
		}
	} else if source.Rules != "" {
		p, d := ruleDefaults(files.Config)
		if o.groups, o.err = rules.ParseUntrusted(source.ID.String(), []byte(source.Rules), p, d); o.err != nil {
			o.groups, o.err = nil, errors.New(rulePosition.ReplaceAllString(o.err.Error(), ""))
		}
		for i := range o.groups {
			o.groups[i].Late = true
		}
		if source.EnforcedLabel != "" {
			rules.Confine(o.groups, labels.Label{Name: source.EnforcedLabel, Value: source.Namespace})
		}
	}
	return o
}

// precedenceOf makes built-in jobs yield to objects. A confined object does not replace them, because it could then
// remove the metrics of all other namespaces.
func precedenceOf(o kube.Object) promconfig.Precedence {
	switch {
	case o.IsBuiltIn():
		return promconfig.Fallback
	case o.EnforcedLabel != "":
		return promconfig.Independent
	}
	return promconfig.Covering
}

// targetWarnings describes the jobs of an object that have no targets, or whose targets another job scrapes.
func (w *workload) targetWarnings(o *loadedObject) (warnings []string) {
	for i, name := range o.JobNames() {
		status := w.scraper.JobStatus(o.jobs, name)
		if d := status.Dropped; d != nil {
			warnings = append(warnings, o.ExplainNoTargets(i, d.Rule, d.Values))
		}
		for _, job := range slices.Sorted(maps.Keys(status.CoveredBy)) {
			warnings = append(warnings, fmt.Sprintf("%s scraped by %s instead", english.Plural(status.CoveredBy[job], "target is", "targets are"), job))
		}
	}
	return warnings
}

// status returns the response of /api/v1/kubernetes/objects.
func (w *workload) status() (list []api.KubernetesObject) {
	for _, o := range *w.objects.Load() {
		status := api.KubernetesObject{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name, Warnings: o.Warnings}
		if o.jobs != nil {
			status.Warnings = slices.Concat(o.Warnings, o.jobs.Warnings, w.targetWarnings(o))
		}
		if o.err != nil {
			status.Error, status.Reason = redact.Text(fmt.Sprintf("%.2000v", o.err)), kube.Reason(o.err)
		}
		list = append(list, status)
	}
	return list
}

// failures returns the current failures to read from the API server.
func (w *workload) failures() []kube.Problem {
	problems := w.env.kubernetesLog.Problems(time.Now())
	if w.watcher != nil {
		problems = append(problems, w.watcher.Problems()...)
	}
	return problems
}

// failureTexts returns the failures as warnings for /api/v1/targets.
func (w *workload) failureTexts() (texts []string) {
	for _, p := range w.failures() {
		texts = append(texts, redact.Text(p.Text))
	}
	return texts
}

// Notifications returns the failures and notices, and one notification for all invalid objects.
func (w *workload) Notifications() (list []api.Notification) {
	problems := w.failures()
	if w.watcher != nil {
		problems = append(problems, w.watcher.Notices()...)
	}
	invalid := slices.DeleteFunc(slices.Clone(*w.objects.Load()), func(o *loadedObject) bool { return o.err == nil })
	if len(invalid) > 0 {
		cause, _, _ := strings.Cut(invalid[0].err.Error(), "\n")
		problems = append(problems, kube.Problem{Since: invalid[0].since, Text: fmt.Sprintf("Kubernetes: %s invalid and not used; see the Targets page. %s: %.500s",
			english.Plural(len(invalid), "object is", "objects are"), invalid[0].ID, cause)})
	}
	for _, p := range problems {
		list = append(list, api.Notification{Text: redact.Text(p.Text), Date: p.Since.UTC(), Active: true})
	}
	return list
}

// Describe implements prometheus.Collector.
func (w *workload) Describe(ch chan<- *prometheus.Desc) { ch <- w.invalid }

// Collect implements prometheus.Collector.
func (w *workload) Collect(ch chan<- prometheus.Metric) {
	for _, o := range *w.objects.Load() {
		if o.err != nil {
			ch <- prometheus.MustNewConstMetric(w.invalid, prometheus.GaugeValue, 1, o.Kind, o.Namespace, o.Name, kube.Reason(o.err))
		}
	}
}
