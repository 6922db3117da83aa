package bucket

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestMarks(t *testing.T) {
	key, marks := Key{Store: NewID(), Kind: KindMarks, Seq: 3, ID: NewID()}, Marks{2: 3, 1 << 60: 1}
	parsed, _ := ParseKey(key.String())
	require.Equal(t, key, parsed)
	b := marks.Encode()
	require.Equal(t, "534c474d"+"020000000000000003000000"+"000000000000001001000000", hex.EncodeToString(b[:len(b)-4]))
	got, err := DecodeMarks(key, b)
	require.NoError(t, err)
	require.Equal(t, marks, got)
	for i := range b {
		_, truncated := DecodeMarks(key, b[:i])
		b[i]++
		_, changed := DecodeMarks(key, b)
		b[i]--
		require.True(t, model.IsDamage(truncated) && model.IsDamage(changed), "byte %d", i)
	}
}

func FuzzDecodeMarks(f *testing.F) {
	f.Add(Marks{1: 2}.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if marks, err := DecodeMarks(Key{}, b); err == nil {
			again, err := DecodeMarks(Key{}, marks.Encode())
			require.NoError(t, err)
			require.Equal(t, marks, again)
		}
	})
}
