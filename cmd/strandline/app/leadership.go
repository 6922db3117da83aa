package app

import (
	"context"
	"sync/atomic"
	"time"
)

// leadershipPollInterval is how often a node checks whether it leads the metadata group.
const leadershipPollInterval = 500 * time.Millisecond

// leadership implements rules.Leadership for one listener, which must call Leads after each notification.
// The listener observes the end of every term, even if the next one has already begun, because another
// node may have evaluated the rules in between.
type leadership struct {
	leads   atomic.Bool
	changed chan struct{} // unbuffered
	close   func()        // stops polling
}

// watchLeadership polls term, which is cluster.Node.MetadataTerm.
func watchLeadership(term func() uint64) *leadership {
	l := &leadership{changed: make(chan struct{})}
	l.close = background(func(ctx context.Context) { l.watch(ctx, term) })
	return l
}

func (l *leadership) watch(ctx context.Context, term func() uint64) {
	notify := func(leads bool) {
		l.leads.Store(leads)
		select {
		case l.changed <- struct{}{}:
		case <-ctx.Done():
		}
	}
	for current := uint64(0); ctx.Err() == nil; {
		switch now := term(); {
		case now == current:
			select {
			case <-ctx.Done():
			case <-time.After(leadershipPollInterval):
			}
		case current == 0:
			current = now
			notify(true)
		default:
			current = 0
			notify(false)
			notify(false) // The listener receives this only after it has acted on the first.
		}
	}
}

// Leads implements rules.Leadership.
func (l *leadership) Leads() bool { return l.leads.Load() }

// Changed implements rules.Leadership.
func (l *leadership) Changed() <-chan struct{} { return l.changed }
