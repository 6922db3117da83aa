package budget

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/vfs"
)

// jobProcess simulates the restarts of a process.
type jobProcess struct {
	*Jobs
	t    *testing.T
	fs   vfs.FS
	stop func()
}

func newJobProcess(t *testing.T) *jobProcess {
	p := &jobProcess{t: t, fs: vfs.NewMem()}
	p.start()
	return p
}

func (p *jobProcess) start() {
	p.Jobs = NewJobs(JobOptions{})
	p.stop = p.TrackCrashes(p.fs, "jobs")
}

// crash continues with a copy of the file.
func (p *jobProcess) crash(context.Context) error {
	data, err := vfs.ReadFile(p.fs, "jobs")
	require.NoError(p.t, err)
	require.Len(p.t, data, crashFileBytes, "the file must not need more disk space")
	p.fs = vfs.NewMem()
	require.NoError(p.t, vfs.WriteFile(p.fs, "jobs", data))
	p.start()
	return nil
}

// crashUntilPostponed returns the number of crashes during a job, which is at most 10.
func (p *jobProcess) crashUntilPostponed(kind JobKind, shard int) int {
	for n := range 10 {
		if err := p.Run(p.t.Context(), kind, shard, p.crash); err != nil {
			require.ErrorIs(p.t, err, ErrPostponed)
			return n
		}
	}
	return 10
}

func TestCrashLimits(t *testing.T) {
	for kind, want := range map[JobKind]int{JobCompaction: 2, JobHash: 2, JobScrub: 5, JobContinuousBackup: 5, JobFlush: 10, JobSplit: 10} {
		require.Equal(t, want, newJobProcess(t).crashUntilPostponed(kind, 0), "crashes during a %s job", kind)
	}
}

func TestPostponementBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newJobProcess(t)
		for i, minutes := range []time.Duration{10, 20, 40, 80, 160, 320, 640, 1280, 1440, 1440} {
			p.crashUntilPostponed(JobCompaction, 3)
			require.NoError(t, p.crash(t.Context()), "an unrelated crash")
			until := time.Now().Add(minutes * time.Minute)
			require.Equal(t, []JobStatus{{Kind: JobCompaction, Shard: 3, State: JobPostponed, Since: time.Now(), Until: until, Crashes: i + 2}}, p.Status())
			time.Sleep(time.Until(until))
			require.Empty(t, p.Status())
		}
		require.NoError(t, p.Run(t.Context(), JobCompaction, 3, emptyJob))
		require.Equal(t, 2, p.crashUntilPostponed(JobCompaction, 3), "crashes after a completed run")
	})
}

func TestRepeatedRunsDoNotHideACrashLoop(t *testing.T) {
	for _, kind := range []JobKind{JobUsage, JobReplicaComparison} {
		for uptime, want := range map[time.Duration]int{time.Second: 1, time.Hour: 2} {
			synctest.Test(t, func(t *testing.T) {
				p := newJobProcess(t)
				require.NoError(t, p.Run(t.Context(), kind, NoShard, p.crash))
				require.NoError(t, p.Run(t.Context(), kind, NoShard, emptyJob))
				time.Sleep(uptime)
				require.NoError(t, p.Run(t.Context(), kind, NoShard, emptyJob))
				require.Equal(t, want, p.crashUntilPostponed(kind, NoShard), "further crashes of %v after %v", kind, uptime)
			})
		}
	}
}

func TestCrashesOfAJobThatNeverRunsAgainExpire(t *testing.T) {
	for uptime, want := range map[time.Duration]int{maxPostponement: 1, stableUptime: 0} {
		synctest.Test(t, func(t *testing.T) {
			p := newJobProcess(t)
			p.crashUntilPostponed(JobHash, 3)
			time.Sleep(uptime)
			require.NoError(t, p.Run(t.Context(), JobCompaction, 0, emptyJob))
			require.NoError(t, p.crash(t.Context()), "an unrelated crash")
			require.Len(t, p.Status(), want, "postponed jobs after an uptime of %v", uptime)
		})
	}
}

func TestScopeOfPostponement(t *testing.T) {
	p := newJobProcess(t)
	for shard, want := range []int{2, 2, 0} {
		require.Equal(t, want, p.crashUntilPostponed(JobPurge, shard), "crashes in shard %d", shard)
	}
	require.NoError(t, p.Run(t.Context(), JobCompaction, 0, emptyJob), "another kind")
	require.NoError(t, p.Run(OnRequest(t.Context()), JobPurge, 0, emptyJob), "an explicit request")
	p.stop()
	p.start()
	require.Empty(t, p.Status(), "jobs after a clean restart")
}

func TestJobWithoutSlotIsNotBlamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newJobProcess(t)
		for range 2 {
			startJob(t, p.Jobs, JobCompaction)
			startJob(t, p.Jobs, JobPurge)
			require.NoError(t, p.crash(t.Context()))
		}
		require.Len(t, p.Status(), 1)
		require.Equal(t, JobCompaction, p.Status()[0].Kind)
	})
}

func TestPanicCountsAsCrash(t *testing.T) {
	p := newJobProcess(t)
	require.Panics(t, func() { _ = p.Run(t.Context(), JobRollup, 0, func(context.Context) error { panic("bug") }) })
	require.NoError(t, p.crash(t.Context()))
	require.Equal(t, 1, p.crashUntilPostponed(JobRollup, 0))
}

func TestCrashFileErrorsDoNotAffectJobs(t *testing.T) {
	for failAt := range 8 {
		ops := 0
		p := &jobProcess{t: t, fs: vfs.NewFault(vfs.NewMem(), func(vfs.Op) error {
			ops++
			if ops > failAt {
				return syscall.ENOSPC
			}
			return nil
		})}
		p.start()
		require.NoError(t, p.Run(t.Context(), JobRetention, 0, emptyJob))
		p.stop()
	}
}

func FuzzDecodeCrashes(f *testing.F) {
	f.Add([]byte(`[{"kind":"hash","shard":1,"crashes":9223372036854775807},{"kind":"future","crashes":2}]  `))
	f.Add([]byte(`[{"kind":"ha`))
	f.Fuzz(func(t *testing.T, data []byte) {
		crashes := decodeCrashes(data)
		require.Equal(t, crashes, decodeCrashes(encodeCrashes(crashes)))
		for _, p := range postponements(crashes, time.Unix(0, 0)) {
			require.WithinRange(t, p.until, p.since.Add(minPostponement), p.since.Add(maxPostponement))
		}
	})
}
