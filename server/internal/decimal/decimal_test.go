package decimal

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

// checkFormats compares the text of each function with that of strconv, after a prefix that must not change.
func checkFormats(t *testing.T, f float64) {
	const prefix = "1.0"
	bits := int64(math.Float64bits(f))
	for _, c := range []struct {
		got  []byte
		want string
	}{
		{AppendFixed([]byte(prefix), f), strconv.FormatFloat(f, 'f', -1, 64)},
		{AppendGeneral([]byte(prefix), f), strconv.FormatFloat(f, 'g', -1, 64)},
		{AppendInt([]byte(prefix), bits), strconv.FormatInt(bits, 10)},
		{AppendInts([]byte(prefix), []int64{bits, bits, bits + 1, bits >> 20, bits >> 40}), fmt.Sprintf("%d,%d,%d,%d,%d", bits, bits, bits+1, bits>>20, bits>>40)},
	} {
		if string(c.got) != prefix+c.want {
			t.Fatalf("the value with the bits %#x: got %s, want %s", bits, c.got, prefix+c.want)
		}
	}
}

func FuzzFormats(f *testing.F) {
	for _, v := range []float64{0, 1e-6, 1e-4, 0.5, 1e6, 1_500_000, 1_000_000.5, 1e15, 1 << 53, 1e21, math.Inf(1), math.NaN()} {
		for _, near := range []float64{math.Nextafter(v, 0), v, math.Nextafter(v, math.Inf(1))} {
			f.Add(near)
			f.Add(-near)
		}
	}
	f.Fuzz(checkFormats)
}

func TestFormatsOfRandomValues(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		v := r.NormFloat64() * math.Pow10(r.IntN(26)-8)
		checkFormats(t, v)
		checkFormats(t, math.Round(v))
		checkFormats(t, math.Round(v)/100)
		checkFormats(t, math.Round(v)*1000)
	}
}

func BenchmarkAppendGeneral(b *testing.B) {
	values := []float64{0, 17, 0.25, 12345.67, 1.0 / 3, 8_589_934_592, 123_456_789.5}
	var text []byte
	for i := 0; b.Loop(); i++ {
		text = AppendGeneral(text[:0], values[i%len(values)])
	}
}
