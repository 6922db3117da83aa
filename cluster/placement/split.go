package placement

import (
	"slices"
	"strconv"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
)

// MaxShards is the maximum number of shards.
const MaxShards = 1024

// RecordedShards returns the number of shards that the records prove to exist.
func (d *Decoder) RecordedShards(records []model.Record) (shards int) {
	for i := range records {
		shard := -1
		if number, ok := strings.CutPrefix(records[i].Key, shardPrefix); ok {
			if n, err := strconv.Atoi(number); err == nil {
				shard = n
			}
		} else if strings.HasPrefix(records[i].Key, movePrefix) {
			if x, err := d.moves.decode(&records[i]); err == nil {
				shard = x.Shard // it may have no record yet
			}
		}
		if shard < MaxShards {
			shards = max(shards, shard+1)
		}
	}
	return shards
}

// Inherit returns a map with at least the shards of a layout. A shard that a split has created, and that
// has no record yet, is placed like its parent.
func (m *Map) Inherit(l model.Layout) *Map {
	out := *m
	out.Shards = append(slices.Clone(m.Shards), make([]ShardRecord, max(0, l.Shards-len(m.Shards)))...)
	for i := l.Base; i < len(out.Shards) && m.Seeded; i++ {
		if out.Shards[i].Rev == 0 {
			out.Shards[i].Replicas = out.Shards[l.Parent(i)].Replicas
		}
	}
	return &out
}
