package shard

import (
	"bytes"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func keysNamed(names ...string) (keys [][]byte) {
	for _, name := range names {
		keys = append(keys, model.AppendKey(nil, labels.FromStrings("__name__", name)))
	}
	return keys
}

// headWithSeries returns a shard without files, whose series have the numbers 1, 2, ...
func headWithSeries(t testing.TB, names ...string) *Shard {
	s := &Shard{head: newHead(&Symbols{})}
	_, err := s.Apply(1, append(PayloadHeader(nil), earlier(keysNamed(names...), 0, 0)...))
	require.NoError(t, err)
	return s
}

// A translated operation has the same bytes as one that is encoded on a replica.
func TestTranslateEqualsEncode(t *testing.T) {
	s := headWithSeries(t, "a", "b", "evicted")
	_, err := s.Apply(2, AppendDropOp(PayloadHeader(nil), []uint32{3}))
	require.NoError(t, err)

	b, limits := &model.Batch{}, &Limits{MaxT: 1000, MaxSeries: 300}
	var items []Item
	for i, key := range keysNamed("b", "new", "a", "evicted", "b") {
		at := int64(100 - i)
		b.Series = append(b.Series, model.BatchSeries{Key: key, From: i, To: i + 1, EFrom: i, ETo: i + 1})
		b.T, b.V, b.ST = append(b.T, at), append(b.V, float64(i)), append(b.ST, int64(i))
		b.Exemplars = append(b.Exemplars, model.Exemplar{T: at, Labels: key})
		items = append(items, Item{Series: i, Hash: model.HashKey(key), Key: key})
	}
	var remote, lagging, local Op
	remote.Add(b, items, limits)
	headWithSeries(t, "a").Encode(&lagging, b, items, limits)
	s.Encode(&local, b, items, limits)
	require.Less(t, len(local.Bytes(limits)), len(lagging.Bytes(limits)))
	for _, o := range []*Op{&remote, &lagging, &local} {
		op := bytes.Clone(o.Bytes(limits))
		require.Equal(t, local.Bytes(limits), s.Translate(op))
		require.Equal(t, o.Bytes(limits), op, "the argument was modified")
	}
}

// The number of an evicted series is rejected, even if another series has been created since.
func TestTranslatedSeriesIsEvicted(t *testing.T) {
	s := headWithSeries(t, "a", "b")
	op, eviction := s.Translate(earlier(keysNamed("a", "b"), 0, 0)), AppendDropOp(nil, []uint32{2})
	require.True(t, Evicts(eviction))
	require.False(t, Evicts(op))
	results, err := s.Apply(2, bytes.Join([][]byte{PayloadHeader(nil), eviction, earlier(keysNamed("c"), 0, 0), op}, nil))
	require.NoError(t, err)
	require.Equal(t, []Result{{}, {}, {Refused: []Refusal{{Series: 1, Gone: true}}}}, results)
}

// FuzzTranslate checks that the translation changes neither the result of a write nor what it stores.
func FuzzTranslate(f *testing.F) {
	valid := earlier(keysNamed("b", "new", "a"), 100, 100)
	for _, op := range [][]byte{nil, valid, valid[:len(valid)-1], valid[:8], AppendCutOp(nil, 5), {opWrite, 0, 200, 1}} {
		f.Add(op)
	}
	f.Fuzz(func(t *testing.T, op []byte) {
		plain, translated := headWithSeries(t, "a", "b"), headWithSeries(t, "a", "b")
		want, wantErr := plain.Apply(2, append(PayloadHeader(nil), op...))
		got, err := translated.Apply(2, append(PayloadHeader(nil), translated.Translate(op)...))
		require.Equal(t, wantErr, err)
		if err == nil { // a malformed entry stops the node
			require.Equal(t, want, got)
			require.Equal(t, plain.head.stats().Counts, translated.head.stats().Counts)
		}
	})
}
