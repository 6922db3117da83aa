package soaktest

import (
	"flag"
	"io/fs"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/query/live"
	"github.com/strandline-db/strandline/shard"
)

var days = flag.Int("days", 100, "number of days to simulate, at least 100")

const (
	day = 24 * time.Hour
	// coldWindowDays is the longest cycle of the storage. Averages must cover whole cycles.
	coldWindowDays = 28
)

// TestResourcesLevelOff runs a constant workload for five times the retention. It compares the averages of the last two
// periods of about 30% each. A resource that grows at a constant rate from zero is about 50% higher in the second one.
//
//tier:long
func TestResourcesLevelOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		retention := time.Duration(*days/5) * day
		baseline := heapBytes()
		n := startNode(t, retention)
		dashboards := []*live.Subscription{n.subscribe("rate(requests_total[2h])"), n.subscribe("max_over_time(pod:requests:rate[3h])")}
		time.Sleep(30 * time.Minute) // between the runs of the background loops

		period := *days / 3 / coldWindowDays * coldWindowDays
		var averages [2]map[string]float64
		for i := range averages {
			averages[i] = map[string]float64{}
		}
		for today := range *days {
			n.runDay(today, retention)
			for _, s := range dashboards {
				require.NotEmpty(t, s.Poll(nil))
				require.NoError(t, s.Err())
			}
			if periodsLeft := (*days - 1 - today) / period; periodsLeft < len(averages) {
				synctest.Wait()
				for name, value := range n.resources(baseline) {
					averages[periodsLeft][name] += float64(value) / float64(period)
				}
			}
		}
		for _, name := range slices.Sorted(maps.Keys(averages[0])) {
			before := averages[1][name]
			after := averages[0][name]
			t.Logf("%-24s %12.1f %12.1f", name, before, after)
			if after > 1.1*before+1 || after == 0 {
				t.Errorf("%s: the average was %.1f and then %.1f; it must be positive and level off", name, before, after)
			}
		}

		old := time.Now().Add(day - retention)
		require.EqualValues(t, pods/3, n.value(`count(requests_total{namespace="prod"})`, old))
		require.EqualValues(t, 1, n.value(`absent(requests_total{namespace="dev"})`, old))
		require.Positive(t, n.value(`count(last_over_time(ALERTS{alertstate="firing"}[4h]))`, time.Now()))
		require.Positive(t, n.db.Stats().Unchosen, "deduplicated samples")
		require.Greater(t, n.db.DownsampledBefore(), old.UnixMilli())
		require.True(t, n.db.ObjectStatus().Restorable)
	})
}

func heapBytes() int {
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// resources measures everything that must level off. baseline is the heap without the node.
func (n *node) resources(baseline int) map[string]int {
	heap := heapBytes() - baseline
	stats := n.db.Stats()
	metadata, err := n.db.Metadata(n.t.Context(), "")
	require.NoError(n.t, err)
	r := map[string]int{
		"goroutines":         runtime.NumGoroutine(),
		"open files":         int(n.disk.open.Load()),
		"open reads":         len(n.budget.Status().Reads),
		"read memory":        int(n.budget.Used()),
		"series in the head": stats.Series + stats.Ended,
		"symbol bytes":       int(stats.Memory.Labels),
		"head index bytes":   int(stats.Memory.Index + stats.Memory.Series),
		"series table bytes": int(stats.TableBytes),
		"pending deletes":    stats.Deletes,
		"tiered blocks":      stats.Objects.Blocks,
		"metadata entries":   len(metadata),
	}
	for _, record := range n.db.Records("") {
		r["records"]++
		r["record bytes"] += len(record.Value)
	}
	for _, object := range n.bucket.Objects("") {
		r["bucket objects"]++
		r["bucket bytes"] += int(object.Size)
	}
	r["heap bytes"] = heap - r["bucket bytes"]
	families, err := n.metrics.Gather()
	require.NoError(n.t, err)
	for _, family := range families {
		r["own metrics"] += len(family.Metric)
	}
	require.NoError(n.t, filepath.WalkDir(n.dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		r["files"]++
		r["file bytes"] += int(info.Size())
		if entry.Name() == "MANIFEST" {
			m, err := shard.ReadManifest(n.disk, filepath.Dir(path))
			require.NoError(n.t, err)
			r["manifest entries"] += len(m.Blocks) + len(m.Dedups) + len(m.Keeps) + len(m.Deletes) + len(m.Seals) + len(m.History)
			r["manifest bytes"] += int(info.Size())
		}
		return nil
	}))
	require.Contains(n.t, r, "manifest entries")
	return r
}
