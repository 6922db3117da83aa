package bucket

import (
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
)

// Format holds what a restored data directory's FORMAT file must specify.
type Format struct {
	Shards    int    `json:"shards"`
	PairLabel string `json:"pairLabel,omitempty"`
	Level     int    `json:"level"` // the feature level that is required to read the object's contents
}

func (f Format) validate(shard int) error {
	if f.Shards > 1<<16 || f.Level < 0 || shard < 0 || shard >= f.Shards {
		return fmt.Errorf("invalid shard %d of %d, or feature level %d", shard, f.Shards, f.Level)
	}
	return nil
}

// State is one shard as of the log index Key.Index. All entries up to that index were committed by
// Key.Time. A state is written after all of its files.
type State struct {
	Key    Key    `json:"key"`
	Format Format `json:"format"`
	Node   string `json:"node,omitempty"` // the cluster node that uploaded it
	// Offer is the shard's manifest, as the data for shard.CopyOffer. It never includes the series table.
	Offer []byte `json:"offer"`
	// Files are the manifest's series table and local blocks.
	Files []File `json:"files"`
	// Objects are the keys of the tier objects that the manifest refers to.
	Objects []string `json:"objects,omitempty"`
}

// File is a file of a State. Key.ID is the SHA-256 of its contents.
type File struct {
	Name string `json:"name"` // in the manifest
	Key  Key    `json:"key"`
	Size int64  `json:"size"`
	// Source identifies the local file, so that the same node recognizes it without reading it.
	Source string `json:"source"`
}

// Encode returns the object.
func (s *State) Encode() ([]byte, error) { return encodeHeader(s) }

// DecodeState decodes the object that was read from key.
func DecodeState(key Key, b []byte) (*State, error) {
	s := &State{}
	if _, err := decodeHeader(key, b, s, &s.Key); err != nil {
		return nil, err
	}
	if err := s.Format.validate(key.Shard); err != nil {
		return nil, corrupt(key, FrameBytes, err)
	}
	for _, f := range s.Files {
		if f.Key.Kind != KindFile || f.Key.Store != key.Store || f.Key.Shard != key.Shard || f.Size < 0 {
			return nil, corrupt(key, FrameBytes, fmt.Errorf("invalid entry for file %.200q", f.Name))
		}
	}
	return s, nil
}

// Meta holds all metric metadata and records as of Key.Time and the revision Key.Seq. It omits the
// records that describe the cluster or the bucket.
type Meta struct {
	Key      Key              `json:"key"`
	Metadata []model.Metadata `json:"metadata"`
	Records  []model.Record   `json:"records"`
	// Changes are the changes of records since the previous Meta, oldest first. They allow a restore to a
	// time between the two. The list is incomplete after a restart or a very large change.
	Changes []Change `json:"changes,omitempty"`
}

// Change is one change of a record. A nil Value means that the record was deleted.
type Change struct {
	Time   int64        `json:"time"` // Unix milliseconds
	Record model.Record `json:"record"`
}

// Encode returns the object.
func (m *Meta) Encode() ([]byte, error) { return encodeHeader(m) }

// DecodeMeta decodes the object that was read from key.
func DecodeMeta(key Key, b []byte) (*Meta, error) {
	m := &Meta{}
	if _, err := decodeHeader(key, b, m, &m.Key); err != nil {
		return nil, err
	}
	return m, nil
}
