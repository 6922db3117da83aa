package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
)

// finishUploads lets the uploads in progress end, because they use the state of the backup from their start. It takes
// only virtual time, and no new upload becomes due while the manual clock stands still.
func (c *backedUpTrio) finishUploads() { time.Sleep(time.Second) }

// uploadRecord changes a record, and returns the size of the object that backs the change up.
func (c *backedUpTrio) uploadRecord(store, key string, value []byte) (size int64) {
	c.t.Helper()
	c.finishUploads()
	before := len(c.store.Objects(store + "/meta/"))
	change := &model.RecordChange{Changes: []model.Change{{Key: key, Value: value}}}
	require.NoError(c.t, c.nodes["n1"].db.ChangeRecords(c.t.Context(), change))
	c.advanceUntil("an upload of the records", 5*time.Second, func() error {
		c.finishUploads()
		metas := c.store.Objects(store + "/meta/")
		if len(metas) == before {
			return errors.New("no new object")
		}
		size = metas[len(metas)-1].Size
		return nil
	})
	return size
}

// claimAsEarlierRelease rewrites the state of the backup without the field that an earlier release does not know.
func (c *backedUpTrio) claimAsEarlierRelease() {
	c.t.Helper()
	db := c.nodes["n1"].db
	c.await("a change of the state", func() error {
		record := db.Records("objects/state")[0]
		var fields map[string]json.RawMessage
		require.NoError(c.t, json.Unmarshal(record.Value, &fields))
		delete(fields, "mixedAt")
		value, err := json.Marshal(fields)
		require.NoError(c.t, err)
		return db.ChangeRecords(c.t.Context(), &model.RecordChange{
			Guards:  []model.Guard{{Key: record.Key, Rev: record.Rev}},
			Changes: []model.Change{{Key: record.Key, Value: value}},
		})
	})
}

// TestClusterUploadsRecordIncrements checks that increments are used only while no earlier release writes the backup.
//
//tier:long
func TestClusterUploadsRecordIncrements(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newBackedUpTrio(t, "")
		c.startAll()
		c.mustWrite("n1", 0, 1)
		store := c.catchUp(time.Second, "n1", "n2", "n3")
		dashboard := make([]byte, 40_000)
		_, _ = rand.NewChaCha8([32]byte{}).Read(dashboard) // It never fails.
		c.uploadRecord(store, "dashboards/a", dashboard)
		changes := 0
		isFull := func() bool {
			changes++
			return c.uploadRecord(store, "alerts/sent", fmt.Append(nil, changes)) > int64(len(dashboard))
		}
		require.False(t, isFull())

		c.claimAsEarlierRelease()
		for i := range 5 {
			require.True(t, isFull(), "upload %d after the claim of an earlier release is full", i)
		}
		for range 10 {
			isFull()
		}
		require.False(t, isFull(), "the last node has been upgraded")
		c.catchUp(time.Second, "n1", "n2", "n3")
	})
}
