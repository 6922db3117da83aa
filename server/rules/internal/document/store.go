package document

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/internal/versioned"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/recordtable"
)

// ownersPerChange is the number of documents whose owners are updated together. They fit in model.MaxRecordChange.
const ownersPerChange = 100

var (
	documentTable = recordtable.Raw[[]byte](Prefix)
	historyTable  = recordtable.Raw[[]byte](historyPrefix)
)

// Store accesses the documents in this node's copy of the metadata store.
type Store struct {
	Records     model.WatchableRecordStore
	TenantLabel string
}

// Watch returns a channel that receives a value after a document has changed, until stop is called.
func (s Store) Watch() (changed <-chan struct{}, stop func()) { return documentTable.Watch(s.Records) }

// set returns the documents of a team, with those of all its tenants.
func (s Store) set(kind, team string) *versioned.Set {
	return &versioned.Set{
		Store:         s.Records,
		Table:         documentTable,
		Prefix:        Prefix + teamPath(kind, team),
		HistoryTable:  historyTable,
		HistoryPrefix: historyPrefix + teamPath(kind, team),
		Describe:      func(r *model.Record, e *versioned.Entry) { e.Author = s.Decode(r.Key, "", r.Value).SavedBy },
		HasTenants:    true,
	}
}

// Put stores a result of Encode, and returns its version. Unless expected is empty, it must be the current version, or "0" if
// the document does not exist. Otherwise, the error is ErrChanged.
func (s Store) Put(ctx context.Context, name Name, expected string, value []byte) (version string, err error) {
	set := s.set(name.Kind, name.Team)
	err = change(ctx, set, name, expected, func(rev uint64) error {
		rev, err := set.Put(ctx, name.setID(), rev, value)
		version = strconv.FormatUint(rev, 10)
		return err
	})
	return version, err
}

// Delete moves a document to the history, and applies the related changes atomically with that. expected is as for Put.
func (s Store) Delete(ctx context.Context, name Name, expected string, related ...model.Change) error {
	set := s.set(name.Kind, name.Team)
	return change(ctx, set, name, expected, func(rev uint64) error { return set.Delete(ctx, name.setID(), rev, related...) })
}

// change calls apply with the revision that a document must have. Without an expected version, the last writer wins.
func change(ctx context.Context, set *versioned.Set, name Name, expected string, apply func(rev uint64) error) (err error) {
	if expected == "" {
		err = recordtable.Retry(ctx, func() error {
			current, _ := set.Get(name.setID())
			return apply(current.Rev)
		})
	} else {
		rev, parseErr := strconv.ParseUint(expected, 10, 64)
		if parseErr != nil {
			return api.BadParam("version", fmt.Errorf("%.60q is not a version number", expected))
		}
		err = apply(rev)
	}

	if errors.Is(err, model.ErrConflict) {
		return ErrChanged
	}
	return err
}

// UpdateOwners replaces the owner of each document with the result of update. Such a document gets a new version, but keeps
// its text, its author, its time and its history. cached avoids decoding the records again, and may return outdated versions.
// The error is model.ErrConflict if a document was changed concurrently.
func (s Store) UpdateOwners(ctx context.Context, cached Lookup, update func(*auth.Owner) *auth.Owner) error {
	records := s.Records.Records(Prefix)
	byKey := make(map[string]*Record, len(records))
	for _, r := range records {
		d := cached(r.Key)
		if d == nil || d.Version != versioned.Version(&r) {
			d = s.Decode(r.Key, versioned.Version(&r), r.Value)
		}
		byKey[r.Key] = d
	}

	// A new version of a superseded document would supersede its twin.
	lookup := func(key string) *Record { return byKey[key] }
	records = slices.DeleteFunc(records, func(r model.Record) bool {
		d := byKey[r.Key]
		return update(d.Owner) == d.Owner || d.IsSuperseded(lookup)
	})

	for batch := range slices.Chunk(records, ownersPerChange) {
		changes := &model.RecordChange{}
		for _, r := range batch {
			d := byKey[r.Key]
			value, _, err := pack(header{update(d.Owner), d.SavedBy, d.Webhook}, d.Text, time.Unix(d.Saved, 0))
			if err != nil {
				return err
			}
			put, err := documentTable.Put(r.Key, value)
			if err != nil {
				return err
			}
			changes.Guards = append(changes.Guards, model.Guard{Key: r.Key, Rev: r.Rev})
			changes.Changes = append(changes.Changes, put)
		}

		if err := s.Records.ChangeRecords(ctx, changes); err != nil {
			return err
		}
	}
	return nil
}
