package shard

import (
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"path"
	"slices"

	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/wal/vfs"
)

// The manifest is a shard's commit point: which blocks live, up to which log
// index they cover, and the series table at that index. It is small (a line a
// block), so an edit writes the whole of it beside the old one and renames: one
// file, never torn, nothing to replay. See FORMAT.md.
const (
	manifestName    = "MANIFEST"
	manifestVersion = 1
)

// Tier says where data of a certain age lives.
type Tier uint8

// Tiers are part of the manifest's format.
const (
	Hot Tier = iota
	Warm
	Cold
)

func (t Tier) String() string { return [...]string{"hot", "warm", "cold"}[min(t, Cold)] }

// BlockRef is one live block in the manifest. Times are milliseconds, inclusive.
type BlockRef struct {
	Name      string `json:"name"`
	Tier      Tier   `json:"tier"`
	MinT      int64  `json:"minT"`
	MaxT      int64  `json:"maxT"`
	Samples   int64  `json:"samples"`
	Bytes     int64  `json:"bytes"`
	FromIndex uint64 `json:"fromIndex"`
	ToIndex   uint64 `json:"toIndex"`
	// IndexBytes are those of Bytes that are not chunks; 0 in a manifest of an earlier version.
	IndexBytes int64 `json:"indexBytes,omitempty"`
	// AbsentLabel is a label that no series of the block has, or "". It saves searching old blocks for HA pairs after a restart.
	AbsentLabel string `json:"absentLabel,omitempty"`
	// DedupedBy is the entry of the last Dedup that is done in the block, and DedupedTo the time that it
	// reached; 0 if none is.
	DedupedBy uint64 `json:"chosen,omitempty"`
	DedupedTo int64  `json:"chosenT,omitempty"`
	// DeletedBy is the entry of the last Delete that is done in the block; 0 if none is.
	DeletedBy uint64 `json:"deleted,omitempty"`
	// RetainedBy is Retention.Index when the block was last found to need no rewrite for retention
	// rules. ExpiredRules is the number of rules whose cutoff had passed the block then.
	RetainedBy   uint64 `json:"retained,omitempty"`
	ExpiredRules int    `json:"expiredRules,omitempty"`
	// Object is set if the block's chunks are in the object store. Name and Bytes then refer to the local
	// file, which holds only the index.
	Object *ObjectRef `json:"object,omitempty"`
	// Seal is the log index of the Seal for which the block was built, or 0.
	Seal uint64 `json:"seal,omitempty"`
	// RollupBytes is the size of a tiered block's rollup file, which replicas copy with the index.
	RollupBytes int64 `json:"rollupBytes,omitempty"`
	// Inherited is set if the block was written by a shard that this one was split from.
	Inherited bool `json:"inherited,omitempty"`
	// Checksum is that of the file. It is zero for a tiered block, and after an earlier version has written the
	// manifest, until the next backup or scrub.
	Checksum Checksum `json:"checksum,omitzero"`
}

// TableRef names the file that holds the series table.
type TableRef struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	CRC  uint32 `json:"crc"`
}

// Manifest is the durable state of a shard.
type Manifest struct {
	Shard     int        `json:"shard"`
	Applied   uint64     `json:"applied"` // log entries up to it are in blocks
	Term      uint64     `json:"term"`    // Raft term of that entry; 1 on a single node
	Cut       int64      `json:"cut"`     // samples before it are gone
	NextNo    uint32     `json:"nextNo"`
	NextBlock uint64     `json:"nextBlock"`
	Table     *TableRef  `json:"table,omitempty"`
	Blocks    []BlockRef `json:"blocks"`
	// Active counts the table's series for limits; nil in a manifest of an earlier version.
	Active *Active `json:"active,omitempty"`
	// History has the numbers of the table's historical series; see HistoryLimit. Earlier versions ignore it.
	History []NumberRange `json:"history,omitempty"`
	// Dedups are deduplications up to Applied: the last, and those that are not done in all blocks.
	Dedups []Dedup `json:"choices,omitempty"`
	// Keeps are those made up to Applied which a block must still hear of.
	Keeps keeps `json:"keeps,omitempty"`
	// Deletes are those made up to Applied which a block must still hear of, and Purge is the last
	// entry that wants them done soon.
	Deletes deletes `json:"deletes,omitempty"`
	Purge   uint64  `json:"purge,omitempty"`
	// Retention is the state of the retention rules at Applied; nil if there has never been a rule.
	Retention *Retention `json:"retention,omitempty"`
	// Seals are the windows that are in the object store or on their way there, as of Applied.
	Seals seals `json:"seals,omitempty"`
	// LastDelete is the log index of the last Delete or Keep, even if it has been applied to all blocks.
	// A repair must not use blocks from before that index without it.
	LastDelete uint64 `json:"lastDelete,omitempty"`
	// Configuration is the Raft configuration at Applied and ConfigurationIndex that of
	// its entry; empty on a single node.
	Configuration      []byte `json:"configuration,omitempty"`
	ConfigurationIndex uint64 `json:"configurationIndex,omitempty"`
	// Terms are the terms of Raft that began up to Applied, the last ones; none on a single node.
	Terms []TermStart `json:"terms,omitempty"`
	// Installed says that the manifest came from another replica: the log below Applied
	// is not this one's, and is reset to Applied if it does not reach it.
	Installed bool `json:"installed,omitempty"`
	// Partition is nil unless the shard has taken part in a split.
	Partition *Partition `json:"partition,omitempty"`
}

// TermStart is the first entry of a leader's term.
type TermStart struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	// Leadership is a random number, which tells two leaders of one term apart. 0: of a leader
	// of an earlier version.
	Leadership uint64 `json:"leadership,omitempty"`
}

// Mark returns the place in the log that the manifest covers.
func (m *Manifest) Mark() Mark {
	return Mark{Applied: m.Applied, Term: m.Term, Configuration: m.Configuration, ConfigurationIndex: m.ConfigurationIndex, Terms: m.Terms}
}

func (m *Manifest) setMark(at *Mark) {
	m.Applied, m.Term, m.Configuration, m.ConfigurationIndex, m.Terms = at.Applied, at.Term, at.Configuration, at.ConfigurationIndex, at.Terms
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func manifestHeader() header.Format {
	return header.Format{Name: "manifest file", Magic: "SLMF", Newest: manifestVersion, Invalid: ErrManifest}
}

func encodeManifest(m *Manifest) ([]byte, error) {
	body, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	return manifestHeader().Encode(manifestVersion, body), nil
}

func decodeManifest(name string, b []byte) (*Manifest, error) {
	body, err := manifestHeader().DecodeFile(name, b)
	if err != nil {
		return nil, err
	}
	bad := func(format string, args ...any) error {
		return manifestHeader().Corrupt(name, header.Size, format, args...)
	}
	m := &Manifest{}
	if err := json.Unmarshal(body, m); err != nil {
		return nil, bad("%v", err)
	}
	if slices.Contains(m.Deletes, nil) {
		return nil, bad("the list of deletes contains null")
	}
	if !m.Partition.valid() || slices.ContainsFunc(m.Deletes, func(d *Delete) bool { return !d.Outside.valid() }) {
		return nil, bad("invalid partition")
	}
	for _, o := range m.Objects() {
		if !o.valid() {
			return nil, bad("invalid reference to object %q", o.Key)
		}
	}
	if slices.ContainsFunc(m.Seals, func(s Seal) bool { return s.Block != nil && s.Block.Object == nil }) {
		return nil, bad("an adopted block has no object")
	}
	for _, n := range m.names() {
		if n != path.Base(n) || n == "." || n == ".." || n == "/" {
			return nil, bad("invalid file name %q", n)
		}
	}
	return m, nil
}

// names returns the names of all files. They are joined to paths, and a manifest may come
// from another node.
func (m *Manifest) names() []string {
	var out []string
	if m.Table != nil {
		out = append(out, m.Table.Name)
	}
	for i := range m.Blocks {
		out = append(out, m.Blocks[i].Name)
	}
	return out
}

// ReadManifest reads the manifest in dir; fs.ErrNotExist if there is none.
func ReadManifest(fsys vfs.FS, dir string) (*Manifest, error) {
	name := path.Join(dir, manifestName)
	b, err := vfs.ReadFile(fsys, name)
	if err != nil {
		return nil, err
	}
	return decodeManifest(name, b)
}

// writeManifest replaces the manifest in dir durably. After an error it is not
// known which one is there: the shard must stop.
func writeManifest(fsys vfs.FS, dir string, m *Manifest) error {
	b, err := encodeManifest(m)
	if err != nil {
		return err
	}
	return vfs.WriteFile(fsys, path.Join(dir, manifestName), b)
}

// DumpManifest writes the manifest in dir as JSON.
func DumpManifest(fsys vfs.FS, dir string, w io.Writer) error {
	m, err := ReadManifest(fsys, dir)
	if err != nil {
		return err
	}
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	return enc.Encode(m)
}

const tmpSuffix = vfs.TempSuffix

func notExist(err error) bool { return errors.Is(err, fs.ErrNotExist) }
