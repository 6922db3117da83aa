package engine

import (
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
	"github.com/strandline-db/strandline/wal"
)

const (
	// CreationPrefix is the prefix of the records on which the defaults of a store depend.
	CreationPrefix = "creation/"
	// creationKey is the record of CreationLevel. Its value is a decimal number.
	creationKey = CreationPrefix + "level"
	// defaultsKey is the record of CreationDefaults. Its value is a decimal number.
	defaultsKey = CreationPrefix + "defaults"
)

// DefaultsLabels is the CreationDefaults of version 0.9.0, which changed the default labels of written series.
const DefaultsLabels = 1

var (
	creationTable = recordtable.JSON[int](creationKey)
	defaultsTable = recordtable.JSON[int](defaultsKey)
)

// CreationLevel returns the feature level that every node supported when a store was created, or 0 if
// that was not recorded. A default that would change the results of an existing store can depend on it.
//
// A standalone store has the record before its first write, and a cluster as soon as it has its map.
//
// Server only.
func CreationLevel(store model.RecordStore) int {
	return creationTable.Get(store, creationKey).Value
}

// CreationRecord returns the change that records the CreationLevel of a new store.
//
// Cluster only.
func CreationRecord(level int) model.Change {
	change, _ := creationTable.Put(creationKey, level) // A number cannot fail.
	return change
}

// CreationDefaults returns the generation of defaults that every node supported when a store was created, or 0 if that
// was not recorded. It distinguishes versions with the same feature level, and is recorded together with CreationLevel.
//
// Server only.
func CreationDefaults(store model.RecordStore) int {
	return defaultsTable.Get(store, defaultsKey).Value
}

// CreationRecords returns the changes that record the CreationLevel and the CreationDefaults of a new store.
//
// Cluster only.
func CreationRecords(level, defaults int) []model.Change {
	if defaults == 0 {
		return []model.Change{CreationRecord(level)}
	}

	change, _ := defaultsTable.Put(defaultsKey, defaults) // A number cannot fail.
	return []model.Change{CreationRecord(level), change}
}

// recordCreation records the creation of a standalone store that has never had a write or a record. It must
// run before any write reaches the WAL.
func (db *DB) recordCreation() error {
	isNew := db.meta.Revision() == 0 && db.hasNoWrites()
	if !isNew || !db.opts.RecordCreation || db.opts.Replicate != nil {
		return nil
	}

	change := model.RecordChange{Changes: CreationRecords(db.set.MaxLevel(), DefaultsLabels)}
	_, err := db.meta.ChangeRecords(0, []model.RecordChange{change})
	return err
}

// hasNoWrites reports whether no shard has ever had a log entry.
func (db *DB) hasNoWrites() bool {
	for i, s := range db.shards() {
		if s.Manifest().Applied != 0 || db.log.Last(wal.StreamID(i)) != 0 {
			return false
		}
	}
	return true
}
