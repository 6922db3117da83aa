package quota

import (
	"math/rand/v2"
	"time"

	"github.com/valyala/fasthttp"
)

const (
	// longestPause is twice the shortest.
	longestPause = 500 * time.Millisecond
	// maxPaused is how many refusals of one caller are held back at a time: each takes a connection.
	maxPaused = 256
	// turnWait is how long a write waits for others of its caller.
	turnWait = 5 * time.Second
)

// Pause holds back the refusal of a request. Who is refused at once and asks again at once takes as much
// of the processors as who is served. Pauses differ, so that senders don't come back all together.
func Pause(rc *fasthttp.RequestCtx) {
	a := userOf(rc).account // who is refused has limits
	select {
	case a.paused <- struct{}{}:
		over, stop := a.q.clock.After(longestPause - rand.N(longestPause/2))
		defer stop()
		<-over
		<-a.paused
	default:
	}
}

// maxWrites is the number of concurrent writes of a client whose samples are limited. It is a quarter of the
// large writes that package ingest admits.
const maxWrites = 8

// Turn waits until a write whose body has come may be worked on; then end must be called. Samples are
// paid for afterwards, so that without turns one caller could take every place for writes before it is
// refused.
func Turn(rc *fasthttp.RequestCtx) (end func(), over string) {
	u := userOf(rc)
	if u == nil || u.limits.Samples == 0 {
		return func() {}, ""
	}
	a := u.account
	late, stop := a.q.clock.After(turnWait)
	defer stop()
	select {
	case a.writes <- struct{}{}:
		if a.hasSamples() { // the writes before it may have used them up
			return func() { <-a.writes }, ""
		}
		<-a.writes
	case <-late:
	}
	a.q.refused.WithLabelValues(u.name, Samples).Inc()
	return nil, Samples
}

func (a *account) hasSamples() bool {
	a.q.mu.Lock()
	defer a.q.mu.Unlock()
	return a.q.accountLocked(&a.Caller).samples.left > 0
}
