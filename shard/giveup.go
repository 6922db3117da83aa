package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/strandline-db/strandline/shard/model"
)

// Remains says what can still be read of a damaged block.
type Remains struct {
	Shard   int    `json:"shard"`
	Block   string `json:"block"` // its file's name
	Tier    string `json:"tier"`
	MinT    int64  `json:"minT"` // of the samples that it had, in milliseconds
	MaxT    int64  `json:"maxT"`
	Samples int64  `json:"samples"` // that it had: floats, histograms and exemplars
	Kept    int64  `json:"kept"`    // that can be read
}

// Quarantined returns how many live blocks are known to be damaged.
func (s *Shard) Quarantined() int { return len(s.blocks.quarantined()) }

// LoadBlocks reads the tables of contents, which a start leaves alone, and so finds damage in them.
func (s *Shard) LoadBlocks() error {
	v := s.blocks.live.acquire()
	var errs []error
	for _, b := range v.blocks {
		if b.r == nil {
			continue
		}
		if err := s.blocks.suspect(b, b.r.Load()); !model.IsDamage(err) {
			errs = append(errs, err)
		}
	}
	return errors.Join(append(errs, v.release())...)
}

// Damaged returns the live blocks that are known to be damaged, with what can be read of them.
func (s *Shard) Damaged(ctx context.Context) ([]Remains, error) {
	var out []Remains
	for _, b := range s.Blocks() {
		if !s.blocks.quarantined()[b.Name] || b.Object != nil { // SyncObjects restores it
			continue
		}
		r, err := s.Remains(ctx, b.Name)
		if err != nil {
			return nil, err
		}
		out = append(out, *r)
	}
	return out, nil
}

// Remains reads a live block and tells what can be read of it. It fails with fs.ErrNotExist if
// there is none of the name.
func (s *Shard) Remains(ctx context.Context, name string) (_ *Remains, err error) {
	v := s.blocks.live.acquire()
	defer func() {
		if rerr := v.release(); err == nil {
			err = rerr
		}
	}()
	b, err := v.find(name)
	if err != nil {
		return nil, fmt.Errorf("shard %d: %w", s.opts.ID, err)
	}
	out := s.blocks.remains(b)
	src, err := s.blocks.salvage(ctx, b)
	if err != nil {
		return nil, err
	}
	var m merger
	var ex []blob
	for {
		if _, _, ok := src.next(); !ok || ctx.Err() != nil {
			break
		}
		m.reset()
		if ex, err = src.read(&m, ex[:0]); err != nil {
			return nil, err
		}
		out.Kept += int64(len(m.cols.T) + len(m.hist) + m.intervals.samples() + len(ex))
	}
	return out, cmp.Or(src.err, context.Cause(ctx))
}

func (bs *blockSet) remains(b *liveBlock) *Remains {
	return &Remains{Shard: bs.opts.ID, Block: b.ref.Name, Tier: b.ref.Tier.String(), MinT: b.ref.MinT, MaxT: b.ref.MaxT, Samples: b.ref.Samples}
}

func (v *view) find(name string) (*liveBlock, error) {
	i := slices.IndexFunc(v.blocks, func(b *liveBlock) bool { return b.ref.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("block %s: %w", name, fs.ErrNotExist)
	}
	return v.blocks[i], nil
}

// salvage returns a source of the readable samples of a block. It requires no lock.
func (bs *blockSet) salvage(ctx context.Context, b *liveBlock) (*blockSource, error) {
	src := &blockSource{keyMerge: keyMerge{blocks: bs, skipCorrupt: true}, manifest: bs.durable.Load()}
	src.r.omit = func(_ *liveBlock, err error) bool { return model.IsDamage(err) }
	if b.r != nil && b.ref.Object == nil {
		src.add(b)
	}
	return src, src.start(ctx)
}

// GiveUp replaces a live block by one of all that can still be read of it, and puts its file
// aside. Of one that is sound nothing is lost. It is for a shard of which there is no other
// replica, and fails with fs.ErrNotExist if there is no block of the name.
func (s *Shard) GiveUp(ctx context.Context, name string) (_ *Remains, err error) {
	if err := s.blocks.lock(ctx); err != nil {
		return nil, err
	}
	defer s.blocks.maintain.give()
	if s.blocks.failed != nil {
		return nil, s.blocks.failed
	}
	v := s.blocks.live.acquire()
	defer func() {
		if rerr := v.release(); err == nil {
			err = rerr
		}
	}()
	b, err := v.find(name)
	if err != nil {
		return nil, fmt.Errorf("shard %d: %w", s.opts.ID, err)
	}
	if b.ref.Object != nil {
		return nil, fmt.Errorf("%w: block %d/%s is in the object store, from which the server restores its index automatically", model.ErrConflict, s.opts.ID, name)
	}
	src, err := s.blocks.salvage(ctx, b)
	if err != nil {
		return nil, err
	}
	added, _, err := s.writer.writeBlocks(ctx, src, s.opts.inPlaceOf(&b.ref))
	if err == nil {
		err = src.err
	}
	if err != nil {
		return nil, err
	}
	b.putAside = s.blocks.putAside
	next := *s.blocks.manifest
	if err := s.blocks.commit(&next, added, map[string]bool{name: true}, s.head.changeAllLocked); err != nil {
		s.blocks.failed = fmt.Errorf("shard %d: failed to discard a corrupt block: %w", s.opts.ID, err)
		return nil, s.blocks.failed
	}
	out := s.blocks.remains(b)
	for i := range added {
		out.Kept += added[i].Samples
	}
	s.opts.Logger.Warn("discarded the unreadable samples of a block; the original file is kept under a new name", "shard", s.opts.ID, "block", name,
		"samples", out.Samples, "kept", out.Kept, "file", b.path+damagedSuffix)
	return out, nil
}
