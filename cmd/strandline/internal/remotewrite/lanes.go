package remotewrite

import (
	"cmp"
	"context"
	"sync"

	"github.com/strandline-db/strandline/shard/model"
)

// Lanes collects samples in buffers and sends these concurrently, but the samples of each series in order. It is not
// safe for concurrent use. The last call must be Flush, even after an error.
type Lanes struct {
	ctx   context.Context
	send  func(*Buffer)
	lanes []lane
}

// lane sends some of the series, one buffer at a time.
type lane struct {
	filling, sending *Buffer
	sent             sync.WaitGroup
}

// NewLanes returns n lanes, or 4 if n is 0. Each calls send, which reports a failure by canceling ctx. Nothing is sent
// after that, and the methods return its cause.
func NewLanes(ctx context.Context, n int, send func(*Buffer)) *Lanes {
	lanes := make([]lane, cmp.Or(n, 4))
	for i := range lanes {
		lanes[i] = lane{filling: new(Buffer), sending: new(Buffer)}
	}
	return &Lanes{ctx: ctx, send: send, lanes: lanes}
}

// Add copies some series of a batch, and starts to send the buffers that are full.
func (s *Lanes) Add(b *model.Batch, series ...model.BatchSeries) error {
	for _, rest := range series {
		l := &s.lanes[model.HashKey(rest.Key)%uint64(len(s.lanes))]
		for l.filling.Add(b, &rest); l.filling.Full(); l.filling.Add(b, &rest) {
			if !s.start(l) {
				return context.Cause(s.ctx)
			}
		}
	}
	return nil
}

// AddMetadata is Add for the metadata of metrics.
func (s *Lanes) AddMetadata(list []model.Metadata) error {
	first := &s.lanes[0]
	for _, m := range list {
		first.filling.AddMetadata(m)
		if first.filling.Full() && !s.start(first) {
			break
		}
	}
	return context.Cause(s.ctx)
}

// start waits for the previous buffer of a lane, and reports whether it has started to send the next one.
func (s *Lanes) start(l *lane) bool {
	if l.filling.Empty() {
		return false
	}
	l.sent.Wait()
	if s.ctx.Err() != nil {
		return false
	}
	l.filling, l.sending = l.sending, l.filling
	l.filling.Reset()
	l.sent.Go(func() { s.send(l.sending) })
	return true
}

// Flush sends the remaining samples, and waits until all calls of send have returned.
func (s *Lanes) Flush() error {
	for i := range s.lanes {
		s.start(&s.lanes[i])
	}
	for i := range s.lanes {
		s.lanes[i].sent.Wait()
	}
	return context.Cause(s.ctx)
}
