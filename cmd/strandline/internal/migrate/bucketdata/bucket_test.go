package bucketdata

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/chunks"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata/buckettest"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/wal/vfs"
)

const scrapeInterval = 15_000

// emitted is the data of one series.
type emitted struct {
	samples    []buckettest.Sample
	histograms []model.HistogramSample
	summaries  []model.Summary
}

// readParts returns the emitted series by their labels, and the errors of all parts.
func readParts(t *testing.T, parts []transfer.Part) (map[string]*emitted, error) {
	t.Helper()
	all := map[string]*emitted{}
	emit := func(b *model.Batch) error {
		for i, s := range b.Series {
			require.NoError(t, b.CheckSeries(i))
			name := model.KeyLabels(s.Key).String()
			if all[name] == nil {
				all[name] = &emitted{}
			}
			e := all[name]
			for k := s.From; k < s.To; k++ {
				e.samples = append(e.samples, buckettest.Sample{T: b.T[k], V: b.V[k]})
			}
			e.histograms = append(e.histograms, b.Hist[s.HFrom:s.HTo]...)
			for _, x := range b.Exemplars[s.EFrom:s.ETo] {
				e.summaries = append(e.summaries, x.Summary())
			}
		}
		return nil
	}
	var errs error
	for _, p := range parts {
		errs = errors.Join(errs, p.Read(t.Context(), emit, func(int64) {}))
	}
	return all, errs
}

func openDir(t *testing.T, dir string, o Options) *Bucket {
	t.Helper()
	b, err := OpenDir(t.Context(), dir, withRange(o))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, b.Close()) })
	require.NoError(t, b.Faults())
	return b
}

// readBlocks writes blocks to a directory, and returns what an import emits.
func readBlocks(t *testing.T, o Options, blocks ...buckettest.Block) map[string]*emitted {
	t.Helper()
	dir := t.TempDir()
	buckettest.Write(t, dir, blocks...)
	all, err := readParts(t, openDir(t, dir, o).Parts())
	require.NoError(t, err)
	return all
}

// scrapes returns the samples of a counter that increases by 1 per second. from and to are relative to epoch.
func scrapes(from, to int64) []buckettest.Sample {
	return buckettest.Samples(epoch+from, epoch+to, scrapeInterval, func(i int) float64 { return float64((from + int64(i)*scrapeInterval) / 1000) })
}

func seriesOf(samples []buckettest.Sample, labelPairs ...string) buckettest.Series {
	return buckettest.Series{Labels: labels.FromStrings(append([]string{"__name__", "m"}, labelPairs...)...), Samples: samples}
}

func withSeries(b buckettest.Block, series ...buckettest.Series) buckettest.Block {
	b.Series = series
	return b
}

func requireSeries(t *testing.T, all map[string]*emitted, want ...string) {
	t.Helper()
	require.ElementsMatch(t, want, slices.Collect(maps.Keys(all)), "emitted series")
}

func TestExternalLabels(t *testing.T) {
	samples := scrapes(0, 2*hour)
	all := readBlocks(t, Options{Labels: labels.FromStrings("cluster", "default", "env", "prod")},
		withSeries(describedBlock("A", 0, 2, 0, nil, "cluster", "x"), seriesOf(samples, "cluster", "own")),
		withSeries(describedBlock("B", 0, 2, 0, nil, "cluster", "y"), seriesOf(samples)),
	)
	requireSeries(t, all, `{__name__="m", cluster="x", env="prod"}`, `{__name__="m", cluster="y", env="prod"}`)
	for name, e := range all {
		require.Equal(t, samples, e.samples, name)
	}
}

func TestSeriesThatAnExternalLabelMergesAreReported(t *testing.T) {
	dir := t.TempDir()
	buckettest.Write(t, dir, withSeries(describedBlock("A", 0, 2, 0, nil, "cluster", "x"),
		seriesOf(scrapes(0, 2*hour), "cluster", "1"), seriesOf(scrapes(7000, 2*hour), "cluster", "2")))
	b := openDir(t, dir, Options{})
	all, err := readParts(t, b.Parts())
	require.NoError(t, err)
	require.Equal(t, scrapes(0, 2*hour), all[`{__name__="m", cluster="x"}`].samples)
	require.Len(t, b.Notes(), 1)
	require.Contains(t, b.Notes()[0], "in 1 case, series differed only in a label")
}

func TestReplicasAreDeduplicated(t *testing.T) {
	// The first replica is down for the second hour. The blocks of the other one have not been compacted.
	first := slices.Concat(scrapes(0, hour), scrapes(2*hour, 4*hour))
	blocks := []buckettest.Block{
		withSeries(describedBlock("A", 0, 4, 0, nil, "cluster", "x", "prometheus_replica", "0"), seriesOf(first, "replica", "db")),
		withSeries(describedBlock("B", 0, 2, 0, nil, "cluster", "x", "prometheus_replica", "1"), seriesOf(scrapes(7000, 2*hour), "replica", "db")),
		withSeries(describedBlock("C", 2, 4, 0, nil, "cluster", "x", "prometheus_replica", "1"), seriesOf(scrapes(2*hour+7000, 4*hour), "replica", "db")),
	}
	const name = `{__name__="m", cluster="x", replica="db"}`
	all := readBlocks(t, Options{}, blocks...)
	requireSeries(t, all, name)
	require.Equal(t, slices.Concat(scrapes(0, hour), scrapes(hour+7000, 2*hour), scrapes(2*hour, 4*hour)), all[name].samples)

	all = readBlocks(t, Options{MinT: epoch + 90_000, MaxT: epoch + 120_000}, blocks...)
	require.Equal(t, scrapes(90_000, 120_001), all[name].samples, "samples in the time range")

	requireSeries(t, readBlocks(t, Options{ReplicaLabels: []string{}}, blocks...),
		`{__name__="m", cluster="x", prometheus_replica="0", replica="db"}`, `{__name__="m", cluster="x", prometheus_replica="1", replica="db"}`)
}

func TestReplicaLabelsOfBlocksAndSeries(t *testing.T) {
	pair := []buckettest.Series{seriesOf(scrapes(0, 2*hour), "ha", "a", "job", "j"), seriesOf(scrapes(7000, 2*hour), "ha", "b", "job", "j")}
	all := readBlocks(t, Options{ReplicaLabels: []string{"ha", "receiver"}},
		withSeries(describedBlock("A", 0, 2, 0, nil, "tenant_id", "x", "receiver", "0"), pair...),
		withSeries(describedBlock("B", 0, 2, 0, nil, "tenant_id", "x", "receiver", "1"), pair[0], pair[1], seriesOf(scrapes(0, 2*hour), "ha", "a", "job", "k")),
	)
	requireSeries(t, all, `{__name__="m", job="j", tenant_id="x"}`, `{__name__="m", job="k", tenant_id="x"}`)
	for name, e := range all {
		require.Equal(t, scrapes(0, 2*hour), e.samples, name)
	}
}

func TestMimirTenantsAndIngesters(t *testing.T) {
	samples := scrapes(0, 2*hour)
	all := readBlocks(t, Options{TenantLabel: "tenant"},
		withSeries(describedBlock("x/A", 0, 2, 0, nil, tenantIDLabel, "x", "__ingester_id__", "1"), seriesOf(samples[100:])),
		withSeries(describedBlock("x/B", 0, 2, 0, nil, tenantIDLabel, "x", "__ingester_id__", "2"), seriesOf(samples[:300])),
		withSeries(describedBlock("y/C", 0, 2, 0, nil, shardLabel, "1_of_2"), seriesOf(samples, "prometheus_replica", "0")),
	)
	requireSeries(t, all, `{__name__="m", tenant="x"}`, `{__name__="m", prometheus_replica="0", tenant="y"}`)
	for name, e := range all {
		require.Equal(t, samples, e.samples, name)
	}
}

func TestTenantLabelDoesNotOverrideSeries(t *testing.T) {
	dir := t.TempDir()
	buckettest.Write(t, dir, withSeries(describedBlock("x/A", 0, 2, 0, nil), seriesOf(scrapes(0, hour), "tenant", "customer")))
	all, err := readParts(t, openDir(t, dir, Options{TenantLabel: "tenant"}).Parts())
	require.ErrorContains(t, err, "specify another --tenant-label")
	require.Empty(t, all)
}

func TestFinestResolutionOfEachHour(t *testing.T) {
	all := readBlocks(t, Options{},
		withSeries(describedBlock("A", 0, 4, hour, nil, "replica", "0"), seriesOf(scrapes(1000, 4*hour))),
		withSeries(describedBlock("B", 1, 4, fiveMinutes, nil, "replica", "0"), seriesOf(scrapes(hour+1000, 4*hour))),
		withSeries(describedBlock("C", 1, 4, fiveMinutes, nil, "replica", "1"), seriesOf(scrapes(hour+8000, 4*hour))),
		withSeries(describedBlock("D", 2, 4, 0, nil, "replica", "1"), seriesOf(scrapes(3*hour-minute, 4*hour))),
	)
	e := all[`{__name__="m"}`]
	require.Equal(t, scrapes(3*hour, 4*hour), e.samples, "raw samples")
	require.Len(t, e.summaries, 6)
	for i, s := range e.summaries {
		require.Equal(t, epoch+int64(i)*model.DownsampleInterval, model.DownsampleStart(s.T[0]), "half hour of summary %d", i)
		require.Equal(t, 120, totalsOfSummary(s).count, "samples of summary %d", i)
		require.Equal(t, epoch+4*hour, s.Before)
		if i >= 2 {
			require.Contains(t, s.V, float64(i*1800+286), "summary %d has the real value at the end of its first 5 minutes", i)
		}
	}
}

func TestNativeHistograms(t *testing.T) {
	histograms := func(factor float64, times ...int64) chunkenc.Chunk {
		chunk := chunkenc.NewFloatHistogramChunk()
		appender, err := chunk.Appender()
		require.NoError(t, err)
		for i, at := range times {
			_, _, appender, err = appender.AppendFloatHistogram(nil, 0, at, tsdbutil.GenerateTestFloatHistogram(int64(i)).Mul(factor), true)
			require.NoError(t, err)
		}
		return chunk
	}
	first, second := epoch+hour-1, epoch+2*hour-1
	counts := buckettest.XOR(t, []buckettest.Sample{{T: first, V: 240}, {T: second, V: 240}})
	aggregated, raw := seriesOf(nil), seriesOf(nil)
	aggregated.Chunks = []chunks.Meta{{
		MinTime: first, MaxTime: second, Chunk: buckettest.Aggregates(counts, histograms(240, first, second), nil, nil, histograms(1, first, second)),
	}}
	raw.Chunks = []chunks.Meta{{MinTime: epoch + hour, MaxTime: epoch + hour + minute, Chunk: histograms(1, epoch+hour, epoch+hour+minute)}}
	dir := t.TempDir()
	buckettest.Write(t, dir, withSeries(describedBlock("A", 0, 2, hour, nil), aggregated), withSeries(describedBlock("B", 0, 2, 0, nil), raw))
	b := openDir(t, dir, Options{})
	all, err := readParts(t, b.Parts())
	require.NoError(t, err)
	var times []int64
	for _, h := range all[`{__name__="m"}`].histograms {
		times = append(times, h.T)
	}
	require.Equal(t, []int64{first - (hour-scrapeInterval)/2, first, epoch + hour, epoch + hour + minute}, times)
	require.Equal(t, tsdbutil.GenerateTestFloatHistogram(0).Count, all[`{__name__="m"}`].histograms[1].FH.Count)
	require.Len(t, b.Notes(), 1)
	require.Contains(t, b.Notes()[0], "downsampled native histograms")
}

// manySeries returns a block with 10 series of one replica.
func manySeries(dir string, from, to int64, replica string) buckettest.Block {
	b := describedBlock(dir, from, to, 0, nil, "replica", replica)
	for _, job := range "abcdefghij" {
		b.Series = append(b.Series, seriesOf(scrapes(from*hour, to*hour), "job", string(job)))
	}
	return b
}

func TestImportResumesAtAnyPart(t *testing.T) {
	dir := t.TempDir()
	buckettest.Write(t, dir, manySeries("A", 0, 4, "0"), manySeries("B", 0, 2, "1"))
	o := Options{partSamples: 3000}
	parts := openDir(t, dir, o).Parts()
	require.Greater(t, len(parts), 4)
	names := map[string]bool{}
	samples := map[string][]buckettest.Sample{}
	for i, p := range parts {
		names[p.Name] = true
		resumed := openDir(t, dir, o).Parts()[i : i+1]
		require.Equal(t, p.Name, resumed[0].Name)
		all, err := readParts(t, resumed)
		require.NoError(t, err)
		for name, e := range all {
			samples[name] = append(samples[name], e.samples...)
		}
	}
	require.Len(t, names, len(parts), "distinct names of parts")
	require.Len(t, samples, 10)
	for name, got := range samples {
		require.Equal(t, scrapes(0, 4*hour), got, name)
	}
}

// countingStore counts the downloads of each object, except meta.json.
type countingStore struct {
	objstore.Store
	downloads map[string]int
}

func (s countingStore) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	if filepath.Base(key) != metaFile { // Those requests are concurrent.
		s.downloads[key]++
	}
	return s.Store.Get(ctx, key, off, length)
}

func TestOnlyTheBlocksOfOneStepAreOnDisk(t *testing.T) {
	dir, temp := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", temp)
	buckettest.Write(t, dir, manySeries("A", 0, 4, "0"), manySeries("B", 0, 2, "1"), manySeries("C", 2, 4, "1"), manySeries("D", 4, 6, "1"), manySeries("E", 6, 8, "1"))
	store := countingStore{objstore.NewDir(vfs.OS{}, dir), map[string]int{}}
	b, err := Open(t.Context(), store, withRange(Options{}))
	require.NoError(t, err)
	defer b.Close()
	blocksOnDisk := func() int {
		entries, err := os.ReadDir(temp)
		require.NoError(t, err)
		return len(entries)
	}
	parts := b.Parts()
	require.Len(t, parts, 4)
	for i, want := range []int{2, 2, 1} {
		all, err := readParts(t, parts[i:i+1])
		require.NoError(t, err)
		require.Len(t, all, 10)
		require.Equal(t, want, blocksOnDisk(), "blocks on disk after part %d", i)
	}
	require.Equal(t, 1, store.downloads["A/index"], "downloads of the block that two steps share")

	require.NoError(t, os.RemoveAll(filepath.Join(dir, "E")))
	_, err = readParts(t, parts[3:])
	require.ErrorContains(t, err, "a block was deleted during the import")
	require.False(t, transfer.IsPartial(err), "the import stops, because its plan lacks the block's replacement")
	require.NoError(t, b.Close())
	require.Zero(t, blocksOnDisk(), "blocks on disk after Close")
}

func TestCorruptionIsReported(t *testing.T) {
	for file, wantSeries := range map[string]int{segmentName(1): 10, indexFile: 0} {
		dir := t.TempDir()
		buckettest.Write(t, dir, manySeries("A", 0, 2, "0"))
		name := filepath.Join(dir, "A", file)
		data, err := os.ReadFile(name)
		require.NoError(t, err)
		data[len(data)-1] ^= 0xff // the checksum of the last chunk, or of the table of contents
		require.NoError(t, os.WriteFile(name, data, 0o600))
		all, err := readParts(t, openDir(t, dir, Options{}).Parts())
		require.ErrorIs(t, err, transfer.ErrDamaged, file)
		require.ErrorContains(t, err, "block A", file)
		require.Len(t, all, wantSeries, "series that are emitted despite a corrupt %s", file)
	}
}

func TestHasBlocks(t *testing.T) {
	dir := t.TempDir()
	buckettest.Write(t, dir, manySeries("thanos/upload/A", 0, 2, "0"))
	require.NoError(t, os.Mkdir(filepath.Join(dir, "A"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "A", metaFile), []byte(`{"version":1}`), 0o600))
	require.False(t, HasBlocks(dir), "the data directory of a Prometheus with a sidecar")
	for _, sub := range []string{"thanos", "thanos/upload", "thanos/upload/A"} {
		require.True(t, HasBlocks(filepath.Join(dir, sub)), sub)
	}
}

func TestNotesOfDownsampledFloats(t *testing.T) {
	notesOf := func(name string, value func(int) float64) string {
		series := buckettest.Series{Labels: labels.FromStrings("__name__", name), Samples: buckettest.Samples(epoch, epoch+hour, scrapeInterval, value)}
		dir := t.TempDir()
		buckettest.Write(t, dir, withSeries(describedBlock("A", 0, 1, fiveMinutes, nil), series))
		b := openDir(t, dir, Options{})
		_, err := readParts(t, b.Parts())
		require.NoError(t, err)
		return strings.Join(b.Notes(), "\n")
	}
	alternating := func(i int) float64 { return float64(100 + i%2) }
	require.Empty(t, notesOf("m", alternating))
	require.Empty(t, notesOf("m_total", func(i int) float64 { return float64(i % 50) }))
	require.Regexp(t, `in 2 downsampled half hours .*"m_total".* resets could not be reproduced`, notesOf("m_total", alternating))
	require.Regexp(t, `in 1 downsampled half hour with infinite .*"m".* do not annotate`, notesOf("m", func(i int) float64 { return 1 / float64(i) }))
}
