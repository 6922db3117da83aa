package live

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
)

// TestFollow: results come one by one with their labels, corrections and failures among them, and
// a follower that was slow hears of what it missed.
func TestFollow(t *testing.T) {
	f := newFixture(t, &Options{Delay: -1, Ring: 4})
	follower, err := f.Follow(t.Context(), Request{Query: `sum by (room) (temperature)`})
	if err != nil {
		t.Fatal(err)
	}
	defer follower.Close()
	next := func() (*Result, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		return follower.Next(ctx)
	}
	attic := labels.FromStrings("__name__", "temperature", "room", "attic")
	now := start.UnixMilli()
	tick := func() { now += 1000; f.clock.Advance(time.Second) }
	want := func(v float64) *Result {
		t.Helper()
		res, err := next()
		for err == nil && len(res.Vector) == 0 { // steps before the first sample
			res, err = next()
		}
		if err != nil || len(res.Vector) != 1 || res.Vector[0].F != v || res.Vector[0].Metric.Get("room") != "attic" {
			t.Fatalf("%+v, %v; want %v", res, err, v)
		}
		return res
	}
	f.put(attic, now+1, 21)
	tick()
	if res := want(21); res.Time.UnixMilli() != now || res.Corrected {
		t.Fatalf("the first result: %+v", res)
	}
	f.put(attic, now, 22)
	tick()
	for range 2 { // the new step and the one before, in either order
		if res := want(22); res.Corrected != (res.Time.UnixMilli() < now) {
			t.Fatalf("after a late sample: %+v", res)
		}
	}

	f.store.SetError(model.ErrUnavailable)
	f.store.LoseFeeds(1)
	tick()
	if res, err := next(); query.KindOf(err) != query.Unavailable {
		t.Fatalf("while the storage can't be read: %v, %v", res, err)
	}
	f.store.SetError(nil)

	f.put(attic, now+1, 23)
	for range 20 {
		tick()
		f.evaluated(now)
	}
	if res := want(23); res.Missed.Count == 0 {
		t.Errorf("after 20 steps that nobody took from a ring of 4: %+v", res)
	}

	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := next(); !errors.Is(err, ErrClosed) {
		t.Errorf("the hub is closed: %v", err)
	}
}

// evaluated waits until a step has been evaluated.
func (f *fixture) evaluated(at int64) {
	f.t.Helper()
	f.until(f.subscribe(Request{Query: `sum by (room) (temperature)`, Backfill: time.Second}), at)
}

// TestFollowForgets: series that come and go don't pile up in a follower, and those that stay keep their labels.
func TestFollowForgets(t *testing.T) {
	const steps, pods = 60, 50
	f := newFixture(t, &Options{Delay: -1, Ring: 4, Horizon: time.Second})
	follower, err := f.Follow(t.Context(), Request{Query: `count_values("pod", m)`})
	if err != nil {
		t.Fatal(err)
	}
	defer follower.Close()
	for step := range steps {
		now := f.clock.Now().UnixMilli()
		for i := range pods {
			f.put(labels.FromStrings("__name__", "m", "i", fmt.Sprint(i)), now+1, float64(min(i, 1)*step*pods+i))
		}
		f.clock.Advance(time.Second)
		for at := int64(0); at <= now; {
			res, err := follower.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, s := range res.Vector {
				if !s.Metric.Has("pod") {
					t.Fatalf("step %d: a series has lost its labels", step)
				}
			}
			at = res.Time.UnixMilli()
		}
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		_, _ = follower.Next(ended) // it forgets when it would wait
	}
	if n := len(follower.series); n > steps*pods*2/3 {
		t.Errorf("it holds the labels of %d series", n)
	}
}
