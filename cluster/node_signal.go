package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
)

// changeSignal tells any number of goroutines that something has changed.
type changeSignal struct {
	mu struct {
		sync.Mutex
		count uint64
		next  chan struct{}
	}
}

func newChangeSignal() *changeSignal {
	s := &changeSignal{}
	s.mu.next = make(chan struct{})
	return s
}

func (s *changeSignal) Raise() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.count++
	close(s.mu.next)
	s.mu.next = make(chan struct{})
}

// Wait returns true when the signal has been raised since seen, which it updates, or at the next multiple of period.
// It returns false when ctx has ended.
func (s *changeSignal) Wait(ctx context.Context, seen *uint64, period time.Duration) bool {
	s.mu.Lock()
	now, next := s.mu.count, s.mu.next
	s.mu.Unlock()
	if now == *seen {
		timer := time.NewTimer(clock.UntilMultiple(time.Now(), period))
		defer timer.Stop()
		select {
		case <-next:
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	*seen = now
	return ctx.Err() == nil
}

// Raised returns a channel that is closed when the signal is raised next.
func (s *changeSignal) Raised() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.next
}
