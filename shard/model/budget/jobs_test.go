package budget

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func emptyJob(context.Context) error { return nil }

// startJob runs a job until cancel is called. It must be used in a synctest bubble.
func startJob(t *testing.T, js *Jobs, kind JobKind) (cancel func()) {
	ctx, stop := context.WithCancel(t.Context())
	go js.Run(ctx, kind, 0, func(ctx context.Context) error {
		JobOf(ctx).AddTotal(4)
		JobOf(ctx).Advance(1)
		<-ctx.Done()
		return ctx.Err()
	})
	synctest.Wait()
	return func() {
		stop()
		synctest.Wait()
	}
}

// waitingJobs returns what each waiting job waits for.
func waitingJobs(js *Jobs) map[JobKind]string {
	waits := map[JobKind]string{}
	for _, s := range js.Status() {
		if s.State == JobWaiting {
			waits[s.Kind] = s.WaitingFor
		}
	}
	return waits
}

func TestJobKindsHaveDistinctNames(t *testing.T) {
	seen := map[string]bool{"": true}
	for _, kind := range JobKinds() {
		require.False(t, seen[kind.String()], "the name %q of kind %d is empty or repeated", kind, uint8(kind))
		seen[kind.String()] = true
	}
}

func TestJobMemory(t *testing.T) {
	const size = 64 << 20
	js := NewJobs(JobOptions{Reads: New(Options{Bytes: 1 << 20})})
	js.SetCapacity(0)
	err := js.Run(t.Context(), JobUsage, NoShard, func(ctx context.Context) error {
		require.NoError(t, js.Run(ctx, JobFlush, 0, func(ctx context.Context) error {
			err := Of(ctx).Reserve(size)
			require.InEpsilon(t, size, js.Used(), 0.02)
			return err
		}), "a flush without free memory")
		return Of(ctx).Reserve(size)
	})
	require.True(t, Exhausted(err), "a job that reads must be limited; error: %v", err)
	require.Zero(t, js.Used())
	require.InEpsilon(t, size, js.Totals(JobFlush).PeakBytes, 0.02)
	require.EqualValues(t, 1, js.Totals(JobFlush).Completed)
	require.EqualValues(t, 1, js.Totals(JobUsage).Failed)
}

func TestJobSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		js := NewJobs(JobOptions{})
		endCompaction := startJob(t, js, JobCompaction)
		require.NoError(t, js.Run(t.Context(), JobTierUpload, 0, emptyJob), "a seal with enough memory")

		js.SetCapacity(32 << 20)
		endUpload := startJob(t, js, JobTierUpload)
		endRollup := startJob(t, js, JobRollup)
		for _, kind := range []JobKind{JobPurge, JobScrub, JobFlush, JobHash, JobSnapshotInstall} {
			startJob(t, js, kind)
		}
		endRollup()
		require.EqualValues(t, 1, js.Totals(JobRollup).Canceled)
		require.Equal(t, map[JobKind]string{JobTierUpload: "memory", JobPurge: "other jobs"}, waitingJobs(js))
		endCompaction()
		require.Equal(t, map[JobKind]string{JobPurge: "memory"}, waitingJobs(js))
		endUpload()
		require.Empty(t, waitingJobs(js))
	})
}

func TestNestedJobSharesTheSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		js := NewJobs(JobOptions{})
		want := errors.New("nested")
		require.Equal(t, want, js.Run(t.Context(), JobPurge, 0, func(ctx context.Context) error {
			return js.Run(ctx, JobCompaction, 0, func(context.Context) error { return want })
		}))
		require.False(t, js.Busy())
	})
}

func TestLongJobsAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		js := NewJobs(JobOptions{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		require.NoError(t, js.Run(t.Context(), JobFlush, 0, emptyJob))
		end := startJob(t, js, JobCompaction)
		for range 30 {
			time.Sleep(10 * time.Second)
			js.LogProgress()
		}
		end()
		lines := strings.Split(strings.TrimSpace(log.String()), "\n")
		require.Len(t, lines, 4, "lines after 1, 2 and 4 minutes, and at the end")
		require.Contains(t, lines[2], "kind=compaction shard=0 duration=4m0s memory_bytes=0 progress=25%")
		require.Contains(t, lines[3], "result=canceled duration=5m0s")
	})
}
