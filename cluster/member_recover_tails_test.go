package cluster

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// The survivor can lack entries that remote write has already sent, so its cursors must be able to move back.
func TestRecoverRecordsLogEnds(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTrio(t, Options{})
		cursor := &model.RecordChange{Changes: []model.Change{{Key: engine.TailRecordPrefix + "cursor", Value: []byte("v")}}}
		require.NoError(t, c.nodes["n1"].node.ChangeRecords(t.Context(), cursor))
		c.mustWrite("n1", 0, 50)
		c.checkAll()
		for name := range c.peers {
			c.stop(name)
		}
		found, err := c.recover("n1", vfs.OS{}, true)
		require.NoError(t, err)
		c.start("n1")
		c.check("n1")

		replicas := c.nodes["n1"].node.replicas
		records := replicas.Records(engine.TailRecordPrefix + "recovered/")
		require.Len(t, records, 1)
		var ends []uint64
		require.NoError(t, json.Unmarshal(records[0].Value, &ends))
		require.Len(t, ends, replicas.Len())
		for i, end := range ends {
			require.Positive(t, end, "the log end of shard %d", i)
			require.LessOrEqual(t, end, found.Groups[i].Last, "the log end of shard %d", i)
		}
	})
}
