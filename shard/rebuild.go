package shard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// rebuilder reconstructs the manifest and the series table of a closed shard.
type rebuilder struct {
	opts   *Options
	blocks *blockSet
}

// Rebuild makes the manifest and the series table of a closed shard anew where they are damaged or
// missing, from what its blocks and tables say of themselves. The damaged files are kept under
// other names.
//
// first is the first entry that the log has of the shard, 0 if it has none. nextNo returns the
// number that the next new series had behind an entry, or one that no entry names. It returns no
// less than the number that it is given. damage says what was wrong, and is empty if nothing was.
func Rebuild(o Options, first uint64, nextNo func(applied uint64, least uint32) (uint32, error)) (damage []error, err error) {
	return RebuildManifest(o, nil, first, nextNo)
}

// RebuildManifest is like Rebuild. If rejected is not nil, it is the reason to replace the manifest even if that is
// intact.
func RebuildManifest(o Options, rejected error, first uint64, nextNo func(applied uint64, least uint32) (uint32, error)) (damage []error, err error) {
	o.EnsureDefaults()
	rb, known := rebuilder{opts: &o, blocks: newBlockSet(&o, nil)}, true
	name := path.Join(o.Dir, manifestName)
	rb.blocks.manifest, err = ReadManifest(o.FS, o.Dir)
	if err == nil && rb.blocks.manifest.Shard != o.ID {
		err = &model.CorruptionError{Path: name, Err: fmt.Errorf("%w: it belongs to shard %d", ErrManifest, rb.blocks.manifest.Shard)}
	}
	if err != nil && !model.IsDamage(err) && !notExist(err) {
		return nil, err
	}
	if err = cmp.Or(err, rejected); err != nil {
		if notExist(err) {
			if _, err = rb.blocks.begin(); err == nil { // it is new
				return nil, nil
			}
		}
		damage = append(damage, fmt.Errorf("%w; samples removed by retention or HA deduplication may reappear until these run again, and deleted samples may reappear until you repeat the delete", err))
		lost, err := rb.manifestOf(first)
		if err != nil {
			return nil, err
		}
		if damage, known = append(damage, lost...), false; o.Partition != nil {
			rb.blocks.manifest.restrict(o.Partition)
		}
	}
	terr := readTable(o.FS, o.Dir, rb.blocks.manifest.Table, func(uint32, []byte) {})
	if terr != nil && !model.IsDamage(terr) {
		return nil, terr
	}
	if terr != nil || len(damage) > 0 && rb.blocks.manifest.Table == nil && len(rb.blocks.manifest.Blocks) > 0 {
		if terr != nil {
			damage = append(damage, terr)
		}
		if err := rb.tableOfBlocks(); err != nil {
			return nil, err
		}
	}
	if len(damage) == 0 {
		return nil, nil
	}
	if !known {
		if rb.blocks.manifest.NextNo, err = nextNo(rb.blocks.manifest.Applied, rb.blocks.manifest.NextNo); err != nil {
			return nil, err
		}
	}
	if err := vfs.KeepCopy(o.FS, name, damagedSuffix); err != nil {
		return nil, err
	}
	return damage, writeManifest(o.FS, o.Dir, rb.blocks.manifest)
}

// HasNewerBlocks reports whether the directories of a closed shard contain a block that was created after the
// manifest m.
func HasNewerBlocks(o Options, m *Manifest) (bool, error) {
	o.EnsureDefaults()
	for _, tier := range []Tier{Hot, Warm, Cold} {
		names, err := o.FS.List(o.tierDir(tier))
		if err != nil && !notExist(err) {
			return false, err
		}
		for _, name := range names {
			if no, ok := blockNumber(name); ok && no >= m.NextBlock {
				return true, nil
			}
		}
	}
	return false, nil
}

// CompareBlocks compares the manifest m of a closed shard with its directories. missing are the listed blocks that
// do not exist. unlisted reports whether there is a block that m does not list in that tier.
func CompareBlocks(o Options, m *Manifest) (missing []BlockRef, unlisted bool, _ error) {
	o.EnsureDefaults()
	missing = slices.Clone(m.Blocks)
	for _, tier := range []Tier{Hot, Warm, Cold} {
		names, err := o.FS.List(o.tierDir(tier))
		if err != nil && !notExist(err) {
			return nil, false, err
		}
		for _, name := range names {
			if i := slices.IndexFunc(missing, func(b BlockRef) bool { return b.Tier == tier && b.Name == name }); i >= 0 {
				missing = slices.Delete(missing, i, i+1)
			} else if _, ok := blockNumber(name); ok {
				unlisted = true
			}
		}
	}
	return missing, unlisted, nil
}

// Identify returns the shard whose files dir contains. ok is false unless its manifest is readable and belongs
// to the other files.
func Identify(fsys vfs.FS, dir string) (id int, ok bool) {
	m, err := ReadManifest(fsys, dir)
	if err != nil {
		return 0, false
	}
	if m.Table != nil {
		return m.Shard, readTable(fsys, dir, m.Table, func(uint32, []byte) {}) == nil
	}
	newer, err := HasNewerBlocks(Options{FS: fsys, Dir: dir}, m)
	return m.Shard, err == nil && !newer
}

// manifestOf makes a manifest of the blocks and tables that are there. Blocks that can't be
// opened are put aside, and lost says so. What a crash left beside what replaced it is there
// twice, the same, until compactions join it.
func (rb *rebuilder) manifestOf(first uint64) (lost []error, err error) {
	m := &Manifest{Shard: rb.opts.ID, Term: 1, Cut: math.MinInt64, NextNo: 1}
	rb.blocks.manifest = m
	var tables []string
	for _, tier := range []Tier{Hot, Warm, Cold} {
		names, err := rb.opts.FS.List(rb.opts.tierDir(tier))
		if notExist(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if no, err := strconv.ParseUint(strings.SplitN(name, ".", 2)[0], 16, 64); err == nil {
				m.NextBlock = max(m.NextBlock, no+1)
			}
			if _, ok := tableIndex(name); ok {
				tables = append(tables, name) // in order of their index
			}
			if !strings.HasSuffix(name, blockSuffix) {
				continue
			}
			ref, err := rb.refOf(tier, name)
			if model.IsDamage(err) {
				lost = append(lost, err)
				err = rb.blocks.putAside(path.Join(rb.opts.tierDir(tier), name))
			} else if err == nil {
				m.Blocks = append(m.Blocks, *ref)
			}
			if err != nil {
				return nil, err
			}
		}
	}
	slices.SortStableFunc(m.Blocks, func(a, b BlockRef) int {
		return cmp.Or(cmp.Compare(a.ToIndex, b.ToIndex), strings.Compare(a.Name, b.Name))
	})
	for i := range m.Blocks {
		m.Applied = max(m.Applied, m.Blocks[i].ToIndex)
	}
	return lost, rb.pickTable(tables, first)
}

// tableIndex returns the entry of the log that a series table's name tells.
func tableIndex(name string) (uint64, bool) {
	hex, ok := strings.CutPrefix(name, "series-")
	if !ok || !strings.HasSuffix(name, ".tbl") || len(hex) < 16 {
		return 0, false
	}
	index, err := strconv.ParseUint(hex[:16], 16, 64)
	return index, err == nil
}

func (rb *rebuilder) refOf(tier Tier, name string) (_ *BlockRef, err error) {
	file := path.Join(rb.opts.tierDir(tier), name)
	r, err := block.Open(rb.opts.FS, file)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	meta := r.Meta()
	inherited := rb.descendsFrom(meta.Shard)
	if meta.Shard != rb.opts.ID && !inherited {
		return nil, &model.CorruptionError{Path: file, Err: fmt.Errorf("%w: the block belongs to shard %d", ErrManifest, meta.Shard)}
	}
	if err := rb.blocks.manifest.recoverDownsampling(r); err != nil {
		return nil, err
	}
	if r.Tiered() {
		return rb.tieredRef(file, r.Descriptor(), inherited)
	}
	return &BlockRef{Name: name, Tier: tier, MinT: meta.MinT, MaxT: meta.MaxT, Samples: meta.Samples, Bytes: meta.Bytes,
		FromIndex: meta.FromIndex, ToIndex: meta.ToIndex, Inherited: inherited}, nil
}

// descendsFrom reports whether splits have created the shard from another one.
func (rb *rebuilder) descendsFrom(ancestor int) bool {
	p := rb.opts.Partition
	for id := rb.opts.ID; p != nil && id >= p.Base; {
		if id = p.Parent(id); id == ancestor {
			return true
		}
	}
	return false
}

// tieredRef returns the entry of an index file, and adds its seal to the manifest unless that has a later
// one for the window.
func (rb *rebuilder) tieredRef(file string, descriptor []byte, inherited bool) (*BlockRef, error) {
	var s Seal
	if json.Unmarshal(descriptor, &s) != nil || s.Block == nil || s.Block.Object == nil || !s.Block.Object.valid() {
		return nil, &model.CorruptionError{Path: file, Err: fmt.Errorf("%w: the index does not identify its object", ErrManifest)}
	}
	s.Block.Inherited = inherited
	info, err := rb.opts.FS.Stat(file)
	if err != nil {
		return nil, err
	}
	if m := rb.blocks.manifest; !m.Seals.separate(s.Index, s.MinT, s.MaxT) {
		m.Seals = append(m.Seals.without(func(old Seal) bool { return old.overlaps(s.MinT, s.MaxT) }), s)
		slices.SortFunc(m.Seals, func(a, b Seal) int { return cmp.Compare(a.Index, b.Index) })
		m.Applied = max(m.Applied, s.Adopted)
	}
	ref := *s.Block
	ref.Name, ref.Bytes = path.Base(file), info.Size()
	return &ref, nil
}

// pickTable says from which entry on the log is to be replayed, and by which table: the oldest
// from which the log goes on. A newer one may be of a flush that did not come to its end; what
// is replayed although blocks have it changes nothing.
func (rb *rebuilder) pickTable(tables []string, first uint64) error {
	at := slices.IndexFunc(tables, func(name string) bool {
		index, _ := tableIndex(name)
		return first > 0 && index+1 >= first
	})
	if at < 0 {
		at = len(tables) - 1
	}
	if at < 0 {
		if first > 0 {
			rb.blocks.manifest.Applied = first - 1
		}
		return nil
	}
	name := tables[at]
	// Flushes in which no series came or went leave the table as it is: blocks may reach beyond its name.
	if first > 0 {
		rb.blocks.manifest.Applied = min(rb.blocks.manifest.Applied, first-1)
	}
	index, _ := tableIndex(name)
	rb.blocks.manifest.Applied = max(rb.blocks.manifest.Applied, index)
	size, crc, err := SumFile(context.Background(), rb.opts.FS, path.Join(rb.opts.Dir, name))
	if err != nil {
		return err
	}
	rb.blocks.manifest.Table = &TableRef{Name: name, Size: size, CRC: crc} // its own checksum is read with it
	err = readTable(rb.opts.FS, rb.opts.Dir, rb.blocks.manifest.Table, func(no uint32, _ []byte) { rb.blocks.manifest.NextNo = max(rb.blocks.manifest.NextNo, no+1) })
	if model.IsDamage(err) {
		return nil // Rebuild finds it again
	}
	return err
}

// tableOfBlocks rebuilds the series table from the hot blocks, which have the recent series.
func (rb *rebuilder) tableOfBlocks() error {
	byKey := map[string]uint32{}
	for _, ref := range rb.blocks.manifest.Blocks {
		if ref.Tier != Hot {
			continue
		}
		r, err := block.Open(rb.opts.FS, path.Join(rb.opts.Dir, ref.Name))
		if model.IsDamage(err) || notExist(err) {
			continue
		}
		if err != nil {
			return err
		}
		scan := r.TransientScan()
		for ord := range uint32(r.Meta().Series) {
			if err := scan.Seek(ord); model.IsDamage(err) {
				continue
			} else if err != nil {
				return errors.Join(err, r.Close())
			}
			no := uint32(scan.No)
			rb.blocks.manifest.NextNo = max(rb.blocks.manifest.NextNo, no+1)
			if rb.opts.InLog == nil || rb.opts.InLog(no, scan.Key) {
				byKey[string(scan.Key)] = max(byKey[string(scan.Key)], no)
			}
		}
		if err := r.Close(); err != nil {
			return err
		}
	}
	entries := tableOf(func(add func(uint32, []byte)) {
		for _, key := range slices.SortedFunc(maps.Keys(byKey), func(a, b string) int { return cmp.Compare(byKey[a], byKey[b]) }) {
			add(byKey[key], model.KeyBytes(key))
		}
	})
	if t := rb.blocks.manifest.Table; t != nil {
		if err := vfs.KeepCopy(rb.opts.FS, path.Join(rb.opts.Dir, t.Name), damagedSuffix); err != nil {
			return err
		}
	}
	table, err := writeTable(rb.opts.FS, rb.opts.Dir, rb.blocks.tableName(rb.blocks.manifest.Applied), entries, nil)
	rb.blocks.manifest.Table = table
	return err
}
