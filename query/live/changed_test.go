package live_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
)

// second returns the time that is i seconds after the start.
func second(i int64) int64 { return start.UnixMilli() + i*1000 }

// run advances the clock in a synctest bubble, and returns the notices that the clients receive.
func (r *rig) run(seconds int, clients ...*client) (notices []model.TimeRange) {
	for range seconds {
		synctest.Wait()
		r.clock.Advance(time.Second)
		synctest.Wait()
		for _, c := range clients {
			c.until(r.clock.Now().UnixMilli())
			if changed := c.TakeChanged(); changed != nil {
				notices = append(notices, *changed)
			}
		}
	}
	return notices
}

// wantNotices compares notices with pairs of seconds after the start.
func wantNotices(t *testing.T, got []model.TimeRange, want string) {
	t.Helper()
	text := ""
	for _, r := range got {
		text += fmt.Sprintf("[%d %d]", (r.MinT-second(0))/1000, (r.MaxT-second(0))/1000)
	}
	if text != want {
		t.Errorf("got notices %q, want %q", text, want)
	}
}

// inBothModes runs a test in virtual time, with an incremental and a stepped query.
func inBothModes(t *testing.T, o live.Options, test func(*testing.T, *rig, live.Request)) {
	o.Delay = -1
	for _, expr := range []string{`sum(m)`, `sum(m) + 0`} {
		t.Run(expr, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test(t, newGappyRig(t, o, newGaps()), live.Request{Query: expr, Backfill: 10 * time.Minute})
			})
		})
	}
}

func TestNoticeRange(t *testing.T) {
	inBothModes(t, live.Options{}, func(t *testing.T, r *rig, req live.Request) {
		c := r.subscribe(req)
		wantNotices(t, r.run(20, c), "")
		for _, x := range []struct {
			at    int64
			value float64
			want  string
		}{
			{-50, 1, "[-50 -40]"},    // partly within the horizon
			{30, 1, ""},              // within the horizon
			{-300, 1, "[-300 -281]"}, // older than the windows
			{-300, 2, "[-300 -281]"}, // overwritten
			{-900, 1, ""},            // before the subscription
		} {
			r.append(gauge("a", second(x.at), x.value))
			wantNotices(t, r.run(20, c), x.want)
		}
		r.gaps.reset.Store(new("m"))
		wantNotices(t, r.run(20, c), "[-600 60]")
	})
}

func TestNoNoticesWithoutCorrections(t *testing.T) {
	inBothModes(t, live.Options{Horizon: -1}, func(t *testing.T, r *rig, req live.Request) {
		req.After = second(-5)
		c := r.subscribe(req)
		r.run(1)
		r.append(gauge("a", second(-300), 1))
		wantNotices(t, r.run(20, c), "")
	})
}

func TestSenderBehindCausesFewNarrowNotices(t *testing.T) {
	inBothModes(t, live.Options{}, func(t *testing.T, r *rig, req live.Request) {
		send := func(at int64) {
			b := &model.Batch{}
			for i := range 300 { // enough to reopen the feed if they counted as inactive
				s := gauge(fmt.Sprint(i), 0, 0).Series[0]
				s.From, s.To = i, i+1
				b.Series = append(b.Series, s)
				b.T = append(b.T, second(at))
				b.V = append(b.V, 1)
			}
			r.append(b)
		}
		c := r.subscribe(req)
		notices := r.run(1, c)
		for i := range int64(30) {
			send(i - 300)
			notices = append(notices, r.run(1, c)...)
		}
		wantNotices(t, notices, "[-300 -281][-299 -271][-289 -261]")
	})
}

func TestNoticesWithoutFeeds(t *testing.T) {
	inBothModes(t, live.Options{MaxSamples: 1}, func(t *testing.T, r *rig, req live.Request) {
		r.append(gauge("a", second(0), 1))
		r.append(gauge("b", second(0), 1))
		wantNotices(t, r.run(130, r.subscribe(req)), "[-600 -1][-600 59]")
	})
}

func TestNoticeFollowsOutdatedStepsInRing(t *testing.T) {
	inBothModes(t, live.Options{}, func(t *testing.T, r *rig, req live.Request) {
		r.run(100, r.subscribe(req))
		r.append(gauge("a", second(10), 1))
		r.run(5)
		req.Backfill = 100 * time.Second
		wantNotices(t, r.run(1, r.subscribe(req)), "[10 29]")
	})
}

func TestSlowSubscriberReceivesNotice(t *testing.T) {
	inBothModes(t, live.Options{Ring: 8}, func(t *testing.T, r *rig, req live.Request) {
		c := r.subscribe(req)
		c.strict = false
		r.run(1, c)
		r.run(18)
		wantNotices(t, r.run(1, c), "")
		for _, x := range []struct {
			at   int64
			want string
		}{{15, "[-600 159]"}, {-300, "[-600 359]"}} { // It misses a correction, and then a notice.
			r.append(gauge("a", second(x.at), 1))
			r.run(199)
			wantNotices(t, r.run(1, c), x.want)
		}
	})
}

func TestFollowerReportsOnlyChangesInScope(t *testing.T) {
	inBothModes(t, live.Options{}, func(t *testing.T, r *rig, req live.Request) {
		team, err := scope.Parse([]string{`{s="a"}`, `{s="b"}`})
		if err != nil {
			t.Fatal(err)
		}
		f, err := r.hub.Follow(scope.With(t.Context(), team), req)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		r.run(1)
		r.append(gauge("other", second(-400), 1))
		r.append(gauge("b", second(-300), 1))
		r.run(20)
		var notices []model.TimeRange
		for res := new(live.Result); res.Time.Before(r.clock.Now()); {
			if res, err = f.Next(t.Context()); err != nil {
				t.Fatal(err)
			}
			if res.Changed != nil {
				notices = append(notices, *res.Changed)
			}
		}
		wantNotices(t, notices, "[-300 -281]")
	})
}

// The storage stays unreadable until a correction expires.
func TestUncorrectedStepsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newGappyRig(t, live.Options{Delay: -1, Horizon: 5 * time.Second}, newGaps())
		c := r.subscribe(live.Request{Query: `m + 0`})
		r.run(1, c)
		r.gaps.blind.Store(true)
		r.append(gauge("a", second(1), 1))
		wantNotices(t, r.run(15, c), "[1 1]")
	})
}
