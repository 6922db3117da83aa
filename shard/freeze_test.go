package shard

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/strandline-db/strandline/shard/model"
)

// TestSortByKey has keys of more labels than one rank holds, keys that begin with others, and series that
// have had several numbers.
func TestSortByKey(t *testing.T) {
	rng, h := rand.New(rand.NewPCG(1, 1)), newHead(&Symbols{})
	for range 3000 {
		var key []byte
		for i := range 1 + rng.IntN(30) {
			value := "b"
			if rng.IntN(12) == 0 {
				value = strings.Repeat("a", 1+70*rng.IntN(4))
			}
			key = model.AppendKeyLabel(key, fmt.Sprintf("l%02d", i), value)
		}
		s := insertSeries(h, key)
		h.addFloatLocked(s, 1, 1, 0)
		h.removeLocked([]uint32{s.no})
	}
	c := h.freeze()
	c.sortByKey()
	if len(c.series) != 3000 || !slices.IsSortedFunc(c.series, func(a, b frozenSeries) int {
		return cmp.Or(bytes.Compare(c.keys.Append(nil, a.key), c.keys.Append(nil, b.key)), cmp.Compare(a.no, b.no))
	}) {
		t.Errorf("%d series, not in order", len(c.series))
	}
}
