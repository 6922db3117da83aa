package placement

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

func TestDecoderFollowsChanges(t *testing.T) {
	var d Decoder
	for i, node := range []string{"a", "a", "b", "a"} {
		rev := uint64(i + 1)
		m, err := d.Read([]model.Record{
			{Key: MoveKey(0), Rev: rev, Value: []byte(`{"to":"` + node + `"}`)},
			{Key: ShardKey(0), Rev: rev, Value: []byte(`{"replicas":["` + node + `"]}`)},
		}, 1)
		require.NoError(t, err)
		require.Equal(t, []Move{{To: node, Rev: rev}}, m.Moves)
		require.Equal(t, []ShardRecord{{Replicas: []string{node}, Rev: rev}}, m.Shards)
		m.Shards[0].Replicas[0] = "modified by the caller"
	}
}
