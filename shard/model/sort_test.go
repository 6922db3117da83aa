package model

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"
)

// numberedSeries has only a cursor, so using its key panics.
type numberedSeries struct {
	Series
	cursor KeyCursor
}

func (s *numberedSeries) KeyCursor() KeyCursor { return s.cursor }

// numbered returns a series whose labels are appended to a dictionary.
func numbered(ls labels.Labels, dictionary *[]string) Series {
	var numbers []byte
	ls.Range(func(l labels.Label) {
		numbers = binary.AppendUvarint(numbers, uint64(len(*dictionary)))
		*dictionary = append(*dictionary, string(AppendKeyLabel(nil, l.Name, l.Value)))
	})
	return &numberedSeries{cursor: NewNumberedKeyCursor(numbers, dictionary)}
}

// TestSortSeriesOrdersByLabels compares the order with Prometheus' for a mix of canonical and numbered keys. Some are
// equal, and some are prefixes of others.
func TestSortSeriesOrdersByLabels(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	names := []string{"__name__", "a", "a\x00", "annotation_one", "annotation_two", "id", "pod"}
	prefixes := []string{"", "pod-", "/kubepods/burstable/", strings.Repeat("x", 130)}

	for range 300 {
		omit := rng.Float64() * rng.Float64()
		variety := 1 + rng.IntN(len(prefixes))
		var dictionaries [2][]string
		var list []Series
		var want []labels.Labels
		for range rng.IntN(400) {
			key := []byte{}
			for k, name := range names {
				if rng.Float64() >= omit {
					value := prefixes[(k+rng.IntN(variety))%len(prefixes)] + "a\x00b"[:1+rng.IntN(min(k+1, 3))]
					key = AppendKeyLabel(key, name, value)
				}
			}

			want = append(want, KeyLabels(key))
			if source := rng.IntN(3); source < len(dictionaries) {
				list = append(list, numbered(KeyLabels(key), &dictionaries[source]))
			} else {
				list = append(list, &numberedSeries{cursor: NewKeyCursor(key)})
			}
		}

		slices.SortFunc(want, labels.Compare)
		SortSeries(list)
		for i, s := range list {
			require.Zero(t, labels.Compare(want[i], s.KeyCursor().Labels()), "series %d of %d", i, len(list))
		}
	}
}

// FuzzKeyCursor checks that a cursor splits any bytes into parts, and a canonical key into its labels.
func FuzzKeyCursor(f *testing.F) {
	f.Add(AppendKey(nil, labels.FromStrings("a", "b", "long", strings.Repeat("x", 200))))
	f.Add([]byte{0x0a, 0x7f})
	f.Fuzz(func(t *testing.T, key []byte) {
		cursor := NewKeyCursor(key)
		var parts []string
		for label := cursor.Next(); label != ""; label = cursor.Next() {
			parts = append(parts, label)
		}
		require.Equal(t, string(key), strings.Join(parts, ""))

		ls := NewKeyCursor(key).Labels()
		if CheckKey(key) == nil {
			require.Len(t, parts, ls.Len())
			require.Equal(t, key, AppendKey(nil, ls))
		}
	})
}
