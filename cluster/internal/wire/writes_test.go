package wire

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard"
)

func TestWritesFormat(t *testing.T) {
	writes := []Write{{Group: 1, Term: 2, Number: 3, Abbreviated: true, Op: []byte("op")}, {Group: 4, Op: []byte("x")}}
	encoded := []byte("\x09\x02" + "\x01\x02\x03\x01\x02op" + "\x04\x00\x00\x00\x01x")
	require.Equal(t, encoded, PutWrites(nil, 9, writes, Protocol{Version: 3}))
	life, got, acceptsIrregular := Decode(encoded).Writes()
	require.EqualValues(t, 9, life)
	require.Equal(t, writes, got)
	require.False(t, acceptsIrregular)

	encoded = []byte("\x09\x02" + "\x01\x02\x03\x01\x03\x00op" + "\x04\x00\x00\x00\x02\x00x" + "\x01\x01")
	require.Equal(t, encoded, PutWrites(nil, 9, writes, Protocol{Version: 4}))
	_, got, acceptsIrregular = Decode(encoded).Writes()
	require.Equal(t, writes, got)
	require.True(t, acceptsIrregular)

	results := []WriteResult{
		{Status: WriteResend, Unknown: []int{0, 5}},
		{Status: WriteApplied, Index: 7, Result: shard.Result{Refused: []shard.Refusal{{Series: 3, Gone: true}}, Shards: 8}},
		{Status: WriteFailed, ErrorCode: 2, ErrorText: "no"},
		{Status: WriteApplied, Index: 8, Result: shard.Result{Irregular: []shard.Irregular{{Series: 1, How: 1}, {Series: 4, How: 3}}}},
	}
	encoded = []byte("\x04" + "\x00\x02\x00\x05" + "\x01\x06\x07\x01\x03\x01\x00\x08" + "\x02\x02\x02no" + "\x03\x02\x05\x0f\x03\x08\x00\x00")
	require.Equal(t, encoded, PutWriteResults(nil, results))
	require.Equal(t, results, Decode(encoded).WriteResults())
}

func FuzzWrites(f *testing.F) {
	f.Add(PutWrites(nil, 9, []Write{{Group: 1, Term: 2, Number: 3, Abbreviated: true, Op: []byte("op")}}, Protocol{Version: ProtocolVersion}))
	f.Fuzz(func(t *testing.T, b []byte) {
		d := Decode(b)
		life, writes, _ := d.Writes()
		if d.End() == nil {
			_, again, _ := Decode(PutWrites(nil, life, writes, Protocol{})).Writes()
			require.Equal(t, writes, again)
		}
	})
}

func FuzzWriteResults(f *testing.F) {
	f.Add([]byte("\x01\x03\x02\x05\x0f\x03\x08\x00\x00"))
	f.Add(PutWriteResults(nil, []WriteResult{{Unknown: []int{1}}, {Status: WriteApplied, Index: 7}, {Status: WriteFailed, ErrorText: "no"}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		d := Decode(b)
		results := d.WriteResults()
		if d.End() == nil {
			require.Equal(t, results, Decode(PutWriteResults(nil, results)).WriteResults())
		}
	})
}

func FuzzProtocol(f *testing.F) {
	f.Add([]byte{})
	f.Add(append(PutProtocol(nil, Protocol{Version: 2, Secret: []byte("secret")}), "a later field"...))
	f.Fuzz(func(t *testing.T, b []byte) {
		d := Decode(b)
		p := d.Protocol()
		if d.Bad {
			require.Zero(t, p)
		} else {
			require.Equal(t, p, Decode(PutProtocol(nil, p)).Protocol())
		}
	})
}
