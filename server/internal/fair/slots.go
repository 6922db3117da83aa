package fair

import (
	"context"
	"sync"
)

// Slots limits the concurrent evaluations of each party, and those of each group of parties to twice as many.
// Waiting evaluations start in order of arrival.
type Slots struct {
	PerParty int

	mu struct {
		sync.Mutex
		semaphores map[semaphoreKey]*semaphore
	}
}

type semaphoreKey struct {
	Party
	wholeGroup bool
}

// semaphore exists while it has users, which hold a slot or wait for one.
type semaphore struct {
	slots chan struct{}
	users int
}

// Acquire waits for a slot, which release returns. It fails when ctx ends. The operator needs no slot.
func (s *Slots) Acquire(ctx context.Context, p Party) (release func(), _ error) {
	if p == (Party{}) {
		return func() {}, nil
	}
	releaseOwn, err := s.acquire(ctx, semaphoreKey{Party: p}, s.PerParty)
	if err != nil {
		return nil, err
	}
	releaseShared, err := s.acquire(ctx, semaphoreKey{Party: Party{Group: p.Group}, wholeGroup: true}, 2*s.PerParty)
	if err != nil {
		releaseOwn()
		return nil, err
	}
	return func() {
		releaseShared()
		releaseOwn()
	}, nil
}

func (s *Slots) acquire(ctx context.Context, key semaphoreKey, size int) (release func(), _ error) {
	sem := s.join(key, size)
	select {
	case sem.slots <- struct{}{}:
		return func() {
			<-sem.slots
			s.leave(key)
		}, nil
	case <-ctx.Done():
		s.leave(key)
		return nil, context.Cause(ctx)
	}
}

func (s *Slots) join(key semaphoreKey, size int) *semaphore {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.semaphores == nil {
		s.mu.semaphores = map[semaphoreKey]*semaphore{}
	}
	sem := s.mu.semaphores[key]
	if sem == nil {
		sem = &semaphore{slots: make(chan struct{}, size)}
		s.mu.semaphores[key] = sem
	}
	sem.users++
	return sem
}

func (s *Slots) leave(key semaphoreKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sem := s.mu.semaphores[key]
	sem.users--
	if sem.users == 0 {
		delete(s.mu.semaphores, key)
	}
}
