package archtest

import (
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

var (
	otherBinary = flag.String("other", "", "the test binary of this package for another architecture")
	exchangeDir = flag.String("exchange", "", "the directory that TestDataOfOtherArchitecture shares with the other binary")
)

const (
	day      = 24 * time.Hour
	history  = 4 * day
	interval = time.Minute
)

func end() time.Time { return time.Date(2026, 1, 10, 0, 0, 0, 0, time.UTC) }

// TestDataOfOtherArchitecture lets both binaries write a store, and read both. All four readings must be equal.
//
//tier:arm64
func TestDataOfOtherArchitecture(t *testing.T) {
	if *exchangeDir != "" { // This is the other binary.
		writeStore(t, filepath.Join(*exchangeDir, "theirs"))
		for _, name := range []string{"ours", "theirs"} {
			dir := filepath.Join(*exchangeDir, name)
			require.NoError(t, os.WriteFile(dir+".txt", []byte(readStore(t, dir)), 0o600))
		}
		return
	}
	if *otherBinary == "" {
		t.Skip("this test requires the flag -other; run make test-arm64")
	}

	dir := t.TempDir()
	writeStore(t, filepath.Join(dir, "ours"))
	output, err := exec.Command(*otherBinary, "-test.run", "^"+t.Name()+"$", "-exchange", dir).CombinedOutput()
	require.NoError(t, err, "%s", output)

	want := readStore(t, filepath.Join(dir, "ours"))
	require.Equal(t, want, readStore(t, filepath.Join(dir, "theirs")), "the store that the other binary has written")
	for _, name := range []string{"ours", "theirs"} {
		got, err := os.ReadFile(filepath.Join(dir, name+".txt"))
		require.NoError(t, err)
		require.Equal(t, want, string(got), "the other binary's reading of %s", name)
	}
}

func storeOptions(c clock.Clock) *engine.Options {
	rule := model.RetentionRule{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "kept", "downsampled")}, DownsampleAfter: day}
	return &engine.Options{Clock: c, Shards: 2, Retention: -1, MinFreeBytes: -1, RetentionRules: []model.RetentionRule{rule},
		WarmAfter: day, ColdAfter: 2 * day, LongRunning: true}
}

// addSamples adds series that need different encodings. It computes their values without multiplications.
func addSamples(b *model.Batch, random *rand.Rand, from, to time.Time) {
	// The conversion of the large ones to integers depends on the architecture.
	extremes := []float64{1 << 63, -(1 << 63), 1 << 64, 1e300, math.Inf(1), math.Inf(-1), math.Copysign(0, -1), math.SmallestNonzeroFloat64}

	for _, kept := range []string{"raw", "downsampled"} {
		count := 0
		for at := from; at.Before(to); at = at.Add(interval) {
			count += random.IntN(1000)
			add := func(name string, v float64) {
				b.Add(labels.FromStrings("__name__", name, "kept", kept), at, v)
			}
			add("integers", float64(count))
			add("decimals", float64(count)/100)
			add("floats", float64(random.IntN(1e9))/7)
			add("limit", 1<<63)
			add("extremes", extremes[random.IntN(len(extremes))])
		}
	}
}

// writeStore writes a store with blocks of all local tiers, rollups and downsampled data. It also copies the store while its
// newest samples are only in the WAL.
func writeStore(t *testing.T, dir string) {
	c := clock.NewManual(end())
	live := t.TempDir()
	db, err := engine.Open(live, storeOptions(c))
	require.NoError(t, err)
	defer db.Close()

	random := rand.New(rand.NewPCG(1, 2))
	write := func(from, to time.Time) {
		var b model.Batch
		addSamples(&b, random, from, to)
		res, err := db.Append(t.Context(), &b)
		require.NoError(t, err)
		require.Empty(t, res.Rejected)
	}
	write(end().Add(-history), end().Add(-time.Hour))
	require.NoError(t, db.Flush(t.Context()))
	raw := blockSamples(db)

	require.NoError(t, db.Maintain(t.Context()))
	c.Advance(time.Hour + time.Minute)
	for range 4 { // A compaction uses a cutoff only after a flush.
		require.NoError(t, errors.Join(db.Maintain(t.Context()), db.Flush(t.Context())))
	}
	require.Less(t, blockSamples(db), raw, "samples are downsampled")

	write(end().Add(-time.Hour), end())
	require.NoError(t, os.CopyFS(dir, os.DirFS(live)))
}

func blockSamples(db *engine.DB) (n int64) {
	for _, samples := range db.Stats().BlockSamples {
		n += samples
	}
	return n
}

// readStore returns a line for each query result and replica hash. It uses a copy of the store.
func readStore(t *testing.T, original string) string {
	dir := filepath.Join(t.TempDir(), "data")
	require.NoError(t, os.CopyFS(dir, os.DirFS(original)))
	options := storeOptions(clock.NewManual(end().Add(time.Hour + time.Minute)))
	db, err := engine.Open(dir, options)
	require.NoError(t, err)
	defer db.Close()
	q, err := query.New(db.Reader(), nil)
	require.NoError(t, err)

	var text strings.Builder
	for _, function := range []string{"last_over_time", "sum_over_time", "avg_over_time", "max_over_time", "stddev_over_time", "rate", "deriv"} {
		// Aligned steps use the rollups, and the others use estimates of downsampled data.
		for _, step := range []time.Duration{time.Hour, 7 * time.Minute} {
			for _, name := range []string{"integers", "decimals", "floats", "limit", "extremes"} {
				expr := fmt.Sprintf("%s(%s[%s])", function, name, step)
				fmt.Fprintln(&text, expr, digestOfQuery(t, q, expr, step))
			}
		}
	}

	require.NoError(t, errors.Join(db.Flush(t.Context()), db.Close()))
	fmt.Fprintln(&text, "replica hashes", replicaHashes(t, dir, options))
	return text.String()
}

func digestOfQuery(t *testing.T, q *query.Engine, expr string, step time.Duration) string {
	res, err := q.Range(t.Context(), expr, end().Add(-history), end(), step, query.QueryOptions{})
	require.NoError(t, err)
	defer res.Close()
	require.Len(t, res.Value, 2, expr)

	digest := sha256.New()
	for _, series := range res.Value.(promql.Matrix) {
		for _, p := range series.Floats {
			fmt.Fprintf(digest, "%d %x\n", p.T, p.F) // The sign of a computed NaN depends on the CPU, and is not printed.
		}
	}
	return fmt.Sprintf("%.8x", digest.Sum(nil))
}

// replicaHashes returns the hashes with which the nodes of a cluster compare their shards.
func replicaHashes(t *testing.T, dir string, o *engine.Options) (hashes []uint64) {
	errDone := errors.New("the hashes have been read")
	o.Replicate = func(r *engine.Replicas) (engine.Committer, error) {
		for i := range r.Len() {
			_, sum, err := r.Replica(i).Hash(t.Context())
			require.NoError(t, err)
			hashes = append(hashes, sum)
		}
		return nil, errDone
	}

	_, err := engine.Open(dir, o)
	require.ErrorIs(t, err, errDone)
	return hashes
}
