package shard

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPoolRecyclesOnlyWhatFits(t *testing.T) {
	var pool batchPool[headSeries]
	var taken []*[pooledBatch]headSeries
	for range 4 {
		pool.get(&taken)[0].hash = 1
	}

	pool.putAll(taken, int64(5*pooledBatch*headSeriesBytes/2))
	var hashes []uint64
	for _, batch := range taken {
		hashes = append(hashes, batch[0].hash)
	}
	require.Equal(t, []uint64{0, 0, 1, 1}, hashes, "a recycled batch is cleared")
}
