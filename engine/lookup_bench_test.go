package engine

import (
	"fmt"
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// kubernetesStore has 50 series for each pod. The ten kinds of pods have different metrics.
type kubernetesStore struct {
	*DB
	b *testing.B
}

func podName(pod int) string { return fmt.Sprintf("app%d-%08x", pod%37, uint32(pod)*2654435761) }

func openKubernetesStore(b *testing.B, pods int, flushed bool) kubernetesStore {
	db, err := Open("data", &Options{FS: vfs.NewMem(), Retention: -1, MinFreeBytes: -1, Shards: 8, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(b, err)
	b.Cleanup(func() { require.NoError(b, db.Close()) })

	for pod := range pods {
		var batch model.Batch
		for i := range 50 {
			metric := fmt.Sprintf("container_metric_%d_total", pod%10*50+i)
			if i < 5 {
				metric = fmt.Sprint("common_", i)
			}
			batch.Add(labels.FromStrings("__name__", metric, "container", "main", "instance", fmt.Sprint("10.0.0.", pod), "job", "pods",
				"namespace", fmt.Sprint("ns", pod%20), "node", fmt.Sprint("node", pod/30), "pod", podName(pod)), start, 1)
			batch.Metadata = append(batch.Metadata, model.Metadata{Metric: metric, Type: "counter", Help: "Help."})
			if i == 0 && pod%(pods/20) == 0 {
				batch.Series[0].ETo = 1
				batch.Exemplars = []model.Exemplar{{T: start.UnixMilli(), Labels: model.AppendKeyLabel(nil, "trace", "1")}}
			}
		}
		_, err := db.Append(b.Context(), &batch)
		require.NoError(b, err)
	}
	if flushed {
		require.NoError(b, db.Flush(b.Context()))
	}
	return kubernetesStore{db, b}
}

func lastHour(matchers ...*labels.Matcher) *model.SelectRequest {
	return &model.SelectRequest{MinT: start.Add(-time.Hour).UnixMilli(), MaxT: start.UnixMilli(), Matchers: matchers}
}

// measure runs a benchmark after two calls that fill the caches.
func (s kubernetesStore) measure(name string, call func() error) {
	s.b.Run(name, func(b *testing.B) {
		require.NoError(b, call())
		require.NoError(b, call())
		for b.Loop() {
			if err := call(); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// measureReads runs the benchmarks that deletes affect.
func (s kubernetesStore) measureReads(prefix string) {
	ctx := s.b.Context()
	metric := labels.MustNewMatcher(labels.MatchEqual, "__name__", "common_1")
	pattern := []*labels.Matcher{metric, labels.MustNewMatcher(labels.MatchEqual, "namespace", "ns3"), labels.MustNewMatcher(labels.MatchRegexp, "pod", "app1.*-.*a.*")}

	values := func(name string, req *model.SelectRequest) func() error {
		return func() error { _, err := s.LabelValues(ctx, name, req); return err }
	}
	series := func(req *model.SelectRequest) func() error {
		return func() error {
			sel, err := s.Select(ctx, req)
			if err == nil {
				sel.Close()
			}
			return err
		}
	}
	s.measure(prefix+"metric_names", values("__name__", lastHour()))
	s.measure(prefix+"pods_of_metric", values("pod", lastHour(metric)))
	s.measure(prefix+"namespaces_of_metric", values("namespace", lastHour(metric)))
	s.measure(prefix+"names_of_metric", func() error { _, err := s.LabelNames(ctx, lastHour(metric)); return err })
	s.measure(prefix+"series", series(lastHour(metric)))
	s.measure(prefix+"pattern", series(lastHour(pattern...)))
	s.measure(prefix+"counts", func() error { _, err := s.CountLabels(ctx, []*model.SelectRequest{lastHour()}, ""); return err })
}

func BenchmarkLookups(b *testing.B) {
	for _, pods := range []int{400, 4000} {
		for _, flushed := range []bool{false, true} {
			b.Run(fmt.Sprintf("pods=%d/flushed=%t", pods, flushed), func(b *testing.B) {
				s, ctx := openKubernetesStore(b, pods, flushed), b.Context()
				anyMetric := labels.MustNewMatcher(labels.MatchRegexp, "__name__", ".+")
				s.measure("exemplars", func() error { _, err := s.Exemplars(ctx, lastHour(anyMetric)); return err })
				s.measure("metadata", func() error { _, err := s.Metadata(ctx, ""); return err })
				s.measureReads("")

				pod := 0
				s.measure("delete", func() error {
					pod++
					selector := []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "pod", podName(pod))}
					if pod%MaxPendingDeletes == 0 {
						return s.Purge(ctx, nil)
					}
					return s.Delete(ctx, [][]*labels.Matcher{selector}, math.MinInt64, math.MaxInt64)
				})
				s.measureReads("after_deletes/")
			})
		}
	}
}
