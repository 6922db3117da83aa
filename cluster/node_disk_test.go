package cluster

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/strandline-db/strandline/cluster/internal/transport"
	"github.com/strandline-db/strandline/engine"
)

// TestHungDisk: a leader whose disk hangs loses its groups to the others, and comes
// back when the disk does.
func TestHungDisk(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{CommitTimeout: 10 * time.Second})
		c.mustWrite("n1", 0, 10)
		hang := make(chan struct{})
		c.nodes["n2"].hang.Store(&hang)
		release := sync.OnceFunc(func() { c.nodes["n2"].hang.Store(nil); close(hang) })
		t.Cleanup(release) // before the nodes are closed, whatever happens
		c.mustWrite("n1", 10, 10)
		c.mustWrite("n3", 20, 10)
		release()
		c.mustWrite("n2", 30, 10)
		c.checkAll()
	})
}

func TestPauseIsNoStall(t *testing.T) {
	const paused = 12 * time.Second
	hung := func(from time.Duration, ticks int) (writing []time.Duration) {
		for i := range ticks {
			writing = append(writing, from+time.Duration(i)*stallCheckEvery)
		}
		return writing
	}
	limit := int(stallExit / stallCheckEvery)
	for name, tc := range map[string]struct {
		writing []time.Duration // at each tick
		want    error
	}{
		"pause during a write":   {[]time.Duration{0, paused, paused, 0}, nil},
		"repeated pauses":        {slices.Repeat([]time.Duration{paused, time.Millisecond}, 2*limit), nil},
		"slow write":             {append(hung(stallCheckEvery, limit), 0), nil},
		"hung disk":              {hung(stallCheckEvery, limit+1), transport.ErrStalled},
		"hung disk, after pause": {hung(paused, limit+1), transport.ErrStalled},
	} {
		ticks := make(chan time.Time, len(tc.writing))
		for range tc.writing {
			ticks <- time.Time{}
		}
		ctx, cancel := context.WithCancel(t.Context())
		err := awaitStall(ctx, ticks, func() (d time.Duration) {
			if d, tc.writing = tc.writing[0], tc.writing[1:]; len(tc.writing) == 0 {
				cancel()
			}
			return d
		}, slog.New(slog.DiscardHandler))
		cancel()
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: got error %v, want %v", name, err, tc.want)
		}
	}
}

func TestHungDiskStopsNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := emptyTrio(t, Options{}, nil)
		failed := make(chan error, 1)
		c.engine = func(name string, o *engine.Options) {
			if name == "n2" {
				o.OnFailure = func(err error) { failed <- err }
			}
		}
		c.startAll()
		c.settle()
		hang := make(chan struct{})
		c.nodes["n2"].hang.Store(&hang)
		c.mustWrite("n1", 0, 10)
		if err := <-failed; !errors.Is(err, transport.ErrStalled) {
			t.Errorf("got error %v", err)
		}
		close(hang)
		_ = c.nodes["n2"].db.Close() // it repeats the failure
		delete(c.nodes, "n2")
	})
}
