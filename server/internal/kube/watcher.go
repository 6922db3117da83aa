package kube

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/internal/watchguard"
	"github.com/strandline-db/strandline/wal/clock"
)

const (
	// retryInterval is the pause after a failed request, and between checks for changed Secrets.
	retryInterval = 10 * time.Second
	// batchDelay is how long changes are collected, because objects are often applied together.
	batchDelay = 500 * time.Millisecond
	// requestRate limits the requests per second. The client's default of 5 would delay the first load.
	requestRate = 50
)

// Problem is a failure to watch objects.
type Problem struct {
	Text  string
	Since time.Time
}

// Pending is a source of objects that has not been read yet, so that jobs or rules may be missing.
type Pending struct {
	Source string
	Failed bool // the last request failed
}

// Watcher watches the objects that the settings select.
type Watcher struct {
	settings *config.Kubernetes
	client   dynamic.Interface
	stores   []*store
	changed  chan struct{}
	log      *slog.Logger
	valid    validSpecs
	outdated atomic.Pointer[Problem] // see references.outdated
}

// Check returns the errors in the settings. It accepts them outside of a pod, unlike NewWatcher.
func Check(c *config.Kubernetes) error {
	if _, err := labels.Parse(c.Selector); err != nil {
		return fmt.Errorf("kubernetes-selector %q is not a label selector such as release=monitoring: %w", c.Selector, err)
	}
	return nil
}

// NewWatcher returns a Watcher, which keeps the last valid version of each object in stateFile. It does not connect to
// the API server.
func NewWatcher(c *config.Kubernetes, userAgent, stateFile string, guard *watchguard.Guard, log *slog.Logger) (*Watcher, error) {
	if err := Check(c); err != nil {
		return nil, err
	}
	client, err := newClient(c.Kubeconfig, userAgent, guard, log)
	if err != nil {
		return nil, fmt.Errorf("kubernetes-objects requires a pod with a service account, or a valid kubernetes-kubeconfig: %w", err)
	}
	w := &Watcher{settings: c, client: client, changed: make(chan struct{}, 1), log: log, valid: validSpecs{file: stateFile}}
	if err := w.valid.load(); err != nil {
		log.Warn("failed to read the last valid versions of Kubernetes objects; invalid objects are not used", "file", stateFile, "err", err)
	}
	namespaces := slices.Compact(slices.Sorted(slices.Values(c.Namespaces)))
	if len(namespaces) == 0 {
		namespaces = []string{""}
	}
	for _, kind := range []string{kindServiceMonitor, kindPodMonitor, kindProbe, kindScrapeConfig, kindRule} {
		for _, namespace := range namespaces {
			s := &store{kind: kind, namespace: namespace, changed: w.changed}
			s.mu.specs = map[ID][]byte{}
			w.stores = append(w.stores, s)
		}
	}
	return w, nil
}

func newClient(kubeconfig, userAgent string, guard *watchguard.Guard, log *slog.Logger) (_ dynamic.Interface, err error) {
	var c *rest.Config
	if kubeconfig == "" {
		c, err = rest.InClusterConfig()
	} else {
		c, err = clientcmd.BuildConfigFromFlags("", kubeconfig)
	}
	if err != nil {
		return nil, err
	}
	c.UserAgent = userAgent
	c.QPS = requestRate
	c.Burst = 2 * requestRate
	c.Wrap(func(next http.RoundTripper) http.RoundTripper { return guard.Wrap(next, log) })
	return dynamic.NewForConfig(c)
}

// Run watches the objects until ctx is canceled. Whenever their translation changes, it calls update with
// all objects, sorted by ID, and with the sources that are still pending. It must be called only once.
func (w *Watcher) Run(ctx context.Context, update func([]Object, []Pending)) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, s := range w.stores {
		resource := schema.GroupVersionResource{Group: "monitoring.coreos.com", Version: "v1", Resource: resourceOf(s.kind)}
		if s.kind == kindScrapeConfig {
			resource.Version = "v1alpha1"
		}
		wg.Go(func() { s.run(ctx, w.client.Resource(resource).Namespace(s.namespace), w.settings.Selector) })
	}
	refs := &references{get: func(ctx context.Context, id ID) (map[string]string, error) { return getData(ctx, w.client, id) }}
	var last []Object
	var lastPending []Pending
	first := true
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(retryInterval):
		case <-w.changed:
			clock.Sleep(ctx, clock.Real{}, batchDelay)
		}
		objects, pending := w.translate(ctx, refs)
		changed := first || !slices.EqualFunc(objects, last, Object.Equal) || !slices.Equal(pending, lastPending)
		if changed && ctx.Err() == nil {
			update(objects, pending)
			last = objects
			lastPending = pending
			first = false
		}
		if err := w.valid.save(); err != nil {
			w.log.Debug("failed to save the last valid versions of Kubernetes objects", "err", err) // A full or failing disk is reported elsewhere.
		}
	}
}

// MarkValid records that the caller has loaded an object without an error.
func (w *Watcher) MarkValid(o Object) { w.valid.set(o.ID, o.spec) }

func (w *Watcher) translate(ctx context.Context, refs *references) (objects []Object, pending []Pending) {
	specs := map[ID][]byte{}
	for _, s := range w.stores {
		s.mu.Lock()
		maps.Copy(specs, s.mu.specs)
		if !s.mu.listed {
			source := fmt.Sprintf("the list of %s objects in %s", s.kind, cmp.Or(s.namespace, "all namespaces"))
			pending = append(pending, Pending{Source: source, Failed: s.mu.problem.Text != ""})
		}
		s.mu.Unlock()
	}
	refs.startRound()
	for id, spec := range specs {
		o := w.translateSpec(ctx, refs, id, spec)
		if valid := w.valid.get(id); valid != nil && !bytes.Equal(valid, spec) {
			o.LastValid = new(w.translateSpec(ctx, refs, id, valid))
		}
		objects = append(objects, o)
	}
	if len(pending) == 0 {
		w.valid.retain(objects)
	}
	if refs.unavailable() {
		pending = append(pending, Pending{Source: "a Secret or ConfigMap that a Kubernetes object refers to", Failed: true})
	}
	if refs.outdated == nil {
		w.outdated.Store(nil)
	} else {
		since := cmp.Or(w.outdated.Load(), &Problem{Since: time.Now()}).Since
		w.outdated.Store(&Problem{Since: since, Text: "Kubernetes: " + refs.outdated.Error()})
	}
	slices.SortFunc(objects, func(x, y Object) int { return strings.Compare(x.String(), y.String()) })
	return objects, pending
}

func (w *Watcher) translateSpec(ctx context.Context, refs *references, id ID, spec []byte) Object {
	t := translator{ID: id, kubeconfig: w.settings.Kubeconfig, trusted: slices.Contains(w.settings.TrustedNamespaces, id.Namespace),
		enforcedLabel: enforcedLabel(w.settings, id.Namespace),
		read:          func(id ID) (map[string]string, error) { return refs.read(ctx, id, time.Now()) }}
	o := t.translate(spec)
	o.spec = spec
	return o
}

// Notices returns at most one notice, that ScrapeConfigs are ignored. It is not one of the Problems.
func (w *Watcher) Notices() []Problem {
	for _, s := range w.stores {
		s.mu.Lock()
		notice := s.mu.notice
		s.mu.Unlock()
		if notice.Text != "" {
			return []Problem{notice}
		}
	}
	return nil
}

// Problems returns the current failures to read objects, at most one per kind.
func (w *Watcher) Problems() (problems []Problem) {
	reported := map[string]bool{}
	for _, s := range w.stores {
		s.mu.Lock()
		if s.mu.problem.Text != "" && !reported[s.kind] {
			problems, reported[s.kind] = append(problems, s.mu.problem), true
		}
		s.mu.Unlock()
	}
	if p := w.outdated.Load(); p != nil {
		problems = append(problems, *p)
	}
	return problems
}
