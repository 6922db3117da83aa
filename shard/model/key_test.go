package model

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
)

// TestPairHash: series that differ in one label only have one hash, whichever place the
// label has among the others, and that of the series without it.
func TestPairHash(t *testing.T) {
	for _, name := range []string{"AAA", "__replica__", "job", "zone"} {
		hash := func(ls labels.Labels) uint64 {
			key := AppendKey(nil, ls)
			return PairHash(key, HashKey(key), name)
		}
		without := labels.FromStrings("__name__", "up", "instance", "i", "m", "x")
		want := HashKey(AppendKey(nil, without))
		b := labels.NewBuilder(without)
		for _, value := range []string{"", "a", "b", "a much longer value than the others"} {
			ls := b.Set(name, value).Labels()
			if got := hash(ls); got != want {
				t.Errorf("%s: %x, want %x", ls, got, want)
			}
			if got := AppendKeyWithout(nil, AppendKey(nil, ls), name); string(got) != string(AppendKey(nil, without)) {
				t.Errorf("%s without %s: %q", ls, name, got)
			}
		}
		if hash(labels.FromStrings("__name__", "up", "instance", "j")) == want {
			t.Error("another series has the same hash")
		}
	}
}

func BenchmarkPairHash(b *testing.B) {
	key := AppendKey(nil, labels.FromStrings("__name__", "node_cpu_seconds_total", "__replica__", "a", "cpu", "3", "instance", "host-17:9100", "job", "node", "mode", "idle"))
	var sum uint64
	for b.Loop() {
		sum += PairHash(key, 1, "__replica__")
	}
	plain := AppendKeyWithout(nil, key, "__replica__")
	b.Run("absent", func(b *testing.B) {
		for b.Loop() {
			sum += PairHash(plain, 1, "__replica__")
		}
	})
	_ = sum
}

func BenchmarkHashKey(b *testing.B) {
	key := AppendKey(nil, labels.FromStrings("__name__", "node_cpu_seconds_total", "cpu", "3", "instance", "host-17:9100", "job", "node", "mode", "idle"))
	var sum uint64
	for b.Loop() {
		sum += HashKey(key)
	}
	_ = sum
}

// TestCompareKeys compares the order of keys with that of the labels, which come back as they were.
func TestCompareKeys(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	word := func() string {
		w := []string{"a", "b", "a\x00", "é", "zone", strings.Repeat("a", 126+rng.IntN(4)), fmt.Sprint(rng.IntN(120))}[rng.IntN(7)]
		return w + strings.Repeat("x", rng.IntN(3))
	}
	var all []labels.Labels
	for i := range 400 {
		b := labels.NewBuilder(labels.EmptyLabels())
		if i >= 100 { // what many series have in common
			b.Set("A", "a metric").Set("B", "host-"+word())
		}
		for range 1 + rng.IntN(4) {
			b.Set(word(), word())
		}
		all = append(all, b.Labels())
	}
	var list []Series
	for _, ls := range all {
		list = append(list, NewSeries(ls, nil))
	}
	for _, from := range []int{0, 100, 200, 390, 398, 400} {
		some := slices.Clone(list[from:])
		SortSeries(some)
		if !slices.IsSortedFunc(some, func(a, b Series) int { return labels.Compare(KeyLabels(a.Key()), KeyLabels(b.Key())) }) {
			t.Errorf("series from %d on are not in order", from)
		}
	}
	sign := func(x int) int { return min(1, max(-1, x)) }
	for _, a := range all {
		key := AppendKey(nil, a)
		if got := KeyLabels(key); !labels.Equal(got, a) {
			t.Fatalf("%s became %s", a, got)
		}
		for _, b := range all {
			if got, want := CompareKeys(key, AppendKey(nil, b)), labels.Compare(a, b); sign(got) != sign(want) {
				t.Fatalf("%s and %s: %d, want %d", a, b, got, want)
			}
		}
	}
}

// BenchmarkSortSeries sorts the series of one metric of many, as they lie in memory.
func BenchmarkSortSeries(b *testing.B) {
	var list []Series
	for i := range 1_000_000 {
		s := &numberedSeries{cursor: NewKeyCursor(AppendKey(nil, labels.FromStrings("__name__", fmt.Sprint("metric_", i%50), "env", "prod", "instance",
			fmt.Sprintf("host-%05d.example.net:9100", i/500), "job", "node", "mode", fmt.Sprint(i/50%10))))}
		if i%50 == 7 {
			list = append(list, s)
		}
	}
	rand.New(rand.NewPCG(1, 1)).Shuffle(len(list), func(i, k int) { list[i], list[k] = list[k], list[i] })
	for b.Loop() {
		SortSeries(slices.Clone(list))
	}
}

// TestNextKeyLabelOfCorruptKeys changes each byte of a short label, and compares with decoding field by field.
func TestNextKeyLabelOfCorruptKeys(t *testing.T) {
	valid := AppendKey(nil, labels.FromStrings("a", "bc", "d", strings.Repeat("\x12", 300)))
	for i := range 9 {
		for b := range 256 {
			for _, length := range []int{5, 8, 9, len(valid)} {
				key := slices.Clone(valid)
				key[i] = byte(b)
				body, wantRest, ok1 := keyField(key[:length], 0x0a)
				wantName, body, ok2 := keyField(body, 0x0a)
				wantValue, body, ok3 := keyField(body, 0x12)
				name, value, rest, ok := NextKeyLabel(key[:length])
				if ok != (ok1 && ok2 && ok3 && len(body) == 0) ||
					ok && !(slices.Equal(name, wantName) && slices.Equal(value, wantValue) && slices.Equal(rest, wantRest)) {
					t.Fatalf("%q: got %q, %q, %v", key[:length], name, value, ok)
				}
			}
		}
	}
}
