package alertmanager

import (
	"context"
	"encoding/binary"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
)

// Group is a list of Alertmanagers that have the same settings.
type Group struct {
	// URLs are the endpoints to which alerts are posted, including the path of the API.
	URLs []string
	// Dropped are the endpoints that were discovered but not selected. They are only reported.
	Dropped []string
	// Discovered means that the URLs are from service discovery, so that it is a problem if there are none.
	Discovered bool
	// Client sends the requests. Nil means a client with Options.Timeout. If it has no CheckRedirect, it
	// follows only 307 and 308 redirects.
	Client *http.Client
	// User and PasswordFile are for basic authentication. The file is read for each request.
	User, PasswordFile string
	// Relabel is applied to each alert before it is queued. The rules must have been validated.
	Relabel []*relabel.Config
}

// StaticGroup returns the Group for URLs that pass CheckURL.
func StaticGroup(urls []string, user, passwordFile string) Group {
	g := Group{User: user, PasswordFile: passwordFile}
	for _, u := range urls {
		g.URLs = append(g.URLs, strings.TrimSuffix(u, "/")+path)
	}
	return g
}

// activeGroup is a Group with a target for each distinct URL. It is immutable.
type activeGroup struct {
	Group
	targets []*target
}

// Set replaces the Alertmanagers, including those of Options.URLs. An Alertmanager whose URL remains keeps
// its queue. The queue of a removed one is sent in the background for up to Options.DrainTime. Set has
// no effect after Close. The caller must not modify the slices in groups afterwards.
func (s *Sender) Set(groups []Group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return
	}
	unused := map[string][]*target{} // several groups can have the same URL
	for _, t := range s.targetsLocked() {
		unused[t.url] = append(unused[t.url], t)
	}
	s.mu.groups = nil
	for _, group := range groups {
		g := &activeGroup{Group: group}
		for _, url := range g.URLs {
			if slices.ContainsFunc(g.targets, func(t *target) bool { return t.url == url }) {
				continue
			}
			if len(unused[url]) == 0 {
				unused[url] = []*target{s.startTargetLocked(url, &g.Group)}
			}
			t := unused[url][0]
			t.group.Store(&g.Group)
			g.targets, unused[url] = append(g.targets, t), unused[url][1:]
		}
		s.mu.groups = append(s.mu.groups, g)
	}
	for _, removed := range unused {
		for _, t := range removed {
			close(t.closing)
		}
	}
}

func (s *Sender) startTargetLocked(url string, g *Group) *target {
	t := &target{s: s, url: url, work: make(chan struct{}, 1), closing: make(chan struct{})}
	t.mu.latest, t.mu.owned = map[string]*queuedAlert{}, map[string]int64{}
	t.group.Store(g)
	s.mu.running[url]++
	s.metrics.add(url)
	ctx, cancel := context.WithCancel(context.Background())
	s.done.Go(func() {
		<-t.closing
		select {
		case <-ctx.Done():
		case <-time.After(s.o.DrainTime):
			cancel()
		}
	})
	s.done.Go(func() { t.probe(ctx) })
	s.done.Go(func() {
		defer cancel()
		t.run(ctx)
		s.release(t)
	})
	return t
}

// release deletes the metrics of a removed Alertmanager, because discovered addresses keep changing.
func (s *Sender) release(t *target) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.metrics.queue.WithLabelValues(t.url).Sub(float64(t.queued()))
	if s.mu.running[t.url]--; s.mu.running[t.url] == 0 && !s.mu.closed {
		delete(s.mu.running, t.url)
		s.metrics.remove(t.url)
	}
}

func (s *Sender) targetsLocked() (all []*target) {
	for _, g := range s.mu.groups {
		all = append(all, g.targets...)
	}
	return all
}

// targets returns the current Alertmanagers.
func (s *Sender) targets() []*target {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.targetsLocked()
}

// URLs returns the endpoints to which alerts are sent.
func (s *Sender) URLs() (list []string) {
	for _, t := range s.targets() {
		list = append(list, t.url)
	}
	return list
}

// DroppedURLs returns Group.Dropped of all groups.
func (s *Sender) DroppedURLs() (list []string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, g := range s.mu.groups {
		list = append(list, g.Dropped...)
	}
	return list
}

// relabeled returns the alerts that the rules of g keep, in the form in which they are queued.
func (g *Group) relabeled(alerts []Alert, now time.Time) []*queuedAlert {
	kept, b := make([]*queuedAlert, 0, len(alerts)), labels.NewBuilder(labels.EmptyLabels())
	for _, a := range alerts {
		if b.Reset(a.Labels); relabel.ProcessBuilder(b, g.Relabel...) {
			a.Labels = b.Labels()
			kept = append(kept, &queuedAlert{a, string(binary.AppendVarint(a.Labels.Bytes(nil), a.StartsAt.UnixNano())), now})
		}
	}
	return kept
}
