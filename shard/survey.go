package shard

import (
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
)

// Survey compares the directory of a tier with the manifests of the shards that use it. The zero
// value is empty, and each call adds one shard. Its methods only read.
type Survey struct {
	Listed  int // blocks that the manifests list for the tier
	Present int // listed blocks that have a file in the directory
	Tiered  int // listed blocks whose file is only an index, which can be rebuilt from the object store

	// Verify sets the remaining fields. The lists contain paths.

	Verified int      // listed blocks whose file matches the manifest's description
	Replaced []string // unlisted blocks that are older than the manifest, as a crash can leave them
	Foreign  []string // files that the manifest's shard cannot be shown to have written
	Swapped  []string // listed blocks of another tier that are missing from their own directory
	Orphans  []string // blocks of a shard whose manifest is missing or corrupt
}

// Count adds the blocks of tier t that a closed shard lists, and those that are present.
func (v *Survey) Count(o Options, t Tier) error {
	o.EnsureDefaults()
	m, err := intactManifest(o)
	if m == nil || !slices.ContainsFunc(m.Blocks, func(ref BlockRef) bool { return ref.Tier == t }) {
		return err
	}
	names, err := listTier(o, t)
	for _, ref := range m.Blocks {
		if ref.Tier != t {
			continue
		}
		if v.Listed++; ref.Object != nil {
			v.Tiered++
		}
		if _, found := slices.BinarySearch(names, ref.Name); found {
			v.Present++
		}
	}
	return err
}

// Verify classifies the files in the directory of tier t, which must not be o.Dir. It opens each
// listed block, because all stores use the same block names.
func (v *Survey) Verify(o Options, t Tier) error {
	o.EnsureDefaults()
	m, err := intactManifest(o)
	if err != nil {
		return err
	}
	names, err := listTier(o, t)
	if err != nil {
		return err
	}
	for _, name := range names {
		file := path.Join(o.tierDir(t), name)
		switch number, isBlock := blockNumber(name); {
		case name == manifestName:
			v.Foreign = append(v.Foreign, file)
		case !isBlock:
		case m == nil:
			v.Orphans = append(v.Orphans, file)
		default:
			at := slices.IndexFunc(m.Blocks, func(ref BlockRef) bool { return ref.Name == name })
			if at >= 0 {
				err = errors.Join(err, v.verifyBlock(o, t, file, &m.Blocks[at]))
			} else if number < m.NextBlock {
				v.Replaced = append(v.Replaced, file)
			} else {
				v.Foreign = append(v.Foreign, file)
			}
		}
	}
	return err
}

func (v *Survey) verifyBlock(o Options, t Tier, file string, ref *BlockRef) error {
	r, err := block.Open(o.FS, file)
	if model.IsDamage(err) {
		if ref.Tier != t { // Otherwise the shard quarantines it.
			v.Foreign = append(v.Foreign, file)
		}
		return nil
	}
	if err != nil {
		return err
	}
	if meta := r.Meta(); describes(o, ref, meta) != nil || meta.Bytes != ref.Local().Bytes {
		v.Foreign = append(v.Foreign, file)
	} else if _, err := o.FS.Stat(path.Join(o.tierDir(ref.Tier), ref.Name)); notExist(err) {
		v.Swapped = append(v.Swapped, file)
	} else {
		v.Verified++
	}
	return r.Close()
}

// intactManifest returns the shard's manifest, or nil if it is missing or corrupt.
func intactManifest(o Options) (*Manifest, error) {
	m, err := ReadManifest(o.FS, o.Dir)
	if notExist(err) || model.IsDamage(err) {
		return nil, nil
	}
	return m, err
}

// listTier returns the sorted file names of a tier, whose directory need not exist.
func listTier(o Options, t Tier) ([]string, error) {
	names, err := o.FS.List(o.tierDir(t))
	if notExist(err) {
		return nil, nil
	}
	return names, err
}

// blockNumber returns the sequence number in the name of a block file.
func blockNumber(name string) (uint64, bool) {
	hex, ok := strings.CutSuffix(name, blockSuffix)
	number, err := strconv.ParseUint(hex, 16, 64)
	return number, ok && len(hex) == 16 && err == nil
}
