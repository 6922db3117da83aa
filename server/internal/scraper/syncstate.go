package scraper

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/internal/providers"
)

const (
	// maxStartTime limits Scraper.Starting. With the default alert-resend-delay, Alertmanager keeps a firing alert
	// for at least three minutes after a shutdown.
	maxStartTime = 2 * time.Minute
	// reloadGrace is how long a provider that was added after the start can be pending before that is a problem.
	// All nodes add it at the same time, and keep the targets that it replaces.
	reloadGrace = time.Minute
)

// DiscoveryProblem returns "" once all discovery providers and the Kubernetes objects have synchronized, and
// otherwise names one that has not. A provider that fails, for example because of a wrong URL, remains a problem
// on all nodes until it is fixed. It does not block.
func (s *Scraper) DiscoveryProblem() string {
	pending, started := s.syncState()
	pending = slices.DeleteFunc(pending, func(p providers.Pending) bool {
		return !started.IsZero() && p.Since.After(started) && time.Since(p.Since) < reloadGrace
	})
	if len(pending) == 0 {
		return ""
	}
	first := slices.MinFunc(pending, func(a, b providers.Pending) int { return cmp.Compare(a.Source, b.Source) })
	problem := fmt.Sprintf("%.200s has not synchronized", first.Source)
	if len(pending) > 1 {
		problem += fmt.Sprintf(" (and %d more)", len(pending)-1)
	}
	return problem
}

// Synchronized reports whether this node knows all targets, Alertmanagers and Kubernetes objects, so that the
// absence of one is meaningful. It ignores the confined jobs that pendingTargets omits. It does not block.
func (s *Scraper) Synchronized() bool {
	pending, _ := s.syncState()
	return len(pending) == 0
}

// Starting reports whether it is still worth waiting for the first results of discovery. It becomes false permanently
// when every source has synchronized or failed, and at the latest after maxStartTime. It does not block.
func (s *Scraper) Starting() bool {
	_, started := s.syncState()
	return started.IsZero()
}

// syncState returns the pending sources, and the time at which Starting became false, if it has.
func (s *Scraper) syncState() (pending []providers.Pending, started time.Time) {
	// Apply stores the objects last, so the providers of their jobs are included.
	pending = slices.Concat(*s.pendingObjects.Load(), s.pendingTargets(), s.o.OtherPending())
	inProgress := slices.ContainsFunc(pending, func(p providers.Pending) bool { return !p.Failed })
	if now := time.Now(); !inProgress || now.Sub(s.created) >= maxStartTime {
		s.started.CompareAndSwap(nil, &now)
	}
	if t := s.started.Load(); t != nil {
		started = *t
	}
	return pending, started
}

// hanging returns the sources that have neither synchronized nor reported an error within maxStartTime. It selects either
// those of Kubernetes, which have their own alert, or all others.
func (s *Scraper) hanging(kubernetes bool) []providers.Pending {
	pending := slices.Concat(*s.pendingObjects.Load(), s.targets.Pending(), s.o.OtherPending())
	return slices.DeleteFunc(pending, func(p providers.Pending) bool {
		return p.Kubernetes != kubernetes || p.Failed || time.Since(cmp.Or(p.Since, s.created)) < maxStartTime
	})
}

// KubernetesHangs returns a notification if a source is still waiting for its first result from the Kubernetes API server.
func (s *Scraper) KubernetesHangs() []api.Notification { return describeHanging(s.hanging(true)) }

// describeHanging returns at most one notification, because many jobs can use the same server.
func describeHanging(sources []providers.Pending) []api.Notification {
	if len(sources) == 0 {
		return nil
	}
	first := slices.MinFunc(sources, func(a, b providers.Pending) int { return cmp.Compare(a.Source, b.Source) })
	text := fmt.Sprintf("Discovery: %.200s has not synchronized, so its results may be missing or outdated. Check that its server responds.", first.Source)
	return []api.Notification{{Text: text, Date: first.Since.UTC(), Active: true}}
}

// pendingTargets omits the providers of confined objects that have failed or are overdue. Otherwise, a team's mistake
// would make all nodes unhealthy. Their failures are still reported as notifications, and to the cluster as
// incomplete sources.
func (s *Scraper) pendingTargets() []providers.Pending {
	c := s.config.Load()
	return slices.DeleteFunc(s.targets.Pending(), func(p providers.Pending) bool {
		return c.IsConfined(p.Job) && (p.Failed || time.Since(p.Since) >= reloadGrace)
	})
}
