package model

import (
	"context"
	"errors"
	"fmt"
)

// Errors returned for record changes.
var (
	// ErrConflict means that a guard failed. Nothing was changed.
	ErrConflict = errors.New("the record was modified concurrently")
	// ErrBadRecord means that a key is empty, or that a key, a value or the whole change is too
	// large.
	ErrBadRecord = errors.New("bad record")
)

// Record is a small key-value entry that is stored in addition to the series, such as a rule, a
// subscription or the cluster map. In a cluster, records are replicated to all nodes.
type Record struct {
	Key   string `json:"key"`
	Value []byte `json:"value"` // never nil
	// Rev is the revision that last wrote the record. Revisions increase with every change.
	Rev uint64 `json:"rev"`
}

// Guard is a precondition of a change: the record must have this revision.
type Guard struct {
	Key string `json:"key"`
	Rev uint64 `json:"rev"` // 0: the record must not exist
}

// Change writes or deletes one record.
type Change struct {
	Key    string `json:"key"`
	Value  []byte `json:"value,omitempty"`
	Delete bool   `json:"delete,omitempty"`
}

// RecordChange changes records atomically. If a guard fails, nothing is changed.
type RecordChange struct {
	Guards  []Guard  `json:"guards,omitempty"`
	Changes []Change `json:"changes"`
}

// Validate returns an error that wraps ErrBadRecord if a key or value has an invalid size.
func (c *RecordChange) Validate() error {
	size := 0
	for _, g := range c.Guards {
		size += len(g.Key)
	}
	for _, x := range c.Changes {
		size += len(x.Key) + len(x.Value)
		switch {
		case x.Key == "" || len(x.Key) > MaxRecordKey:
			return fmt.Errorf("%w: the key is %d bytes long; it must be between 1 and %d bytes", ErrBadRecord, len(x.Key), MaxRecordKey)
		case len(x.Value) > MaxRecordValue:
			return fmt.Errorf("%w: the value is %d bytes long; the maximum is %d", ErrBadRecord, len(x.Value), MaxRecordValue)
		}
	}
	if size > MaxRecordChange {
		return fmt.Errorf("%w: the change totals %d bytes; the maximum is %d", ErrBadRecord, size, MaxRecordChange)
	}
	return nil
}

// RecordStore stores records durably. Its methods are safe for concurrent use.
type RecordStore interface {
	// ChangeRecords applies all changes. If a guard fails, it applies none and returns ErrConflict.
	ChangeRecords(context.Context, *RecordChange) error
	// Records returns the records whose keys begin with prefix, sorted by key.
	Records(prefix string) []Record
}

// WatchableRecordStore is a RecordStore that also reports changes.
type WatchableRecordStore interface {
	RecordStore
	// WatchRecords returns a channel that receives a value after a change to a record whose key
	// begins with prefix. stop ends the notifications.
	WatchRecords(prefix string) (changed <-chan struct{}, stop func())
}
