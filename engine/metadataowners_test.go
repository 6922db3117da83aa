package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/metaowner"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestOlderMetadataBecomesPrivate(t *testing.T) {
	for _, isNewStore := range []bool{false, true} {
		db, err := Open("data", &Options{FS: vfs.NewMem(), Shards: 1, RecordCreation: isNewStore})
		require.NoError(t, err)
		defer db.Close()

		write := func(team, metric, help string) {
			md := model.Metadata{Metric: metric + metaowner.Owner{Team: team}.Suffix(), Type: "counter", Help: help}
			_, err := db.Append(t.Context(), &model.Batch{Metadata: []model.Metadata{md}})
			require.NoError(t, err)
		}
		isShared := func(metric string) bool { return len(db.meta.Reported(metric, metaowner.Client{Team: "other"})) > 0 }

		write("", "repeated", "a")
		write("", "different", "a")
		write("shop", "repeated", "a")
		write("shop", "different", "b")
		require.Equal(t, isNewStore, isShared("repeated"))
		require.True(t, isShared("different"))

		write("", "repeated", "a")
		write("shop", "repeated", "b")
		write("shop", "repeated", "a")
		require.True(t, isShared("repeated"), "a team cannot remove a shared entry again")
	}
}
