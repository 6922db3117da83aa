package engine

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// offsetClock is the system clock with an error.
type offsetClock struct {
	clock.Real
	offset time.Duration
}

func (c offsetClock) Now() time.Time { return time.Now().Add(c.offset) }

// TestFlushByAgeAcrossKills kills a server every 25 seconds, with a flush interval of one minute.
func TestFlushByAgeAcrossKills(t *testing.T) {
	for name, c := range map[string]struct {
		offsets  []time.Duration // of the clock, by run
		downtime time.Duration
		flushes  []bool // by run
	}{
		"correct clock":       {make([]time.Duration, 6), 0, []bool{false, false, true, false, false, true}},
		"long downtime":       {make([]time.Duration, 2), time.Hour, []bool{false, true}},
		"clock set back":      {[]time.Duration{0, -oneDay, -oneDay, -oneDay}, 0, []bool{false, true, false, false}},
		"clock briefly ahead": {[]time.Duration{0, oneDay, 0, 0}, 0, []bool{false, true, false, false}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := vfs.NewMem()
				var flushes []bool
				for run, offset := range c.offsets {
					db, err := Open("data", &Options{FS: disk, Clock: offsetClock{offset: offset}, Shards: 1, Retention: -1,
						FlushInterval: time.Minute, LongRunning: true})
					require.NoError(t, err)
					before := db.shards()[0].Manifest().Applied

					// The timestamps of the samples are unrelated to the age of the write.
					require.NoError(t, db.Write(t.Context(), labels.FromStrings("__name__", "m"), time.Unix(int64(run), 0), 1))
					time.Sleep(25*time.Second + tick/2)
					flushes = append(flushes, db.shards()[0].Manifest().Applied > before)

					disk = disk.CrashClone(rand.New(rand.NewPCG(1, 1)), 0)
					require.NoError(t, db.Close())
					time.Sleep(c.downtime)
				}
				require.Equal(t, c.flushes, flushes)
			})
		})
	}
}

func TestFlushedWritesHaveNoAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &Options{FS: vfs.NewMem(), Shards: 1, Retention: -1, FlushInterval: time.Minute, LongRunning: true}
		for run := range int64(2) {
			db, err := Open("data", o)
			require.NoError(t, err)
			require.NoError(t, db.Write(t.Context(), labels.FromStrings("__name__", "m"), time.Unix(run, 0), 1))
			time.Sleep(10 * time.Second)
			require.EqualValues(t, 1, db.Stats().HeadSamples)

			require.NoError(t, db.Flush(t.Context()))
			require.NoError(t, db.Close())
			time.Sleep(time.Hour)
		}
	})
}

func FuzzDecodeUnflushed(f *testing.F) {
	writes := []unflushedWrite{{}, {index: 7, at: time.UnixMilli(1_700_000_000_000)}}
	require.Equal(f, writes, decodeUnflushed(encodeUnflushed(writes)))

	f.Add(encodeUnflushed(writes))
	f.Fuzz(func(t *testing.T, b []byte) {
		writes := decodeUnflushed(b)
		require.Equal(t, writes, decodeUnflushed(encodeUnflushed(writes)))
	})
}
