package header

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestDecode(t *testing.T) {
	f := Format{Name: "test file", Magic: "TEST", Newest: 2}
	b := f.Encode(2, []byte("body"))
	body, err := f.Decode("p", append(slices.Clone(b), "rest"...))
	require.NoError(t, err)
	require.Equal(t, "body", string(body))
	for i := range b {
		flipped := slices.Clone(b)
		flipped[i] ^= 0x10
		_, err := f.Decode("p", flipped)
		require.Equal(t, i/4 == 1, errors.Is(err, model.ErrVersion), "byte %d: %v", i, err)
		require.Equal(t, i/4 != 1, model.IsDamage(err), "byte %d: %v", i, err)
		_, err = f.Decode("p", b[:i])
		require.True(t, model.IsDamage(err), "%d bytes: %v", i, err)
	}
}

func TestDecodeFile(t *testing.T) {
	f := Format{Name: "test file", Magic: "TEST", Newest: 2, Invalid: errors.New("invalid")}
	b := f.Encode(2, []byte("body"))
	body, err := f.DecodeFile("p", b)
	require.NoError(t, err)
	require.Equal(t, "body", string(body))
	corrupt := [][]byte{append(slices.Clone(b), 0)}
	for i := range b {
		flipped := slices.Clone(b)
		flipped[i] ^= 0x10
		corrupt = append(corrupt, flipped, b[:i])
	}
	for _, b := range corrupt {
		_, err := f.DecodeFile("p", b)
		require.ErrorIs(t, err, f.Invalid)
		require.True(t, model.IsDamage(err), "%q: %v", b, err)
	}
	_, err = f.DecodeFile("p", f.Encode(3, []byte("body")))
	require.ErrorIs(t, err, model.ErrVersion)
	require.ErrorContains(t, err, "unsupported version 3")
}

func FuzzDecode(f *testing.F) {
	format := Format{Name: "test file", Magic: "TEST", Newest: 1}
	f.Add(format.Encode(1, []byte("body")))
	f.Fuzz(func(t *testing.T, b []byte) {
		if body, err := format.Decode("p", b); err == nil {
			require.True(t, bytes.HasPrefix(b, format.Encode(1, body)))
		}
	})
}
