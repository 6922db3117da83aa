package scraper

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/server/api"
)

// jobCheckInterval is how often a node compares its jobs with those of the node that scrapes.
const jobCheckInterval = 10 * time.Second

// Notifications returns the scraping problems of this node.
func (s *Scraper) Notifications() []api.Notification {
	list := s.failures.list(time.Now())
	if n := s.mismatch.Load(); n != nil {
		list = append(list, *n)
	}
	return list
}

// watchLeaderJobs keeps s.mismatch up to date, and logs it.
func (s *Scraper) watchLeaderJobs(ctx context.Context) {
	logged := rate.Sometimes{Interval: time.Minute}
	for sleep(ctx, jobCheckInterval) {
		if _, err := s.Targets(ctx, api.TargetQuery{}); err != nil && ctx.Err() == nil {
			logged.Do(func() { s.o.Logger.Warn("failed to verify that the scrape jobs are running", "err", err) })
		} else if n := s.mismatch.Load(); n != nil {
			logged.Do(func() { s.o.Logger.Warn(n.Text) })
		}
	}
}

// compareJobs compares this node's jobs with those of the node that scrapes, which are nil if its
// release does not report them. It updates s.mismatch, and returns its text.
func (s *Scraper) compareJobs(scraped map[string]uint64) (warnings []string) {
	var differing []string
	own := s.config.Load().digests
	for _, jobs := range []map[string]uint64{own, scraped} {
		for name := range jobs {
			if own[name] != scraped[name] {
				differing = append(differing, name)
			}
		}
	}
	if s.o.Cluster == nil || scraped == nil || len(differing) == 0 {
		s.mismatch.Store(nil)
		return nil
	}
	slices.Sort(differing)
	n := &api.Notification{Date: time.Now().UTC(), Active: true, Text: fmt.Sprintf(
		"Scraping: the node that scrapes has a different configuration than node %s for the jobs %q, and only its configuration is in effect. "+
			"Give all nodes the same scrape configuration and reload them.", s.o.Node, slices.Compact(differing))}
	if previous := s.mismatch.Load(); previous != nil {
		n.Date = previous.Date
	}
	s.mismatch.Store(n)
	return []string{n.Text}
}
