package placement

import (
	"bytes"
	"encoding/json"
	"sync"

	"github.com/strandline-db/strandline/shard/model"
)

// Decoder reads successive versions of a map, and decodes only the shards and moves that have changed. Every
// node reads the map after each step of a move. The zero value is ready to use, and safe for concurrent use.
type Decoder struct {
	shards recordCache[ShardRecord]
	moves  recordCache[Move]
}

// recordCache holds the last decoded value of each key.
type recordCache[T any] struct {
	entries sync.Map // of *decodedRecord[T]
}

type decodedRecord[T any] struct {
	encoded []byte
	value   T
}

// decode returns a shallow copy of the record's value.
func (c *recordCache[T]) decode(r *model.Record) (T, error) {
	entry, _ := c.entries.Load(r.Key)
	if last, ok := entry.(*decodedRecord[T]); ok && bytes.Equal(last.encoded, r.Value) {
		return last.value, nil
	}
	next := &decodedRecord[T]{encoded: bytes.Clone(r.Value)}
	err := json.Unmarshal(r.Value, &next.value)
	if err == nil {
		c.entries.Store(r.Key, next)
	}
	return next.value, err
}
