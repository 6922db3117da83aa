package rollup

import (
	"encoding/binary"
	"math"
	"os"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/chunk"
)

// timeTable is a TimeSource with one time table.
type timeTable []byte

func (b timeTable) TimeTable(_, _ uint32) ([]byte, error) { return b, nil }

// withoutStaleMarkers returns the samples of a seed, with 0 for stale markers.
func withoutStaleMarkers(seed uint64) ([]int64, []float64) {
	ts, vs := samples(seed)
	for i, v := range vs {
		if value.IsStaleNaN(v) {
			vs[i] = 0
		}
	}
	return ts, vs
}

// newWriter returns an empty writer for some timestamps.
func newWriter(ts []int64) *TableWriter {
	shape, _ := ShapeOf(ts, halfHour)
	w := &TableWriter{Grid: halfHour}
	w.Reset(shape.Depth)
	return w
}

// standaloneTables returns the tables of version 1 that release 0.8.0 has written for withoutStaleMarkers, by seed. A table
// is empty if that version cannot hold the samples.
func standaloneTables(t testing.TB) (tables [][]byte) {
	t.Helper()
	b, err := os.ReadFile("testdata/v1.tables")
	if err != nil {
		t.Fatal(err)
	}

	for len(b) > 0 {
		size, prefix := binary.Uvarint(b)
		end := prefix + int(size)
		tables = append(tables, b[prefix:end:end])
		b = b[end:]
	}
	return tables
}

// tableOf returns a table of version 2 and its time table.
func tableOf(ts []int64, vs []float64) ([]byte, timeTable) {
	w := newWriter(ts)
	w.Add(ts, vs, math.MaxInt)
	return w.EncodeValues(w.EncodeHeader(nil, TimesRef{})), w.EncodeTimes(nil)
}

func checkTable(t *testing.T, encoded []byte, times timeTable, ts []int64, vs []float64) {
	t.Helper()
	var tb Table
	if err := tb.Open(encoded, times); err != nil {
		t.Fatal(err)
	}
	tb.SetChunk(0, tb.Rows, new(chunk.StatsOf(vs)))
	for row, last := range tb.Times() {
		line := Line(last, halfHour)
		n := upTo(ts, line)
		if raw := tb.RawBuckets(row, row+1); len(raw) > 0 {
			gotT, gotV := tb.Samples(&raw[0])
			sameBits := func(a, b float64) bool { return math.Float64bits(a) == math.Float64bits(b) }
			if !slices.Equal(gotT, ts[:n]) || !slices.EqualFunc(gotV, vs[:n], sameBits) {
				t.Fatalf("raw row %d has the samples %v, %v", row, gotT, gotV)
			}
			ts, vs = ts[n:], vs[n:]
			continue
		}
		recent := min(upTo(ts, line-Recent), n-1)
		sum := 0.0
		for _, v := range vs[:n] {
			sum += v - vs[n-1]
		}
		if tb.Ints(HasSum)[row] == 0 {
			sum = 0
		}
		got := []float64{float64(last), float64(tb.Ints(Count)[row]), float64(tb.Ints(RecentCount)[row]), float64(tb.Ints(Excess)[row]),
			tb.Values(Last)[row], tb.Values(Min)[row], tb.Values(Max)[row], tb.Values(RecentMin)[row], tb.Values(RecentMax)[row]}
		want := []float64{float64(ts[n-1]), float64(n), float64(n - upTo(ts, line-Recent)), sum,
			vs[n-1], slices.Min(vs[:n]), slices.Max(vs[:n]), slices.Min(vs[recent:n]), slices.Max(vs[recent:n])}
		indexes := map[Role]int{First: 0, RecentFirst: recent}
		for k := 1; k < tb.Depth; k++ {
			indexes[Last+Role(k)] = max(n-1-k, 0)
		}
		for role, i := range indexes {
			got, want = append(got, float64(line+tb.Offsets(role)[row]), tb.Values(role)[row]), append(want, float64(ts[i]), vs[i])
		}
		if !slices.Equal(got, want) || n-upTo(ts, line-Tail) > tb.Depth {
			t.Fatalf("row %d, depth %d:\n got %v\nwant %v", row, tb.Depth, got, want)
		}
		ts, vs = ts[n:], vs[n:]
	}
	if len(ts) > 0 || tb.Err() != nil {
		t.Fatalf("%d samples are in no row: %v", len(ts), tb.Err())
	}
}

func TestTable(t *testing.T) {
	standalone := 0
	oldTables := standaloneTables(t)
	for seed := range uint64(150) {
		ts, vs := samples(seed)
		for i, v := range vs {
			if math.IsNaN(v) && !value.IsStaleNaN(v) { // Package reduce tests these.
				vs[i] = 1
			}
		}
		encoded, times := tableOf(ts, vs)
		checkTable(t, encoded, times, ts, vs)

		ts, vs = withoutStaleMarkers(seed)
		if encoded := oldTables[seed]; len(encoded) > 0 {
			checkTable(t, encoded, nil, ts, vs)
			standalone++
		}
	}
	if standalone < 50 {
		t.Errorf("only %d series fit a table of version 1", standalone)
	}
}

func TestConstantTableHasOnlyHeader(t *testing.T) {
	ts, vs := samples(1)
	for i := range vs {
		vs[i] = 42
	}
	encoded, times := tableOf(ts, vs)
	checkTable(t, encoded, times, ts, vs)
	if len(encoded) > 6 {
		t.Errorf("the table has %d bytes", len(encoded))
	}
}

// goldenBytes returns a file in testdata. It is never replaced, because it must remain readable.
func goldenBytes(t *testing.T, name string, current []byte) []byte {
	t.Helper()
	b, err := os.ReadFile(name)
	if os.IsNotExist(err) && *rewrite {
		b, err = current, os.WriteFile(name, current, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestGoldenTable(t *testing.T) {
	ts, vs := withoutStaleMarkers(5)
	checkTable(t, goldenBytes(t, "testdata/v1.table", nil), nil, ts, vs)

	vs[len(vs)/2] = math.Float64frombits(value.StaleNaN)
	encoded, times := tableOf(ts, vs)
	checkTable(t, goldenBytes(t, "testdata/v2.table", encoded), goldenBytes(t, "testdata/v2.times", times), ts, vs)
}

func FuzzTable(f *testing.F) {
	oldTables := standaloneTables(f)
	for seed := range uint64(8) {
		encoded, times := tableOf(samples(seed))
		f.Add(encoded, []byte(times))
		f.Add(oldTables[seed], []byte(nil))
	}
	f.Fuzz(func(t *testing.T, b, times []byte) {
		var tb Table
		if tb.Open(b, timeTable(times)) != nil {
			return
		}
		tb.SetChunk(0, tb.Rows, &chunk.Stats{})
		lengths := []int{len(tb.Times())}
		for i := range numInts {
			lengths = append(lengths, len(tb.Ints(i)))
		}
		for role := range Last + Role(tb.Depth) {
			lengths = append(lengths, len(tb.Values(role)), len(tb.Offsets(max(role, First))))
		}
		if slices.Min(lengths) != tb.Rows || slices.Max(lengths) != tb.Rows {
			t.Fatalf("a table of %d rows has columns of lengths %v", tb.Rows, lengths)
		}
		for _, raw := range tb.RawBuckets(0, tb.Rows) {
			if ts, vs := tb.Samples(&raw); len(ts) != len(vs) || len(ts) == 0 && tb.Err() == nil {
				t.Fatalf("a raw bucket has %d timestamps and %d values", len(ts), len(vs))
			}
		}
	})
}

func BenchmarkTableWriter(b *testing.B) {
	ts, vs := samples(4)
	w := newWriter(ts)
	var buf []byte
	for b.Loop() {
		w.Reset(w.Depth())
		w.Add(ts, vs, math.MaxInt)
		buf = w.EncodeValues(buf[:0])
	}
}
