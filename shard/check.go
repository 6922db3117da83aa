package shard

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/rollup"
)

// Check verifies a closed shard's files and reports each fault. It verifies only the index of a tiered block.
func Check(ctx context.Context, o Options, report func(path string, err error)) {
	CheckExcept(ctx, o, nil, report)
}

// CheckExcept is like Check, but omits the blocks whose paths are in skip.
func CheckExcept(ctx context.Context, o Options, skip map[string]bool, report func(path string, err error)) {
	o.EnsureDefaults()
	m, err := ReadManifest(o.FS, o.Dir)
	if notExist(err) {
		if err = newBlockSet(&o, nil).lostManifest(); err == nil {
			return // it begins empty
		}
	}
	if err != nil {
		report(path.Join(o.Dir, manifestName), err)
		return
	}
	if m.Shard != o.ID {
		report(path.Join(o.Dir, manifestName), fmt.Errorf("%w: it belongs to shard %d, not %d", ErrManifest, m.Shard, o.ID))
	}
	if m.Table != nil {
		if err := readTable(o.FS, o.Dir, m.Table, func(uint32, []byte) {}); err != nil {
			report(path.Join(o.Dir, m.Table.Name), err)
		}
	}
	for _, ref := range m.Blocks {
		name := path.Join(o.tierDir(ref.Tier), ref.Name)
		if skip[name] {
			continue
		}
		if err := checkBlock(ctx, o, name, ref); err != nil {
			report(name, err)
		}
	}
}

func checkBlock(ctx context.Context, o Options, name string, ref BlockRef) (err error) {
	r, err := block.Open(o.FS, name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	if err := describes(o, &ref, r.Meta()); err != nil {
		return err
	}
	return r.Verify(ctx, decodable)
}

// describes reports whether a manifest's line is about a block.
func describes(o Options, ref *BlockRef, meta block.Meta) error {
	if meta.MinT != ref.MinT || meta.MaxT != ref.MaxT || meta.Samples != ref.Samples || meta.Shard != o.ID && !(ref.Inherited && meta.Shard < o.ID) {
		return fmt.Errorf("%w: the block does not match its manifest entry", ErrManifest)
	}
	return nil
}

// decodable returns a check that a chunk's bytes decode.
func decodable(kind chunk.Kind, data []byte) error {
	var d chunk.Decoder
	if kind == chunk.Downsampled {
		_, err := new(rollup.Codec).DecodeIntervals(nil, data)
		return err
	}
	if kind == chunk.Floats {
		_, _, _, err := d.Floats(data, nil, nil, nil)
		return err
	}
	_, _, _, err := d.Blobs(data, nil, nil, nil)
	return err
}
