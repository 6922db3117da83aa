package promdata

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/exemplar"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/prometheus/prometheus/tsdb/tsdbutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

const (
	hour  = int64(time.Hour / time.Millisecond)
	began = 480_000 * hour // of a block
)

// samples are texts of values by series and time.
type samples map[string]map[int64]string

func (s samples) add(series string, t int64, v string) {
	if s[series] == nil {
		s[series] = map[int64]string{}
	}
	s[series][t] = v
}

func floatText(v float64) string { return fmt.Sprintf("%x", math.Float64bits(v)) }

func histText(h *histogram.FloatHistogram) string {
	h = h.Copy()
	h.CounterResetHint = 0 // depends on where a chunk begins
	return h.Compact(0).TestExpression() + floatText(h.Sum)
}

// emitted returns all that the folder's parts emit, and what they tell of damage.
func emitted(t *testing.T, dir string, o Options) (got samples, exemplars int, damage error) {
	t.Helper()
	o.MinT, o.MaxT = min(o.MinT, -1), max(o.MaxT, 1)
	if o.MaxT == 1 {
		o.MinT, o.MaxT = math.MinInt64/4, math.MaxInt64/4
	}
	f, err := Open(dir, &o)
	require.NoError(t, err)
	defer f.Close()
	got, damage = samples{}, f.Faults()
	names := map[string]bool{}
	for _, p := range f.Parts() {
		require.False(t, names[p.Name], "twice %s", p.Name)
		names[p.Name] = true
		err := p.Read(t.Context(), func(b *model.Batch) error {
			for _, x := range b.Series {
				require.NoError(t, model.CheckKey(x.Key))
				name := model.KeyLabels(x.Key).String()
				for k := x.From; k < x.To; k++ {
					got.add(name, b.T[k], floatText(b.V[k]))
				}
				for k := x.HFrom; k < x.HTo; k++ {
					got.add(name, b.Hist[k].T, histText(b.Hist[k].Float()))
				}
				exemplars += x.ETo - x.EFrom
			}
			return nil
		}, func(int64) {})
		if errors.Is(err, transfer.ErrDamaged) {
			damage, err = errors.Join(damage, err), nil
		}
		require.NoError(t, err)
	}
	return got, exemplars, damage
}

// requireSame names the first few differences.
func requireSame(t *testing.T, want, got samples) {
	t.Helper()
	var diffs []string
	for _, side := range []struct {
		what string
		a, b samples
	}{{"missing", want, got}, {"too much", got, want}} {
		for name, list := range side.a {
			n, example := 0, ""
			for at, v := range list {
				if side.b[name][at] != v {
					n, example = n+1, fmt.Sprintf("%s at %.2f h, %q there", v, float64(at-began)/float64(hour), side.b[name][at])
				}
			}
			if n > 0 {
				diffs = append(diffs, fmt.Sprintf("%s: %s: %d of %d, such as %s", side.what, name, n, len(list), example))
			}
		}
	}
	require.Empty(t, diffs)
}

// queried returns what upstream's storage has in the folder, which is opened and closed.
func queried(t *testing.T, db *tsdb.DB) samples {
	t.Helper()
	q, err := db.Querier(math.MinInt64, math.MaxInt64)
	require.NoError(t, err)
	defer q.Close()
	want := samples{}
	set := q.Select(t.Context(), true, nil, labels.MustNewMatcher(labels.MatchRegexp, "__name__", ".+"))
	var it chunkenc.Iterator
	for set.Next() {
		name := set.At().Labels().String()
		it = set.At().Iterator(it)
		for kind := it.Next(); kind != chunkenc.ValNone; kind = it.Next() {
			if kind == chunkenc.ValFloat {
				at, v := it.At()
				want.add(name, at, floatText(v))
			} else {
				at, h := it.AtFloatHistogram(nil)
				want.add(name, at, histText(h))
			}
		}
		require.NoError(t, it.Err())
	}
	require.NoError(t, set.Err())
	return want
}

func open(t *testing.T, dir string) *tsdb.DB {
	t.Helper()
	o := tsdb.DefaultOptions()
	o.OutOfOrderTimeWindow, o.MaxExemplars, o.EnableExemplarStorage, o.RetentionDuration = 100*hour, 1000, true, 0
	o.OutOfOrderCapMax = 8           // so that some of them are in chunks of the head
	o.WALSegmentSize = 4 * 32 * 1024 // so that there is a checkpoint
	db, err := tsdb.Open(dir, nil, nil, o, nil)
	require.NoError(t, err)
	db.DisableCompactions()
	return db
}

// fill appends samples of all kinds from one hour to another, each series to the next minute.
func fill(t *testing.T, db *tsdb.DB, r *rand.Rand, from, to int64) {
	t.Helper()
	for at := began + from*hour; at < began+to*hour; at += 60_000 {
		app := db.Appender(t.Context())
		add := func(ls labels.Labels, at int64, v float64) storage.SeriesRef {
			ref, err := app.Append(0, ls, at, v)
			require.NoError(t, err)
			return ref
		}
		for i := range 5 {
			ref := add(labels.FromStrings("__name__", "a", "i", fmt.Sprint(i), "ü", "é"), at+int64(r.IntN(1000)), r.NormFloat64())
			if r.IntN(20) == 0 {
				_, err := app.AppendExemplar(ref, labels.EmptyLabels(), exemplar.Exemplar{Labels: labels.FromStrings("trace", fmt.Sprint(at)), Value: 1, Ts: at})
				require.NoError(t, err)
			}
		}
		if r.IntN(10) == 0 {
			add(labels.FromStrings("__name__", "gone"), at, math.Float64frombits(value.StaleNaN))
		}
		_, err := app.AppendHistogram(0, labels.FromStrings("__name__", "h"), at, tsdbutil.GenerateTestHistogram(at/60_000%50), nil)
		require.NoError(t, err)
		_, err = app.AppendHistogram(0, labels.FromStrings("__name__", "fh"), at, nil, tsdbutil.GenerateTestFloatHistogram(at/60_000%50))
		require.NoError(t, err)
		_, err = app.AppendHistogram(0, labels.FromStrings("__name__", "custom"), at, tsdbutil.GenerateTestCustomBucketsHistogram(at/60_000%50), nil)
		require.NoError(t, err)
		if late := at - hour - int64(r.IntN(3_000_000)); r.IntN(3) == 0 && late > began {
			add(labels.FromStrings("__name__", "late"), at, 1)
			add(labels.FromStrings("__name__", "late"), late, r.Float64())
		}
		require.NoError(t, app.Commit())
	}
}

// fixture makes a data folder with blocks, some of late samples, a checkpoint, logs, deletions in
// blocks and in the head, and returns what upstream finds in it, and found before the deletions.
func fixture(t *testing.T, dir string) (left, all samples) {
	t.Helper()
	r := rand.New(rand.NewPCG(1, 2))
	db := open(t, dir)
	fill(t, db, r, 0, 9)
	require.NoError(t, db.Compact(t.Context()))
	fill(t, db, r, 9, 13)
	require.NoError(t, db.CompactOOOHead(t.Context()))
	fill(t, db, r, 13, 17)
	require.NoError(t, db.Compact(t.Context()))
	fill(t, db, r, 17, 18)
	all = queried(t, db)
	for i, span := range [][2]int64{{3, 4}, {13, 16}, {17, 20}} { // in a block, across, in the head
		require.NoError(t, db.Delete(t.Context(), began+span[0]*hour, began+span[1]*hour, labels.MustNewMatcher(labels.MatchEqual, "i", fmt.Sprint(i))))
	}
	fill(t, db, r, 21, 22)
	require.NoError(t, db.Close())
	db = open(t, dir)
	defer db.Close()
	left = queried(t, db)
	for name, list := range left {
		maps.Copy(all[name], list)
	}
	return left, all
}

// TestFolder: the parts of a folder emit what upstream's storage finds in it.
//
//tier:long
func TestFolder(t *testing.T) {
	dir := t.TempDir()
	want, _ := fixture(t, dir)
	for _, must := range []string{"wal/checkpoint.*", "wbl/0*", "chunks_head/0*", "*/tombstones"} {
		found, err := filepath.Glob(filepath.Join(dir, must))
		require.NoError(t, err)
		require.NotEmpty(t, found, must)
	}
	got, exemplars, damage := emitted(t, dir, Options{})
	require.NoError(t, damage)
	require.NotZero(t, exemplars)
	requireSame(t, want, got)

	got, _, damage = emitted(t, dir, Options{Match: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "i", "3")}, Labels: labels.FromStrings("i", "x", "site", "s")})
	require.NoError(t, damage)
	requireSame(t, samples{`{__name__="a", i="3", site="s", "ü"="é"}`: want[`{__name__="a", i="3", "ü"="é"}`]}, got)
}

// TestInUse: a folder that a Prometheus has is refused, and one that is read is kept from it.
func TestInUse(t *testing.T) {
	dir := t.TempDir()
	db := open(t, dir)
	_, err := Open(dir, &Options{})
	require.ErrorIs(t, err, ErrInUse)
	require.NoError(t, db.Close())
	f, err := Open(dir, &Options{})
	require.NoError(t, err)
	require.NoError(t, f.Close())
	_, err = Open(filepath.Join(dir, "wal"), &Options{})
	require.ErrorIs(t, err, ErrNoData)
}

// TestDamage: what can be read of damaged files is, and nothing else.
//
//tier:long
func TestDamage(t *testing.T) {
	dir := t.TempDir()
	left, all := fixture(t, dir)
	count := func(s samples) (n int) {
		for _, x := range s {
			n += len(x)
		}
		return n
	}
	for _, c := range []struct {
		pattern string
		least   float64 // of the samples, that must be found
		allowed samples // the log has deletions too
	}{{"*/meta.json", 0.3, left}, {"*/index", 0.3, left}, {"*/chunks/000001", 0.9, left}, {"*/tombstones", 0.3, left}, {"wal/0*", 0.9, all}, {"wbl/0*", 0.9, left}} {
		t.Run(c.pattern, func(t *testing.T) {
			copied := t.TempDir()
			require.NoError(t, os.CopyFS(copied, os.DirFS(dir)))
			files, err := filepath.Glob(filepath.Join(copied, c.pattern))
			require.NoError(t, err)
			file := slices.MaxFunc(files, func(a, b string) int { return cmp.Compare(fileSize(a), fileSize(b)) })
			b, err := os.ReadFile(file)
			require.NoError(t, err)
			middle := len(bytes.TrimRight(b, "\x00")) / 2
			for i := range min(16, middle) {
				b[middle+i] ^= 0x5a
			}
			require.NoError(t, os.WriteFile(file, b, 0o600))
			got, _, damage := emitted(t, copied, Options{})
			require.ErrorIs(t, damage, transfer.ErrDamaged)
			require.GreaterOrEqual(t, float64(count(got)), c.least*float64(count(left)))
			for name, list := range got {
				for at, v := range list {
					require.Equal(t, c.allowed[name][at], v, "%s at %d", name, at)
				}
			}
		})
	}
}

//tier:long
func TestMissingFilesAreReported(t *testing.T) {
	dir := t.TempDir()
	fixture(t, dir)
	firstMatch := func(dir, pattern string) string {
		files, err := filepath.Glob(filepath.Join(dir, pattern))
		require.NoError(t, err)
		return files[0]
	}
	for name, change := range map[string]func(dir string) error{
		"block index":                  func(dir string) error { return os.Remove(firstMatch(dir, "*/index")) },
		"segment after the checkpoint": func(dir string) error { return os.Remove(firstMatch(dir, "wal/0*")) },
		"gap between segments":         func(dir string) error { return os.WriteFile(filepath.Join(dir, "wal", "00000999"), nil, 0o600) },
	} {
		copied := t.TempDir()
		require.NoError(t, os.CopyFS(copied, os.DirFS(dir)))
		require.NoError(t, change(copied))
		_, _, err := emitted(t, copied, Options{})
		require.ErrorIs(t, err, transfer.ErrDamaged, name)
	}
}
