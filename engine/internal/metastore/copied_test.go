package metastore

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

func TestCopiedEntriesAreUnchanged(t *testing.T) {
	entries := []model.Metadata{
		{Metric: "unrecorded", Type: temporality.UnknownType},
		{Metric: temporality.DeltaKey("deltas"), Type: temporality.UnknownType},
		{Metric: "requests", Type: "counter"},
	}
	require.Equal(t, entries, toEntries(Copied(entries)))
}
