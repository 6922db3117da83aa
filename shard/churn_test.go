package shard

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

const churnDay = int64(24 * time.Hour / time.Millisecond)

func applyChurnOp(t *testing.T, s *Shard, op []byte) {
	_, err := s.Apply(s.Applied()+1, append(PayloadHeader(nil), op...))
	require.NoError(t, err)
}

// writeChurnKeys adds one sample at a time to each series.
func writeChurnKeys(t *testing.T, s *Shard, at int64, keys [][]byte) {
	b := &model.Batch{Series: []model.BatchSeries{{To: 1}}, T: []int64{at}, V: []float64{1}}
	var o Op
	for _, key := range keys {
		o.add(b, &Item{Key: key}, &Limits{MaxT: math.MaxInt64})
	}
	applyChurnOp(t, s, o.Bytes(&Limits{}))
}

func flushChurn(t *testing.T, s *Shard) {
	_, err := s.Flush(t.Context())
	require.NoError(t, err)
}

func storedSamples(s *Shard) (samples int64) {
	for _, b := range s.Blocks() {
		samples += b.Samples
	}
	return samples
}

// The labels have many lengths, so the order in blocks differs from the order of labels, and partners are far apart.
//
//tier:long
func TestDedupAndHashInPieces(t *testing.T) {
	for seed, label := range []string{"A", "__replica__", "m", "zone"} {
		t.Run(label, func(t *testing.T) {
			s, err := Open(Options{Dir: "s", FS: vfs.NewMem(), IndexCache: block.NewCache(8 << 20), pieceBytes: 24 << 10})
			require.NoError(t, err)
			defer s.Close()
			random := rand.New(rand.NewPCG(uint64(seed), 1))
			text := func(values int) string { // It can be empty, which omits the label.
				n := random.IntN(values)
				return strings.Repeat(fmt.Sprint(n), n*n%7*12)
			}
			var distinct int64
			for day := range int64(3) {
				flushChurn(t, s)
				var keys [][]byte
				seen := map[string]bool{}
				for range 300 {
					ls := labels.FromStrings("__name__", "m"+text(3), "id", text(30), "pod", text(5))
					seen[ls.String()] = true
					for range 1 + random.IntN(6) {
						keys = append(keys, model.AppendKey(nil, labels.NewBuilder(ls).Set(label, text(20)).Labels()))
					}
				}
				distinct += int64(len(seen))
				writeChurnKeys(t, s, day*churnDay, keys)
			}
			hash := func() (sum uint64) {
				for _, minT := range []int64{churnDay, math.MinInt64} {
					_, finish := s.BeginHashOf(minT, math.MaxInt64)
					_, sum, err = finish(t.Context())
					require.NoError(t, err)
					require.Equal(t, hashOfWholeSelection(t, s, minT, math.MaxInt64), sum, "hash from %d", minT)
				}
				return sum
			}

			withDuplicates := hash()
			applyChurnOp(t, s, AppendDedupOp(nil, 7*churnDay, label))
			pending := hash()
			require.NotEqual(t, withDuplicates, pending, "hash after the deduplication was logged")
			flushChurn(t, s)
			require.NoError(t, s.Maintain(t.Context(), time.UnixMilli(15*churnDay)))
			require.Equal(t, distinct, storedSamples(s), "samples after the compaction")
			require.Equal(t, pending, hash(), "hash after the compaction")
		})
	}
}

// jobMemory returns the peak memory of jobs in a shard that has seen an HA pair send many short-lived series.
func jobMemory(t *testing.T, seriesPerDay int) map[string]int64 {
	var probe heapProbe
	reads := 0
	observe := func(op vfs.Op) error {
		reads++
		if op.Kind == vfs.OpRead && reads%499 == 0 {
			op.Kind = vfs.OpCreate // heapProbe ignores reads.
		}
		return probe.observe(op)
	}
	o := Options{Dir: t.TempDir(), FS: vfs.NewFault(vfs.OS{}, observe), IndexCache: block.NewCache(256 << 20)}
	s, err := Open(o)
	require.NoError(t, err)
	const days = 7
	for day := range days {
		var keys [][]byte
		for i := range seriesPerDay {
			b := labels.NewBuilder(model.KeyLabels(containerKey(day*seriesPerDay + i)))
			keys = append(keys, model.AppendKey(nil, b.Set(senderLabel, "a").Labels()), model.AppendKey(nil, b.Set(senderLabel, "b").Labels()))
		}
		writeChurnKeys(t, s, int64(day)*churnDay, keys)
		flushChurn(t, s)
		flushChurn(t, s)
		applyChurnOp(t, s, AppendDropOp(nil, s.Idle(0)))
	}
	applyChurnOp(t, s, AppendDedupOp(nil, days*churnDay, senderLabel))
	flushChurn(t, s)

	peaks := map[string]int64{}
	peaks["hash"] = probe.growth(func() {
		_, _, err := s.Hash(t.Context())
		require.NoError(t, err)
	})
	peaks["deduplication"] = probe.growth(func() { require.NoError(t, s.Maintain(t.Context(), time.UnixMilli(100*churnDay))) })
	require.EqualValues(t, days*seriesPerDay, storedSamples(s), "samples after the deduplication")
	require.NoError(t, s.Close())
	peaks["check"] = probe.growth(func() {
		Check(t.Context(), o, func(path string, err error) { t.Errorf("%s: %v", path, err) })
	})
	return peaks
}

//tier:long
func TestJobMemoryIsIndependentOfEndedSeries(t *testing.T) {
	small := jobMemory(t, 3_000)
	for job, large := range jobMemory(t, 30_000) {
		t.Logf("%s: %d KiB, and %d KiB with ten times as many series", job, small[job]>>10, large>>10)
		if large > small[job]*3/2+1<<20 {
			t.Errorf("the memory of %s grows with the series", job)
		}
	}
}

func TestRebuiltTableOmitsEndedSeries(t *testing.T) {
	o := Options{Dir: "s", FS: vfs.NewMem(), InLog: func(no uint32, _ []byte) bool { return no == 2 }}
	s, err := Open(o)
	require.NoError(t, err)
	scrapeContainers(t, s, 100, 1)
	flushChurn(t, s)
	require.NoError(t, s.Close())
	names, err := o.FS.List(o.Dir)
	require.NoError(t, err)
	for _, name := range names {
		if name == manifestName || strings.HasSuffix(name, ".tbl") {
			require.NoError(t, o.FS.Remove("s/"+name))
		}
	}

	_, err = Rebuild(o, 0, func(_ uint64, least uint32) (uint32, error) { return least, nil })
	require.NoError(t, err)
	m, err := ReadManifest(o.FS, o.Dir)
	require.NoError(t, err)
	table := map[uint32]string{}
	require.NoError(t, readTable(o.FS, o.Dir, m.Table, func(no uint32, key []byte) { table[no] = string(key) }))
	require.Equal(t, map[uint32]string{2: string(containerKey(1))}, table)
	require.EqualValues(t, 101, m.NextNo, "the numbers of omitted series must not be reused")
}
