package metastore

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/metaowner"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// TestConcurrentTemporalities commits two first writes that have not seen each other, in both orders.
func TestConcurrentTemporalities(t *testing.T) {
	delta := model.Metadata{Metric: "x_total", Type: temporality.DeltaType, Help: "Deltas."}
	reported := model.Metadata{Metric: "x_total", Type: "unknown", Help: "Deltas."}
	for _, kind := range []string{"counter", "unknown"} {
		other := model.Metadata{Metric: "x_total", Type: kind}
		for _, order := range [][]model.Metadata{{delta, other}, {other, delta}} {
			eachStore(t, func(t *testing.T, m *Store, reopen func() *Store) {
				reserve := func(mds ...model.Metadata) []model.Metadata {
					changed, invalid, reserved := m.Reserve(mds, nil)
					m.Release(reserved)
					require.Empty(t, invalid)
					return changed
				}
				first, second := reserve(order[0]), reserve(order[1])
				require.NoError(t, m.PutMetadata(first))
				require.NoError(t, m.PutMetadata(second))
				m = reopen()
				require.Equal(t, []model.Metadata{other, reported}, m.Reported("x_total", metaowner.Client{}))
				require.Equal(t, []model.Metadata{other}, m.Reported("", metaowner.Client{}), "the list must have one entry per metric")
				require.True(t, m.Has(order), "repeated writes must not have to wait for the storage to open")
				require.Empty(t, reserve(order...), "entries that repeated writes change")
				require.Empty(t, Expired(m.Metadata(""), []string{"x_total"}), "entries that expire while the metric has series")
				require.NoError(t, m.PutMetadata(reserve(Expired(m.Metadata(""), nil)...)))
				require.Empty(t, m.Metadata(""), "entries that outlast the metric")
			})
		}
	}
}

func TestDeltasAreReportedAsUnknown(t *testing.T) {
	eachStore(t, func(t *testing.T, m *Store, _ func() *Store) {
		changed, _, _ := m.Reserve([]model.Metadata{{Metric: "x", Type: temporality.DeltaType, Unit: "bytes"}}, nil)
		require.NoError(t, m.PutMetadata(changed))
		want := []model.Metadata{{Metric: "x", Type: "unknown", Unit: "bytes"}}
		require.Equal(t, want, m.Reported("", metaowner.Client{}))
		require.Equal(t, want, m.Reported("x", metaowner.Client{}))
		require.Equal(t, changed, m.Reported(temporality.DeltaKey(""), metaowner.Client{}), "the entries that a copy needs")
	})
}
