package versioned

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// Limits of the history of a Set, which every node keeps in memory. Concurrent saves can exceed the totals by
// one version each, until the next save.
const (
	MaxVersions        = 20 // per document
	MaxHistoryVersions = 5000
	MaxHistoryBytes    = 16 << 20
)

// Entry describes a version of a document that was replaced or deleted.
type Entry struct {
	ID       string `json:"id"`
	Version  string `json:"version"`
	Title    string `json:"title"`
	Author   string `json:"author,omitempty"`
	Shared   bool   `json:"shared,omitempty"` // a dashboard was shared with all teams
	Saved    int64  `json:"saved,omitempty"`  // Unix time; zero if unknown
	Replaced int64  `json:"replaced"`         // Unix time of the save or deletion that ended it
}

func (s *Set) historyKey(id string, rev uint64) string {
	return fmt.Sprintf("%s%s/%d", s.HistoryPrefix, id, rev)
}

// history returns the records of earlier versions whose keys have the prefix, newest first.
func (s *Set) history(keyPrefix string) []model.Record {
	records := s.Store.Records(keyPrefix)
	slices.SortFunc(records, func(a, b model.Record) int {
		// A standby receives several versions in one revision. Their keys end in a decimal number.
		return cmp.Or(cmp.Compare(b.Rev, a.Rev), len(b.Key)-len(a.Key), strings.Compare(b.Key, a.Key))
	})
	return records
}

// archive returns the changes that add a document's record to the history and delete the oldest
// versions beyond the limits.
func (s *Set) archive(id string, r *model.Record) ([]model.Change, error) {
	entry := Entry{ID: id, Version: Version(r), Saved: SavedAt(r.Value), Replaced: time.Now().Unix()}
	s.Describe(r, &entry)
	header, err := json.Marshal(entry)
	if err != nil {
		return nil, err
	}
	value := slices.Concat(header, []byte("\n"), r.Value)
	put, err := s.HistoryTable.Put(s.historyKey(id, r.Rev), value)
	if err != nil {
		return nil, err
	}
	changes := []model.Change{put}
	shares := historyShares{}
	shares.of(s.tenantOf(changes[0].Key)).count(len(value))
	own := 1
	for _, old := range s.history(s.HistoryPrefix) {
		if old.Key == changes[0].Key {
			continue
		}
		if strings.HasPrefix(old.Key, s.HistoryPrefix+id+"/") {
			own++
			if own > MaxVersions {
				changes = append(changes, model.Change{Key: old.Key, Delete: true})
				continue
			}
		}
		shares.of(s.tenantOf(old.Key)).add(old)
	}
	tooMany := shares.trim(MaxHistoryVersions, func(h *historyShare) int { return h.versions })
	tooLarge := shares.trim(MaxHistoryBytes, func(h *historyShare) int { return h.bytes })
	return slices.Concat(changes, tooMany, tooLarge), nil
}

// tenantOf returns the tenant in a key of the history, or "" if the set has none.
func (s *Set) tenantOf(key string) string {
	if !s.HasTenants {
		return ""
	}
	tenant, _, _ := strings.Cut(strings.TrimPrefix(key, s.HistoryPrefix), "/")
	return tenant
}

// decodeVersion splits a history record into its header and the compressed document.
func decodeVersion(r *model.Record) (e Entry, packed []byte, err error) {
	header, packed, _ := bytes.Cut(r.Value, []byte("\n"))
	if err := json.Unmarshal(header, &e); err != nil {
		return e, nil, fmt.Errorf("record %q: %w", r.Key, err)
	}
	return e, packed, nil
}

// Versions returns the earlier versions of a document or, if id is empty, the last version of each
// deleted document. The newest is first.
func (s *Set) Versions(id string) ([]Entry, error) {
	keyPrefix, skip := s.HistoryPrefix+id+"/", map[string]bool{}
	if id == "" {
		keyPrefix = s.HistoryPrefix
		for _, r := range s.Store.Records(s.Prefix) {
			skip[strings.TrimPrefix(r.Key, s.Prefix)] = true
		}
	}
	list := []Entry{}
	for _, r := range s.history(keyPrefix) {
		e, _, err := decodeVersion(&r)
		if err != nil {
			return nil, err
		}
		if !skip[e.ID] {
			list = append(list, e)
		}
		skip[e.ID] = id == ""
	}
	return list, nil
}

// ReadVersion returns an earlier version, with the value that the document's record had.
func (s *Set) ReadVersion(id, version string) (_ Entry, packed []byte, _ error) {
	row := s.HistoryTable.Get(s.Store, s.HistoryPrefix+id+"/"+version)
	if row.Rev == 0 {
		return Entry{}, nil, ErrNoVersion
	}
	return decodeVersion(&model.Record{Key: row.Key, Value: row.Value})
}

// DeleteHistory permanently deletes the earlier versions of a document.
func (s *Set) DeleteHistory(ctx context.Context, id string) error {
	c := &model.RecordChange{}
	for _, r := range s.Store.Records(s.HistoryPrefix + id + "/") {
		c.Changes = append(c.Changes, model.Change{Key: r.Key, Delete: true})
	}
	if len(c.Changes) == 0 {
		return ErrNoVersion
	}
	return s.Store.ChangeRecords(ctx, c)
}
