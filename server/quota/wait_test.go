package quota

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// TestPause: refusals are held back, but no more of them than there are connections to spare.
func TestPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, clk := newQuotas(t)
		for range 2 {
			var told atomic.Int64
			var all sync.WaitGroup
			for range maxPaused + 3 {
				all.Go(func() { Pause(requestOf(q, Limits{Reads: 1})); told.Add(1) })
			}
			if synctest.Wait(); told.Load() != 3 {
				t.Errorf("%d are told at once", told.Load())
			}
			clk.Advance(longestPause)
			all.Wait()
		}
	})
}

// TestTurn: writes beyond a caller's turns wait for one, and are refused if none comes or its
// samples are used up by then.
func TestTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q, clk := newQuotas(t)
		rc := requestOf(q, Limits{Samples: 1})
		var end func()
		for range maxWrites {
			end, _ = Turn(rc)
		}
		told := make(chan string, 2)
		for range 2 {
			go func() { _, over := Turn(rc); told <- over }()
		}
		synctest.Wait()
		end()
		first := <-told
		clk.Advance(turnWait)
		if second := <-told; first != "" || second != Samples {
			t.Errorf("over %q, then %q", first, second)
		}
		paid, _ := q.Begin(&Caller{Limits: Limits{Samples: 1}}, false)
		paid(100)
		end()
		if _, over := Turn(rc); over != Samples {
			t.Errorf("with no samples left: over %q", over)
		}
	})
}
