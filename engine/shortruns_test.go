package engine

import (
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// briefProgram opens a store with a retention of 7 days, writes one sample and closes it, before any timer fires.
type briefProgram struct {
	t    *testing.T
	fsys vfs.FS
	runs int

	useStart    bool // instead of Open, and flushes before Close, like package app
	longRunning bool
	clock       *clock.Manual // of the current run
}

// run calls inspect before it closes the store. Each run writes another series.
func (p *briefProgram) run(now time.Time, inspect func(*DB)) {
	p.t.Helper()
	p.clock = clock.NewManual(now)
	db, err := p.open(&Options{FS: p.fsys, Clock: idleClock{p.clock}, Shards: 2, Retention: 7 * oneDay, MinFreeBytes: -1, SegmentBytes: 8192,
		LongRunning: p.longRunning})
	require.NoError(p.t, err)
	p.runs++
	require.NoError(p.t, db.Write(p.t.Context(), labels.FromStrings("__name__", "m", "run", strconv.Itoa(p.runs)), now, 1))
	if inspect != nil {
		inspect(db)
	}
	if p.useStart {
		require.NoError(p.t, db.Flush(p.t.Context()))
	}
	require.NoError(p.t, db.Close())
}

func (p *briefProgram) open(o *Options) (*DB, error) {
	if p.useStart {
		return Start("data", o).Wait()
	}
	return Open("data", o)
}

//tier:long
func TestBriefProgramFlushesAndExpires(t *testing.T) {
	for name, c := range map[string]struct {
		interval time.Duration
		explicit bool // calls Flush and Maintain
		useStart bool
	}{
		"daily":                   {interval: oneDay},
		"daily, a little earlier": {interval: oneDay - time.Minute},
		"daily, with Maintain":    {interval: oneDay, explicit: true},
		"daily, with Start":       {interval: oneDay, useStart: true},
		"every five hours":        {interval: 5 * time.Hour},
		"every 90 minutes":        {interval: 90 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			p := &briefProgram{t: t, fsys: vfs.NewMem(), useStart: c.useStart}
			now := start
			for ; now.Before(start.Add(14 * oneDay)); now = now.Add(c.interval) {
				p.run(now, func(db *DB) {
					if c.explicit {
						require.NoError(t, db.Flush(t.Context()))
						require.NoError(t, db.Maintain(t.Context()))
					}
				})
			}
			p.run(now, func(db *DB) {
				times := storedTimes(t, db, "__name__", "m")
				require.Greater(t, len(times), int(7*oneDay/c.interval))
				require.LessOrEqual(t, len(times), int(9*oneDay/c.interval)+1)
				require.LessOrEqual(t, db.Stats().HeadSamples, int64(2))
				require.LessOrEqual(t, db.Stats().Series, 4)
			})
		})
	}
}

func TestBriefProgramSurvivesWrongClockReadings(t *testing.T) {
	for _, offset := range []time.Duration{year, 5 * oneDay, -5 * oneDay} {
		p := &briefProgram{t: t, fsys: vfs.NewMem()}
		var written []int64
		for day := range 20 {
			now := start.Add(time.Duration(day) * oneDay)
			if day%5 == 4 {
				p.run(now.Add(offset), nil)
				continue
			}
			written = append(written, now.UnixMilli())
			p.run(now, func(db *DB) {
				stored := storedTimes(t, db, "__name__", "m")
				for _, at := range written {
					if at >= now.Add(-7*oneDay).UnixMilli() {
						require.Contains(t, stored, at, "offset %v, day %d", offset, day)
					}
				}
			})
		}
	}
}

// The hardware clock is a year ahead at every start, and is corrected during the run.
func TestBriefProgramNeverConfirmsCorrectedReading(t *testing.T) {
	p := &briefProgram{t: t, fsys: vfs.NewMem()}
	p.run(start, nil)
	for day := range 5 {
		p.run(start.Add(year+time.Duration(day+1)*oneDay), func(db *DB) {
			require.Contains(t, storedTimes(t, db, "__name__", "m"), start.UnixMilli(), "day %d", day)
			p.clock.Advance(-year)
		})
	}
}

func TestRestartsOfServerDoNotConfirmClock(t *testing.T) {
	p := &briefProgram{t: t, fsys: vfs.NewMem()}
	p.run(start, nil)
	p.run(start.Add(year), nil) // leaves a reading that a short-lived program would confirm
	p.longRunning = true
	for day := range 5 {
		p.run(start.Add(year+time.Duration(day+1)*oneDay), func(db *DB) {
			require.NoError(t, db.Maintain(t.Context()))
			require.Contains(t, storedTimes(t, db, "__name__", "m"), start.UnixMilli(), "day %d", day)
		})
	}
}

func TestEightHoursPerDayAddUpToTrustedClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := memOptions(vfs.NewMem())
		o.Clock = nil
		for day, trusted := range []bool{true, false, false, true} {
			db, err := Open("data", o)
			require.NoError(t, err)
			time.Sleep(8*time.Hour + 30*time.Minute)
			require.Equal(t, trusted, db.ages.Trusted(), "day %d", day)
			require.NoError(t, db.Close())
			time.Sleep(15*time.Hour + 30*time.Minute)
		}
	})
}

func TestNextStartCompletesSlowMaintenance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		p := &briefProgram{t: t, fsys: vfs.NewFault(vfs.NewMem(), func(op vfs.Op) error {
			if slow.Load() && op.Kind == vfs.OpCreate && strings.Contains(op.Path, "shard") {
				time.Sleep(2 * catchUpTimeout)
			}
			return nil
		})}
		for range 2 {
			p.run(start, func(db *DB) {
				for i := range 20 {
					require.NoError(t, db.Write(t.Context(), labels.FromStrings("__name__", "m", "i", strconv.Itoa(i)), start, 1))
					require.NoError(t, db.Flush(t.Context()))
				}
			})
		}
		slow.Store(true)
		p.run(start.Add(10*oneDay), func(db *DB) { require.True(t, db.ages.ShortRuns().Incomplete) })
		p.run(start.Add(10*oneDay+time.Minute), func(db *DB) {
			require.False(t, db.ages.ShortRuns().Incomplete)
			blocks := db.Stats().Blocks
			require.NoError(t, db.Maintain(t.Context()))
			require.Equal(t, blocks, db.Stats().Blocks, "no compaction is left")
		})
	})
}

// A program that is restarted once before its timers fire does no extra work when it starts.
func TestLongRunningProgramStartsWithoutFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := memOptions(vfs.NewMem())
		o.Clock = nil
		for i := range 6 {
			db, err := Open("data", o)
			require.NoError(t, err)
			require.Equal(t, i > 0, db.Stats().HeadSamples > 0, "start %d", i)
			if i%2 == 1 {
				time.Sleep(3 * time.Hour)
			}
			require.NoError(t, db.Write(t.Context(), labels.FromStrings("__name__", "m"), time.Now(), 1))
			require.NoError(t, db.Close())
			time.Sleep(oneDay)
		}
	})
}
