package shard

import (
	"context"
	"math"
	"testing"

	"github.com/strandline-db/strandline/shard/model/pair"
)

// TestLargeRetry: a retry of very many samples of one series leaves nothing behind, and
// does not decode all of them for each.
func TestLargeRetry(t *testing.T) {
	const n = 300_000
	var h headMem
	s := newSeries(1, 0)
	for i := range int64(n) {
		if out := s.addFloat(&h, i, float64(i)*1.7, 0); out != stored {
			t.Fatalf("sample %d: %v", i, out)
		}
	}
	before := h.bytes
	for i := range int64(n) {
		if out := s.addFloat(&h, i, float64(i)*1.7, 0); out != duplicate {
			t.Fatalf("sample %d again: %v", i, out)
		}
	}
	if h.bytes != before || s.active().outOfOrder != nil {
		t.Errorf("%d bytes before the retry, %d after it, samples out of order: %v", before, h.bytes, s.active().outOfOrder)
	}
	// Chunks that are added later are searched too.
	for i := range int64(2 * tailCap) {
		s.addFloat(&h, n+i, 1, 0)
	}
	if out := s.addFloat(&h, n+1, 2, 0); out != overwritten {
		t.Errorf("a new value: %v", out)
	}
	if out := s.addFloat(&h, n, 1, 0); out != duplicate {
		t.Errorf("an old one: %v", out)
	}
}

// TestOneFarAhead: a sample stamped far ahead does not make what comes behind the next flush
// late, and nothing is lost where that flush is given up.
func TestOneFarAhead(t *testing.T) {
	for _, giveUp := range []bool{false, true} {
		w := newPairWorld(t, 1, 1)
		r := w.replicas[0]
		w.apply(w.encode(scrapes(w.now+1e6*pair.Bucket, 1)))
		cut := r.Freeze()
		w.apply(w.encode(scrapes(w.now, 20)))
		for s := range r.head.mu.byNo.allSeen {
			if a := s.active(); a.outOfOrder != nil || a.tail.Len() != 20 {
				t.Errorf("series %d: %d samples are in order", s.no, a.tail.Len())
			}
		}
		if giveUp {
			r.Unfreeze(cut)
		} else {
			w.must(r.Persist(context.Background(), cut, Mark{Applied: cut.applied, Term: 1}))
		}
		w.apply(w.encode(scrapes(w.now+pair.Bucket, 40)))
		w.apply(w.encode(scrapes(w.now+1e6*pair.Bucket, 2))) // a retry, and one more
		w.checkWhole(r)
		w.must2(r.Flush(context.Background()))
		w.checkWhole(r)
		if got, want := r.Stats().HeadMinT, int64(math.MaxInt64); got != want {
			t.Errorf("the head begins at %d", got)
		}
	}
}
