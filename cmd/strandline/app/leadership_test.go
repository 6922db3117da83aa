package app

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestListenerObservesEveryTerm(t *testing.T) {
	for name, delay := range map[string]time.Duration{"fast listener": 0, "slow listener": 3 * leadershipPollInterval} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var term atomic.Uint64
				l := watchLeadership(term.Load)
				defer l.close()
				var seen []bool
				stop, stopped := make(chan struct{}), make(chan struct{})
				go func() {
					defer close(stopped)
					for {
						select {
						case <-l.Changed():
							time.Sleep(delay)
							seen = append(seen, l.Leads())
						case <-stop:
							return
						}
					}
				}()
				for _, now := range []uint64{1, 0, 3, 5, 5} { // no poll sees the gap between 3 and 5
					term.Store(now)
					for range 20 {
						time.Sleep(leadershipPollInterval)
						l.Leads() // as request handlers do
					}
				}
				close(stop)
				<-stopped
				if got, want := slices.Compact(seen), []bool{true, false, true, false, true}; !slices.Equal(got, want) {
					t.Errorf("got %v, want %v", got, want)
				}
			})
		})
	}
}
