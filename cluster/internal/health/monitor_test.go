package health

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// withMonitor runs the monitor of n1, whose peers n2 and n3 have correct clocks.
func withMonitor(t *testing.T, test func(m *Monitor, offset *atomic.Int64, n2Fails *atomic.Bool)) {
	synctest.Test(t, func(t *testing.T) {
		var offset atomic.Int64
		var n2Fails atomic.Bool
		start := time.Now()
		m := NewMonitor(Options{
			Self:    "n1",
			Members: func() []string { return []string{"n1", "n2", "n3"} },
			Fsyncs:  func() (int64, time.Duration) { return 0, 0 },
			Local:   func() Report { return Report{Life: 1} },
			Probe: func(_ context.Context, node string, _ Report) (Report, time.Time, error) {
				if node == "n2" && n2Fails.Load() {
					return Report{}, time.Time{}, errors.New("timeout")
				}
				return Report{Life: 2}, time.Now(), nil
			},
			Now:     func() time.Time { return time.Now().Add(time.Duration(offset.Load())) },
			Elapsed: func() time.Duration { return time.Since(start) },
			Logger:  slog.New(slog.DiscardHandler),
		})
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { m.Run(ctx) })
		time.Sleep(time.Second + minInterval/2)
		test(m, &offset, &n2Fails)
	})
}

func TestTimeFollowsClockStepsImmediately(t *testing.T) {
	withMonitor(t, func(m *Monitor, offset *atomic.Int64, _ *atomic.Bool) {
		for _, step := range []time.Duration{10 * time.Minute, -5 * time.Minute, 17 * time.Second} {
			offset.Store(int64(step))
			now, local := m.Time()
			require.False(t, local, step)
			require.WithinDuration(t, time.Now(), now, 0, step)
		}
		offset.Store(int64(time.Second))
		now, local := m.Time()
		require.True(t, local)
		require.WithinDuration(t, time.Now().Add(time.Second), now, 0)
	})
}

func TestTimeDoesNotAllocate(t *testing.T) {
	withMonitor(t, func(m *Monitor, _ *atomic.Int64, _ *atomic.Bool) {
		require.Zero(t, testing.AllocsPerRun(100, func() { m.Time() }))
	})
}

func TestClockNearTheToleranceStaysWrong(t *testing.T) {
	withMonitor(t, func(m *Monitor, offset *atomic.Int64, _ *atomic.Bool) {
		for i := range 20 {
			noise := time.Duration(1-2*(i%2)) * time.Millisecond
			offset.Store(int64(ClockTolerance + noise))
			now, local := m.Time()
			require.False(t, local, i)
			require.WithinDuration(t, time.Now(), now, 0, i)
			time.Sleep(minInterval)
		}
		require.True(t, m.Records()["n1"].Has(CauseClock))
		offset.Store(int64(clockRecovery))
		_, local := m.Time()
		require.True(t, local)
	})
}

func TestClockStaysWrongWhileAnotherNodeIsDown(t *testing.T) {
	withMonitor(t, func(m *Monitor, offset *atomic.Int64, n2Fails *atomic.Bool) {
		offset.Store(int64(10 * time.Minute))
		n2Fails.Store(true)
		time.Sleep(time.Hour)
		now, local := m.Time()
		require.False(t, local)
		require.WithinDuration(t, time.Now(), now, 0)
		require.False(t, m.Records()["n3"].Has(CauseClock))
	})
}

func TestClockIsKnownAfterTheFirstProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		m := NewMonitor(Options{
			Self:    "n1",
			Members: func() []string { return []string{"n1", "n2", "n3"} },
			Fsyncs:  func() (int64, time.Duration) { return 0, 0 },
			Local:   func() Report { return Report{} },
			Probe: func(context.Context, string, Report) (Report, time.Time, error) {
				time.Sleep(time.Millisecond)
				return Report{}, time.Now(), nil
			},
			Now:     func() time.Time { return time.Now().Add(time.Hour) },
			Elapsed: func() time.Duration { return time.Since(start) },
			Logger:  slog.New(slog.DiscardHandler),
		})
		go m.Run(t.Context())
		<-m.Probed()
		_, local := m.Time()
		require.False(t, local)
	})
}

func TestPeerWithAnOverdueProbeIsNotSteady(t *testing.T) {
	p := peer{prompt: true, probeSent: time.Now()}
	require.True(t, p.steady(p.probeSent.Add(minInterval/2), minInterval))
	require.False(t, p.steady(p.probeSent.Add(2*minInterval), minInterval))
}

func TestProbationGrowsWithEachInterruption(t *testing.T) {
	withMonitor(t, func(m *Monitor, _ *atomic.Int64, n2Fails *atomic.Bool) {
		require.True(t, m.Steady("n2"))
		for outages := 1; outages <= flappingOutages; outages++ {
			n2Fails.Store(true)
			time.Sleep(2 * time.Second)
			require.True(t, m.Report().Links["n2"].Failing)
			n2Fails.Store(false)
			time.Sleep(time.Duration(outages)*probation - time.Second)
			require.False(t, m.Steady("n2"))
			require.Equal(t, Link{Flapping: outages == flappingOutages, Outages: outages * failureWeight}, m.Report().Links["n2"])
			time.Sleep(2 * time.Second)
			require.True(t, m.Steady("n2"))
		}
		time.Sleep(outageWindow)
		require.Equal(t, Link{}, m.Report().Links["n2"])
		require.True(t, m.Steady("n3"))
	})
}

// FuzzReport checks that no report of a peer causes a panic, or a record that cannot be encoded.
func FuzzReport(f *testing.F) {
	f.Add([]byte(`{"life":1,"diskFull":true,"alertmanager":"x","links":{"n1":{"failing":true},"n3":{"roundTrip":5}}}`), int64(time.Hour))
	f.Add([]byte(`{"links":{"n2":{"failing":true},"unknown":{"flapping":true,"roundTrip":-1}}}`), int64(-1))
	f.Fuzz(func(t *testing.T, data []byte, clock int64) {
		var r Report
		if json.Unmarshal(data, &r) != nil {
			return
		}
		s := snapshot{self: "n1", members: []string{"n1", "n2", "n3"}, reports: map[string]Report{"n1": {}, "n2": r, "n3": r},
			clocks: map[string]time.Duration{"n1": 0, "n2": time.Duration(clock)}}
		_, records := confirm(nil, diagnose(s), time.Now())
		require.Len(t, records, len(s.members))
		_, err := json.Marshal(records)
		require.NoError(t, err)
	})
}
