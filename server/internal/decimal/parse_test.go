package decimal

import (
	"math"
	"math/rand/v2"
	"regexp"
	"strconv"
	"testing"
)

var (
	floatForm = regexp.MustCompile(`^-?\d+(\.\d+)?([eE][-+]?\d+)?`)
	intForm   = regexp.MustCompile(`^-?\d+`)
)

func checkParsing(t *testing.T, s string) {
	t.Helper()
	start := floatForm.FindString(s)
	want, err := strconv.ParseFloat(start, 64)
	got, size, ok := LeadingFloat(s)
	if ok != (err == nil) || size != len(start) || ok && math.Float64bits(got) != math.Float64bits(want) {
		t.Fatalf("LeadingFloat(%q) = %v, %d, %t; want %v, %d, %v", s, got, size, ok, want, len(start), err)
	}

	start = intForm.FindString(s)
	wantInt, err := strconv.ParseInt(start, 10, 64)
	gotInt, size, ok := LeadingInt(s)
	if ok != (err == nil) || size != len(start) || ok && gotInt != wantInt {
		t.Fatalf("LeadingInt(%q) = %v, %d, %t; want %v, %d, %v", s, gotInt, size, ok, wantInt, len(start), err)
	}
}

func FuzzParsingMatchesStrconv(f *testing.F) {
	for _, s := range []string{"", "-", "-0", "1.", ".5", "1e", "1e+", "1e999", "1e-00001", "0.1e23", "9007199254740993", "9007199254740993.0",
		"-9223372036854775808", "9223372036854775808", "18446744073709551617", "1234567:", "1234567/", "12345678\xff"} {
		f.Add(s)
	}
	f.Fuzz(checkParsing)
}

func TestParsingMatchesStrconv(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		v := r.NormFloat64() * math.Pow10(r.IntN(60)-30)
		checkParsing(t, strconv.FormatFloat(v, "efg"[r.IntN(3)], r.IntN(20)-1, 64)+",1234567")
		checkParsing(t, strconv.FormatInt(int64(r.Uint64())>>r.IntN(64), 10))
	}
}
