package bucketdata

import (
	"bytes"
	"context"
	"math"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata/buckettest"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/objstore"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
)

// epoch is the start of a day, and of the data in most tests.
const epoch int64 = 480_000 * hour

// withRange returns the options with an unlimited time range, unless they have one.
func withRange(o Options) Options {
	if o.MaxT == 0 {
		o.MinT = math.MinInt64 / 4
		o.MaxT = math.MaxInt64 / 4
	}
	return o
}

// describedBlock returns a block without series. from and to are hours since epoch.
func describedBlock(dir string, from, to, resolution int64, sources []string, labelPairs ...string) buckettest.Block {
	return buckettest.Block{
		Dir: dir, MinT: epoch + from*hour, MaxT: epoch + to*hour, Resolution: resolution,
		Sources: sources, Labels: labels.FromStrings(labelPairs...).Map(),
	}
}

// partitionOf returns a result of the partitioning compactor of Cortex.
func partitionOf(dir string, sources []string, id, count int) buckettest.Block {
	b := describedBlock(dir, 0, 4, 0, sources)
	b.Extensions = map[string]any{"partition_info": map[string]int{"partition_id": id, "partition_count": count}}
	return b
}

func put(t *testing.T, store objstore.Store, key string, data []byte) {
	t.Helper()
	require.NoError(t, store.Put(t.Context(), key, bytes.NewReader(data), int64(len(data))))
}

// describedBucket returns a store in which only the meta.json of each block is valid.
func describedBucket(t *testing.T, blocks ...buckettest.Block) *objstoretest.Mem {
	t.Helper()
	store := objstoretest.NewMem(time.Now)
	for _, b := range blocks {
		put(t, store, path.Join(b.Dir, metaFile), b.Meta(t))
		put(t, store, path.Join(b.Dir, indexFile), []byte("index"))
		put(t, store, path.Join(b.Dir, segmentName(1)), []byte("chunks"))
	}
	return store
}

func dirsOf(blocks []*block) []string {
	return distinct(blocks, func(b *block) string { return b.dir })
}

func TestPlan(t *testing.T) {
	ab, abc := []string{"A", "B"}, []string{"A", "B", "C"}
	for _, c := range []struct {
		name    string
		blocks  []buckettest.Block
		add     []string // keys of further objects
		remove  []string
		options Options
		want    []string
		fault   string
		err     string
	}{
		{
			name:   "deletion marks",
			blocks: []buckettest.Block{describedBlock("A", 0, 2, 0, nil), describedBlock("B", 2, 4, 0, nil), describedBlock("C", 4, 6, 0, nil)},
			add:    []string{"A/deletion-mark.json", "markers/B-deletion-mark.json", "markers/C-no-compact-mark.json", "C/no-compact-mark.json"},
			want:   []string{"C"},
		},
		{
			name:   "deleted tenant",
			blocks: []buckettest.Block{describedBlock("x/A", 0, 2, 0, nil), describedBlock("y/B", 0, 2, 0, nil)},
			add:    []string{"x/markers/tenant-deletion-mark.json", "y/bucket-index.json.gz"},
			want:   []string{"y/B"},
		},
		{
			name:   "deleted tenant of Cortex",
			blocks: []buckettest.Block{describedBlock("x/A", 0, 2, 0, nil), describedBlock("y/B", 0, 2, 0, nil)},
			add:    []string{"__markers__/x/tenant-deletion-mark.json"},
			want:   []string{"y/B"},
		},
		{
			name:   "partitions of Cortex",
			blocks: []buckettest.Block{describedBlock("A", 0, 2, 0, nil), partitionOf("C", ab, 0, 2), partitionOf("D", ab, 1, 2)},
			want:   []string{"C", "D"},
		},
		{
			name:   "one of two partitions replaces nothing",
			blocks: []buckettest.Block{describedBlock("A", 0, 2, 0, nil), partitionOf("C", ab, 0, 2)},
			want:   []string{"A", "C"},
		},
		{
			name:   "partial upload and another installation",
			blocks: []buckettest.Block{describedBlock("A", 0, 2, 0, nil), describedBlock("B", 2, 4, 0, nil), describedBlock("old/C", 0, 2, 0, nil)},
			remove: []string{"B/meta.json"},
			want:   []string{"A"},
		},
		{
			name:   "compaction",
			blocks: []buckettest.Block{describedBlock("A", 0, 2, 0, nil), describedBlock("B", 2, 4, 0, nil), describedBlock("C", 0, 2, 0, nil), describedBlock("D", 0, 4, 0, ab)},
			want:   []string{"C", "D"},
		},
		{
			name: "compaction that removed the replica label",
			blocks: []buckettest.Block{
				describedBlock("A", 0, 2, 0, nil, "cluster", "x", "replica", "0"), describedBlock("B", 0, 2, 0, nil, "cluster", "x", "replica", "1"),
				describedBlock("C", 0, 2, 0, ab, "cluster", "x"),
			},
			want: []string{"C"},
		},
		{
			name:   "marked compaction result replaces nothing",
			blocks: []buckettest.Block{describedBlock("A", 0, 2, 0, nil), describedBlock("C", 0, 4, 0, ab)},
			add:    []string{"C/deletion-mark.json"},
			want:   []string{"A"},
		},
		{
			name:   "incomplete compaction result replaces nothing",
			blocks: []buckettest.Block{describedBlock("A", 0, 2, 0, nil), describedBlock("C", 0, 4, 0, ab)},
			remove: []string{"C/index"},
			want:   []string{"A"},
			fault:  "block C: the file index is missing",
		},
		{
			name:   "missing segment",
			blocks: []buckettest.Block{describedBlock("A", 0, 2, 0, nil)},
			add:    []string{"A/chunks/000003"},
			fault:  "the file chunks/000002 is missing",
		},
		{
			name:   "invalid meta.json",
			blocks: []buckettest.Block{describedBlock("A", 0, 2, 0, nil)},
			add:    []string{"B/meta.json"},
			want:   []string{"A"},
			fault:  "block B: invalid meta.json",
		},
		{
			name:   "repair",
			blocks: []buckettest.Block{describedBlock("C", 0, 4, 0, ab), describedBlock("D", 0, 4, 0, ab)},
			want:   []string{"D"},
		},
		{
			name: "copies with other labels",
			blocks: []buckettest.Block{
				describedBlock("C", 0, 4, 0, ab, "cluster", "x", "replica", "0"), describedBlock("D", 0, 4, 0, ab, "cluster", "x", "replica", "1"),
				describedBlock("E", 0, 4, 0, ab, "cluster", "y", "replica", "1"),
			},
			want: []string{"C", "D", "E"},
		},
		{
			name: "complete split",
			blocks: []buckettest.Block{
				describedBlock("A", 0, 2, 0, nil, "__ingester_id__", "1"),
				describedBlock("C", 0, 2, 0, ab, shardLabel, "1_of_2"), describedBlock("D", 0, 2, 0, ab, shardLabel, "2_of_2"),
				describedBlock("E", 0, 4, 0, abc, shardLabel, "1_of_2"),
			},
			want: []string{"D", "E"},
		},
		{
			name: "incomplete split",
			blocks: []buckettest.Block{
				describedBlock("A", 0, 2, 0, nil), describedBlock("C", 0, 2, 0, ab, shardLabel, "1_of_2"), describedBlock("D", 0, 2, 0, ab, shardLabel, "2_of_4"),
			},
			want: []string{"A", "C", "D"},
		},
		{
			name: "finest resolution",
			blocks: []buckettest.Block{
				describedBlock("C", 0, 4, hour, []string{"X"}),
				describedBlock("D", 4, 8, hour, []string{"Y"}), describedBlock("E", 4, 8, fiveMinutes, []string{"Y"}),
				describedBlock("F", 8, 12, hour, ab), describedBlock("G", 8, 12, fiveMinutes, ab),
				describedBlock("A", 8, 10, 0, nil), describedBlock("B", 10, 12, 0, nil),
			},
			want: []string{"A", "B", "C", "E"},
		},
		{
			name:   "raw backfill does not hide downsampled data",
			blocks: []buckettest.Block{describedBlock("C", 0, 4, 0, nil), describedBlock("D", 0, 4, fiveMinutes, ab)},
			want:   []string{"C", "D"},
		},
		{
			name: "time range and matchers",
			blocks: []buckettest.Block{
				describedBlock("A", 0, 2, hour, nil, "cluster", "x"), describedBlock("B", 2, 4, 0, nil, "cluster", "x"), describedBlock("C", 2, 4, 0, nil, "cluster", "y"),
			},
			remove:  []string{"A/index"},
			options: Options{MinT: epoch + 2*hour, MaxT: epoch + 3*hour, Match: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "cluster", "x")}},
			want:    []string{"B"},
		},
		{
			name:   "tenants without a label",
			blocks: []buckettest.Block{describedBlock("x/A", 0, 2, 0, nil), describedBlock("y/B", 0, 2, 0, nil)},
			err:    "several tenants would be merged (x, y)",
		},
		{
			name:   "tenants in meta.json without a label",
			blocks: []buckettest.Block{describedBlock("A", 0, 2, 0, nil, tenantIDLabel, "x"), describedBlock("B", 0, 2, 0, nil, tenantIDLabel, "y")},
			err:    "several tenants would be merged (x, y)",
		},
		{
			name:    "one tenant, named only in its older blocks",
			blocks:  []buckettest.Block{describedBlock("A", 0, 2, 0, nil, tenantIDLabel, "x"), describedBlock("B", 2, 4, 0, nil)},
			options: Options{Tenants: []string{"x"}},
			want:    []string{"A", "B"},
		},
		{
			name:    "selected tenant",
			blocks:  []buckettest.Block{describedBlock("x/A", 0, 2, 0, nil), describedBlock("y/B", 0, 2, 0, nil)},
			options: Options{Tenants: []string{"y"}},
			want:    []string{"y/B"},
		},
		{
			name:    "misspelled tenant",
			blocks:  []buckettest.Block{describedBlock("x/A", 0, 2, 0, nil)},
			options: Options{Tenants: []string{"x", "z"}},
			err:     "--tenant z",
		},
		{
			name:    "unknown tenant",
			blocks:  []buckettest.Block{describedBlock("A", 0, 2, 0, nil)},
			options: Options{TenantLabel: "tenant"},
			err:     "the tenant of block A is unknown",
		},
		{
			name:    "clusters without their labels",
			blocks:  []buckettest.Block{describedBlock("A", 0, 2, 0, nil, "cluster", "x"), describedBlock("B", 0, 2, 0, nil, "cluster", "y")},
			options: Options{OmitExternalLabels: true},
			err:     "several sets of external labels would be merged",
		},
		{name: "prefix is too short", blocks: []buckettest.Block{describedBlock("blocks/x/A", 0, 2, 0, nil)}, err: "such as blocks/x/A"},
		{name: "empty bucket", err: "found no blocks"},
	} {
		t.Run(c.name, func(t *testing.T) {
			store := describedBucket(t, c.blocks...)
			for _, key := range c.add {
				put(t, store, key, []byte("{"))
			}
			for _, key := range c.remove {
				require.NoError(t, store.Delete(t.Context(), key))
			}
			b, err := Open(t.Context(), store, withRange(c.options))
			if c.err != "" {
				require.ErrorContains(t, err, c.err)
				return
			}
			require.NoError(t, err)
			require.ElementsMatch(t, c.want, dirsOf(b.plan.blocks), "blocks to import")
			if c.fault == "" {
				require.NoError(t, b.Faults())
				return
			}
			require.ErrorIs(t, b.Faults(), transfer.ErrDamaged)
			require.ErrorContains(t, b.Faults(), c.fault)
		})
	}
}

func TestBlocksInSubdirectoriesAreReported(t *testing.T) {
	b, err := Open(t.Context(), describedBucket(t, describedBlock("A", 0, 2, 0, nil), describedBlock("x/B", 0, 2, 0, nil)), withRange(Options{}))
	require.NoError(t, err)
	require.Equal(t, []string{"1 block is not imported, such as x/B; import each subdirectory separately"}, b.Notes())
}

func TestLabelsThatMimirIgnoresAreReported(t *testing.T) {
	store := describedBucket(t, describedBlock("x/A", 0, 2, 0, nil, "cluster", "a"))
	warning := func() string {
		b, err := Open(t.Context(), store, withRange(Options{}))
		require.NoError(t, err)
		defer b.Close()
		lines := map[string]string{}
		b.Describe(func(name, value string) { lines[name] = value })
		return lines["Warning"]
	}
	require.Empty(t, warning(), "for a prefix of Thanos")
	put(t, store, "x/bucket-index.json.gz", nil)
	require.Contains(t, warning(), `{cluster="a"}, which the import adds`)
}

func TestPlanFailsIfMetaIsUnavailable(t *testing.T) {
	store := describedBucket(t, describedBlock("A", 0, 2, 0, nil))
	store.Inject(func(_ context.Context, r objstoretest.Request) objstoretest.Fault {
		if r.Method == objstoretest.Get {
			return objstoretest.Fault{Err: objstore.ErrDenied}
		}
		return objstoretest.Fault{}
	})
	_, err := Open(t.Context(), store, withRange(Options{}))
	require.ErrorIs(t, err, objstore.ErrDenied)
}

func TestStepsContainOnlyRelatedBlocks(t *testing.T) {
	store := describedBucket(t,
		describedBlock("A", 0, 4, 0, nil, "cluster", "x", "replica", "0"),
		describedBlock("B", 0, 2, 0, nil, "cluster", "x", "replica", "1"),
		describedBlock("C", 2, 4, 0, nil, "cluster", "x", "replica", "1"),
		describedBlock("D", 1, 2, 0, nil, shardLabel, "1_of_2"),
		describedBlock("E", 1, 2, 0, nil, shardLabel, "2_of_2"),
		describedBlock("F", 6, 8, 0, nil, "cluster", "x", "replica", "0"),
	)
	b, err := Open(t.Context(), store, withRange(Options{}))
	require.NoError(t, err)
	var got [][]string
	for _, s := range b.steps {
		got = append(got, dirsOf(s.blocks))
	}
	require.Equal(t, [][]string{{"A", "B"}, {"A", "C"}, {"D"}, {"E"}, {"F"}}, got, "blocks of each step")
}

func TestOnlyStepsOfDifferentSplitsAreInterleaved(t *testing.T) {
	store := describedBucket(t,
		describedBlock("x/A", 0, 2, 0, nil, shardLabel, "1_of_2"),
		describedBlock("x/B", 0, 2, 0, nil, shardLabel, "2_of_2"),
		describedBlock("x/C", 2, 4, 0, nil, shardLabel, "1_of_2"),
		describedBlock("x/D", 2, 4, 0, nil, "__out_of_order__", "true"),
		describedBlock("y/E", 0, 4, 0, nil),
	)
	b, err := Open(t.Context(), store, withRange(Options{TenantLabel: "tenant"}))
	require.NoError(t, err)
	var got []string
	for _, s := range b.steps {
		if b.partsOf(s)[0].Period != nil {
			got = append(got, dirsOf(s.blocks)...)
		}
	}
	require.ElementsMatch(t, []string{"x/C", "x/D"}, got, "blocks whose parts have a period")
}

func FuzzParseMeta(f *testing.F) {
	f.Add(describedBlock("A", 0, 2, fiveMinutes, []string{"B", "A"}, "cluster", "x").Meta(f))
	f.Add([]byte(`{"version":1,"maxTime":1,"thanos":{"files":[{"rel_path":"index","size_bytes":7}]}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		b := &block{dir: "A"}
		if b.parseMeta(data) == nil {
			require.Less(t, b.minT, b.maxT, "time range")
			require.True(t, len(b.sources) > 0 && slices.IsSorted(b.sources), "sources are present and sorted")
			require.Error(t, b.filesErr, "a block without files is unreadable")
		}
	})
}
