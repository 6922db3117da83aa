package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"

	"github.com/strandline-db/strandline/wal/clock"
)

// store holds the specs of one kind in one namespace, or in all. It implements cache.ReflectorStore.
type store struct {
	kind, namespace string
	changed         chan<- struct{}

	mu struct {
		sync.Mutex
		specs   map[ID][]byte // JSON
		listed  bool          // specs has had all objects, or the definition is not installed
		used    bool          // specs has had an entry
		problem Problem       // zero while the watch works
		notice  Problem       // set while ScrapeConfigs are skipped for lack of permission
	}
}

// run keeps the store up to date until ctx is canceled. During a failure, the store keeps its objects.
func (s *store) run(ctx context.Context, client dynamic.ResourceInterface, selector string) {
	source := &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			o.LabelSelector = selector
			return client.List(ctx, o)
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			o.LabelSelector = selector
			w, err := client.Watch(ctx, o)
			// The reflector retries some errors without returning them. After others, it falls back to a list.
			if o.SendInitialEvents == nil || apierrors.ReasonForError(err) == metav1.StatusReasonUnknown {
				s.report(err)
			}
			return w, err
		},
	}
	reflector := cache.NewReflectorWithOptions(source, &unstructured.Unstructured{}, s, cache.ReflectorOptions{Name: s.kind})
	for pause := time.Duration(0); clock.Sleep(ctx, clock.Real{}, pause); {
		pause = time.Second
		if err := reflector.ListAndWatchWithContext(ctx); err != nil {
			s.report(err)
			pause = retryInterval
		}
	}
}

// report records the result of a request. A missing definition is only a problem if the kind has had objects. So is a
// missing permission for ScrapeConfigs, which the roles that were written for earlier releases do not grant.
func (s *store) report(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err == nil:
		s.mu.problem = Problem{}
		s.mu.notice = Problem{}
		return
	case apierrors.IsForbidden(err) && s.kind == kindScrapeConfig && !s.mu.used:
		s.mu.problem = Problem{}
		s.mu.notice = Problem{Since: cmp.Or(s.mu.notice.Since, time.Now()),
			Text: fmt.Sprintf("Kubernetes: ScrapeConfig objects in %s are ignored; allow the service account to list and watch scrapeconfigs.", cmp.Or(s.namespace, "all namespaces"))}
		s.mu.listed = true
		s.notify()
		return
	case apierrors.IsNotFound(err) && !s.mu.used:
		s.mu.problem = Problem{}
		s.mu.notice = Problem{}
		s.mu.listed = true
		s.notify()
		return
	case apierrors.IsNotFound(err):
		err = errors.New("the custom resource definition was deleted; install it again, or restart the server if that was intended")
	}
	s.mu.problem = Problem{Since: cmp.Or(s.mu.problem.Since, time.Now()),
		Text: fmt.Sprintf("Kubernetes: cannot watch %s objects in %s, so they may be missing or outdated: %v", s.kind, cmp.Or(s.namespace, "all namespaces"), withoutURL(err))}
	if !s.mu.listed {
		s.notify()
	}
}

// Add implements cache.ReflectorStore.
func (s *store) Add(object any) error { return s.Update(object) }

// Update implements cache.ReflectorStore.
func (s *store) Update(object any) error {
	id, spec := s.split(object)
	return s.change(func() { s.mu.specs[id] = spec })
}

// Delete implements cache.ReflectorStore.
func (s *store) Delete(object any) error {
	id, _ := s.split(object)
	return s.change(func() { delete(s.mu.specs, id) })
}

// Replace implements cache.ReflectorStore.
func (s *store) Replace(objects []any, _ string) error {
	specs := map[ID][]byte{}
	for _, object := range objects {
		id, spec := s.split(object)
		specs[id] = spec
	}
	return s.change(func() {
		s.mu.specs = specs
		s.mu.listed = true
	})
}

// Resync implements cache.ReflectorStore.
func (*store) Resync() error { return nil }

// split returns the parts of an object that are kept. Its metadata is often larger than its spec.
func (s *store) split(object any) (ID, []byte) {
	u := object.(*unstructured.Unstructured)  // checked by the reflector
	spec, _ := json.Marshal(u.Object["spec"]) // it was decoded from JSON
	return ID{s.kind, u.GetNamespace(), u.GetName()}, spec
}

func (s *store) change(apply func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	apply()
	s.mu.used = s.mu.used || len(s.mu.specs) > 0
	s.notify()
	return nil
}

func (s *store) notify() {
	select {
	case s.changed <- struct{}{}:
	default:
	}
}
