package shard

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestStateIsImmutable applies every kind of operation that changes the state, and checks that the
// snapshots taken before it keep their contents.
func TestStateIsImmutable(t *testing.T) {
	encode := func(st logState) string {
		b, err := json.Marshal([]any{st.cut, st.retention, st.keeps, st.deletes, st.purge, st.dedups, st.seals})
		require.NoError(t, err)
		return string(b)
	}
	h := newHead(&Symbols{})
	states, want := []logState{h.state()}, []string{encode(h.state())}
	for i, op := range [][]byte{
		AppendSealOp(nil, 0, dayMillis-1),
		appendAdoptOp(nil, 1, nil),
		AppendSealOp(nil, dayMillis, 2*dayMillis-1),
		AppendUnsealOp(nil, Seal{Index: 1, Adopted: 2}),
		AppendDedupOp(nil, dayMillis, "replica"),
		AppendDownsampleOp(AppendDedupOp(nil, 2*dayMillis, "replica"), Cutoffs{{T: dayMillis}}, "replica"),
		sampleDelete(),
		AppendPurgeOp(nil),
		AppendRetentionOp(nil, 0, Cutoffs{{T: dayMillis}}),
		AppendRetentionOp(nil, 0, Cutoffs{{T: 2 * dayMillis}}),
		AppendKeepOp(nil, 0, dayMillis),
	} {
		_, err := h.apply(uint64(i+1), append(PayloadHeader(nil), op...))
		require.NoError(t, err)
		st := h.state()
		require.EqualValues(t, i+1, st.applied)
		require.NotEqual(t, want[i], encode(st), "operation %d had no effect", i)
		states, want = append(states, st), append(want, encode(st))
	}
	h.switchView(&views{}, nil, &Manifest{Applied: 7}, nil)
	require.Empty(t, h.state().deletes)
	for i, st := range states {
		require.Equal(t, want[i], encode(st), "snapshot %d", i)
	}
}
