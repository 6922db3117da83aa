package engine

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestRemovedDataDirectoryIsAStorageFailure(t *testing.T) {
	for name, act := range map[string]func(*testing.T, *DB){
		"idle": func(*testing.T, *DB) { time.Sleep(2 * tick) },
		"sample": func(t *testing.T, db *DB) {
			var b model.Batch
			b.Add(labels.FromStrings("__name__", "a"), time.Now(), 1)
			_, err := db.Append(t.Context(), &b)
			require.ErrorIs(t, err, model.ErrFailed)
		},
		"metadata": func(t *testing.T, db *DB) {
			_, err := db.Append(t.Context(), &model.Batch{Metadata: []model.Metadata{{Metric: "a", Type: "gauge"}}})
			require.ErrorIs(t, err, model.ErrFailed)
		},
		"record": func(t *testing.T, db *DB) {
			require.ErrorIs(t, db.committer.ChangeRecords(t.Context(), &model.RecordChange{}), model.ErrFailed)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				failures := make(chan error, 1)
				db, err := Open(dir, &Options{Shards: 1, OnFailure: func(err error) { failures <- err }})
				require.NoError(t, err)
				defer db.Close()

				require.NoError(t, os.RemoveAll(dir))
				act(t, db)
				synctest.Wait()
				require.Len(t, failures, 1)
				require.ErrorIs(t, <-failures, vfs.ErrRemoved)
			})
		})
	}
}
