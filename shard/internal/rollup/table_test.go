package rollup

import (
	"math"
	"os"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/value"
)

// tableOf returns an encoded table and its samples, or nil if a table cannot hold them.
func tableOf(seed uint64) (encoded []byte, ts []int64, vs []float64) {
	ts, vs = samples(seed)
	for i, v := range vs {
		if value.IsStaleNaN(v) {
			vs[i] = 0
		}
	}
	shape, ok := ShapeOf(ts, vs, halfHour)
	if !ok {
		return nil, nil, nil
	}
	w := TableWriter{Grid: halfHour}
	w.Add(ts, vs, shape)
	return w.Encode(nil), ts, vs
}

func checkTable(t *testing.T, encoded []byte, ts []int64, vs []float64) {
	t.Helper()
	var tb Table
	if err := tb.Open(encoded); err != nil {
		t.Fatal(err)
	}
	for row, last := range tb.Times() {
		line := Line(last, halfHour)
		n := upTo(ts, line)
		recent := min(upTo(ts, line-Recent), n-1)
		sum := 0.0
		for _, v := range vs[:n] {
			sum += v - vs[n-1]
		}
		got := []float64{float64(last), float64(tb.Ints(Count)[row]), float64(tb.Ints(RecentCount)[row]), float64(tb.Ints(Excess)[row]),
			tb.Values(Last)[row], tb.Values(Min)[row], tb.Values(Max)[row], tb.Values(RecentMin)[row], tb.Values(RecentMax)[row]}
		want := []float64{float64(ts[n-1]), float64(n), float64(n - upTo(ts, line-Recent)), sum * float64(tb.Ints(HasSum)[row]),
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
	tables := 0
	for seed := range uint64(150) {
		if encoded, ts, vs := tableOf(seed); encoded != nil {
			checkTable(t, encoded, ts, vs)
			tables++
		}
	}
	if tables < 50 {
		t.Errorf("only %d series fit a table", tables)
	}
	for _, v := range []float64{math.NaN(), math.Copysign(0, -1)} {
		if _, ok := ShapeOf([]int64{1}, []float64{v}, halfHour); ok {
			t.Errorf("a table accepts %v", v)
		}
	}
}

// The golden file is never replaced: it must remain readable.
func TestGoldenTable(t *testing.T) {
	const name = "testdata/v1.table"
	var encoded []byte
	var ts []int64
	var vs []float64
	for seed := uint64(4); encoded == nil; seed++ {
		encoded, ts, vs = tableOf(seed)
	}
	b, err := os.ReadFile(name)
	if os.IsNotExist(err) && *rewrite {
		b, err = encoded, os.WriteFile(name, encoded, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	checkTable(t, b, ts, vs)
}

func FuzzTable(f *testing.F) {
	for seed := range uint64(8) {
		encoded, _, _ := tableOf(seed)
		f.Add(encoded)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var tb Table
		if tb.Open(b) != nil {
			return
		}
		lengths := []int{len(tb.Times())}
		for i := range numInts {
			lengths = append(lengths, len(tb.Ints(i)))
		}
		for role := range Last + Role(tb.Depth) {
			lengths = append(lengths, len(tb.Values(role)), len(tb.Offsets(role)))
		}
		if slices.Min(lengths) != tb.Rows || slices.Max(lengths) != tb.Rows {
			t.Fatalf("a table of %d rows has columns of lengths %v", tb.Rows, lengths)
		}
	})
}
