package bucket

import (
	"errors"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/shard/model"
)

// Meta holds the metric metadata and records as of Key.Time and the revision Key.Seq. It omits the records that
// describe the cluster or the bucket. A full Meta has all of them, and an increment only those that differ from a
// full one, its base.
type Meta struct {
	Key      Key              `json:"key"`
	Metadata []model.Metadata `json:"metadata"`
	Records  []model.Record   `json:"records"`
	// Increment is nil in a full Meta.
	Increment *Increment `json:"increment,omitempty"`
	// Changes are the changes of records since the previous Meta, oldest first. They allow a restore to a
	// time between the two. The list is incomplete after a crash or a very large change.
	Changes []Change `json:"changes,omitempty"`
	// ClockChanged is set if the clock was set back since the previous Meta, so that their times are unusable.
	ClockChanged bool `json:"clockChanged,omitempty"`
}

// Increment identifies the base of a Meta, and the items of the base that no longer exist.
type Increment struct {
	Base           Key      `json:"base"`
	DeletedMetrics []string `json:"deletedMetrics,omitempty"`
	DeletedRecords []string `json:"deletedRecords,omitempty"`
}

// incrementMark starts the ID of an increment. The first half of its base's ID follows, so that a listing shows which
// objects a restore needs, although earlier releases can still parse the key and reject the object.
const incrementMark = "ffffffff"

// IncrementID returns the ID for the increments of a full Meta.
func IncrementID(base Key) string { return incrementMark + base.ID[:len(incrementMark)] }

// IsIncrement reports whether k is the key of an increment.
func (k Key) IsIncrement() bool { return k.Kind == KindMeta && strings.HasPrefix(k.ID, incrementMark) }

// WithBase returns the full Meta that an increment describes, given its base.
func (m *Meta) WithBase(base *Meta) *Meta {
	full := *m
	full.Increment = nil
	full.Metadata = overlay(base.Metadata, m.Metadata, m.Increment.DeletedMetrics, func(md model.Metadata) string { return md.Metric })
	full.Records = overlay(base.Records, m.Records, m.Increment.DeletedRecords, func(r model.Record) string { return r.Key })
	return &full
}

// overlay returns the changed items, and those of base that are neither changed nor deleted.
func overlay[T any](base, changed []T, deleted []string, name func(T) string) []T {
	outdated := map[string]bool{}
	for _, item := range changed {
		outdated[name(item)] = true
	}
	for _, key := range deleted {
		outdated[key] = true
	}
	kept := slices.DeleteFunc(slices.Clone(base), func(item T) bool { return outdated[name(item)] })
	return append(kept, changed...)
}

// Change is one change of a record. A nil Value means that the record was deleted.
type Change struct {
	Time   int64        `json:"time"`             // as in an Entry
	Latest int64        `json:"latest,omitempty"` // the change was requested by then; 0 means by Time
	Record model.Record `json:"record"`
}

// Encode returns the object.
func (m *Meta) Encode() ([]byte, error) {
	if m.Increment != nil {
		return encodeHeader(incrementVersion, m)
	}
	return encodeHeader(firstVersion, m)
}

// DecodeMeta decodes the object that was read from key.
func DecodeMeta(key Key, b []byte) (*Meta, error) {
	m := &Meta{}
	if _, err := decodeHeader(key, b, m, &m.Key); err != nil {
		return nil, err
	}
	if m.Increment == nil {
		return m, nil
	}
	base := m.Increment.Base
	if base.Kind != KindMeta || base.Store != key.Store || base.Seq > key.Seq || base.IsIncrement() || key.ID != IncrementID(base) {
		return nil, corrupt(key, FrameBytes, errors.New("invalid base of an increment"))
	}
	return m, nil
}
