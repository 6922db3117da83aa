package bucket

import (
	"cmp"
	"fmt"

	"github.com/strandline-db/strandline/shard/model"
)

// Format holds what a restored data directory's FORMAT file must specify.
type Format struct {
	Shards     int    `json:"shards"`
	BaseShards int    `json:"baseShards,omitempty"` // before the first split; 0 if there was none
	PairLabel  string `json:"pairLabel,omitempty"`
	Level      int    `json:"level"` // the feature level that is required to read the object's contents
}

// Layout returns the assignment of series to shards that the writer knew of.
func (f Format) Layout() model.Layout {
	return model.Layout{Base: cmp.Or(f.BaseShards, f.Shards), Shards: f.Shards}
}

func (f Format) version() uint32 {
	if f.BaseShards > 0 {
		return splitVersion
	}
	return firstVersion
}

// validate checks the format, and the number and last split of a shard in it.
func (f Format) validate(shard, lastSplit int) error {
	if f.Shards > 1<<16 || f.Level < 0 || shard < 0 || shard >= f.Shards {
		return fmt.Errorf("invalid shard %d of %d, or feature level %d", shard, f.Shards, f.Level)
	}
	if f.BaseShards < 0 || f.BaseShards > f.Shards || lastSplit < 0 || lastSplit > f.Layout().LastSplit(shard) {
		return fmt.Errorf("shard %d cannot have been split at %d shards, with %d initial and %d current ones", shard, lastSplit, f.BaseShards, f.Shards)
	}
	return nil
}

// State is one shard as of the log index Key.Index. All entries up to that index were committed by
// Key.Time. A state is written after all of its files.
type State struct {
	Key    Key    `json:"key"`
	Format Format `json:"format"`
	Node   string `json:"node,omitempty"` // the cluster node that uploaded it
	// LastSplit is that of the manifest's partition; see model.Layout.LastSplit.
	LastSplit int `json:"lastSplit,omitempty"`
	// Offer is the shard's manifest, as the data for shard.CopyOffer. It never includes the series table.
	Offer []byte `json:"offer"`
	// Files are the manifest's series table and local blocks.
	Files []File `json:"files"`
	// Objects are the keys of the tier objects that hold the samples of the manifest's blocks.
	Objects []string `json:"objects,omitempty"`
	// Replaces is the key of the previous state, if the uploader found it to be corrupt or archived.
	Replaces string `json:"replaces,omitempty"`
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
func (s *State) Encode() ([]byte, error) { return encodeHeader(s.Format.version(), s) }

// DecodeState decodes the object that was read from key.
func DecodeState(key Key, b []byte) (*State, error) {
	s := &State{}
	if _, err := decodeHeader(key, b, s, &s.Key); err != nil {
		return nil, err
	}
	if err := s.Format.validate(key.Shard, s.LastSplit); err != nil {
		return nil, corrupt(key, FrameBytes, err)
	}
	for _, f := range s.Files {
		if f.Key.Kind != KindFile || f.Key.Store != key.Store || f.Key.Shard != key.Shard || f.Size < 0 {
			return nil, corrupt(key, FrameBytes, fmt.Errorf("invalid entry for file %.200q", f.Name))
		}
	}
	return s, nil
}
