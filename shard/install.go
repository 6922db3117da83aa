package shard

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"slices"
	"sync"

	"github.com/strandline-db/strandline/wal/vfs"
)

// An Offer is what another replica of the shard needs to become equal to this one at the manifest's
// index. Manifest and series table come as bytes. Blocks are read with ReadBlock, and so is a table
// that is too large to go with the rest. All stay readable until Release.
type Offer struct {
	Manifest Manifest
	Data     []byte // for Install
	s        *Shard
	v        *view
}

// offers are those not yet released.
type offers struct {
	mu struct {
		sync.Mutex
		open []*Offer
	}
}

// Offer makes an offer of the shard's durable state. It fails with ErrDamaged if a block is
// known to be.
func (s *Shard) Offer(ctx context.Context) (*Offer, error) {
	for name := range s.blocks.quarantined() {
		return nil, fmt.Errorf("shard %d: %w: %s", s.opts.ID, ErrDamaged, name)
	}
	return s.OfferSound(ctx)
}

// OfferSound is Offer for Repair, which needs some of the blocks alone. The offer names all, so
// that nothing is taken for empty, and those that are damaged can't be read.
func (s *Shard) OfferSound(ctx context.Context) (*Offer, error) {
	if err := s.blocks.lock(ctx); err != nil {
		return nil, err
	}
	defer s.blocks.maintain.give()
	o := &Offer{Manifest: *s.blocks.manifest, s: s}
	m, err := encodeManifest(s.blocks.manifest)
	if err != nil {
		return nil, err
	}
	o.Data = append(binary.AppendUvarint(nil, uint64(len(m))), m...)
	if o.v, err = s.blocks.offerFiles(o); err != nil {
		return nil, err
	}
	s.offers.mu.Lock()
	defer s.offers.mu.Unlock()
	s.offers.mu.open = append(s.offers.mu.open, o)
	return o, nil
}

// offerFiles holds the blocks for an offer, and the series table if that is too large for
// its data; otherwise it appends it there.
func (bs *blockSet) offerFiles(o *Offer) (*view, error) {
	live := bs.live.acquire()
	v := newView(live.blocks)
	err := live.release()
	if t := bs.manifest.Table; t != nil && err == nil {
		name := path.Join(bs.opts.Dir, t.Name)
		if t.Size > bs.opts.OfferedTable {
			v.table, err = bs.opts.FS.Open(name)
		} else {
			var b []byte
			b, err = vfs.ReadFile(bs.opts.FS, name)
			o.Data = append(o.Data, b...)
		}
	}
	if err != nil {
		return nil, errors.Join(err, v.release())
	}
	return v, nil
}

// Release lets the offer's blocks go.
func (o *Offer) Release() error {
	o.s.offers.mu.Lock()
	o.s.offers.mu.open = slices.DeleteFunc(o.s.offers.mu.open, func(x *Offer) bool { return x == o })
	o.s.offers.mu.Unlock()
	return o.v.release()
}

// ReadBlock appends to dst up to n bytes at off of the file of a block that an open offer names,
// of its rollups if it is tiered, or of its series table. Without such an offer it fails with fs.ErrNotExist, and with
// ErrDamaged if the block is in quarantine.
func (s *Shard) ReadBlock(dst []byte, name string, off int64, n int) (_ []byte, err error) {
	v, held := s.offers.find(name)
	if v == nil {
		return nil, fmt.Errorf("block %s: %w", name, fs.ErrNotExist)
	}
	defer func() { err = errors.Join(err, v.release()) }()
	f := v.table
	if held != nil {
		if held.bad.Load() != nil {
			return nil, fmt.Errorf("block %s: %w", name, ErrDamaged)
		}
		if f, err = s.opts.FS.Open(path.Join(path.Dir(held.path), name)); err != nil {
			return nil, err
		}
		defer func() { err = errors.Join(err, f.Close()) }()
	}
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if off < 0 || off > size {
		return nil, fmt.Errorf("block %s: offset %d is out of range for a file of %d bytes", name, off, size)
	}
	had, n := len(dst), int(min(int64(n), size-off))
	dst = slices.Grow(dst, n)[:had+n]
	_, err = f.ReadAt(dst[had:], off)
	return dst, err
}

// find finds a block of an open offer and holds its view; only that if the name is the
// series table's, and neither if there is none.
func (o *offers) find(name string) (*view, *liveBlock) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, offer := range o.mu.open {
		if offer.v.table != nil && offer.Manifest.Table.Name == name {
			offer.v.refs.Add(1)
			return offer.v, nil
		}
		for _, b := range offer.v.blocks {
			if b.ref.Name == name || b.ref.RollupBytes > 0 && rollupName(b.ref.Name) == name {
				offer.v.refs.Add(1)
				return offer.v, b
			}
		}
	}
	return nil, nil
}

// Install makes this replica equal to another's offer, whose blocks it fetches. The
// new state is durable and visible at once, or an error leaves the old one. The
// caller resets the log to m.Applied afterwards; Open does so if a crash comes first.
func (s *Shard) Install(ctx context.Context, data []byte, m Mark, fetch Fetch) error {
	if err := s.blocks.lock(ctx); err != nil {
		return err
	}
	defer s.blocks.maintain.give()
	if s.blocks.failed != nil {
		return s.blocks.failed
	}
	from, rawTable, err := decodeOffer(data)
	if err != nil {
		return err
	}
	if from.Shard != s.opts.ID {
		return fmt.Errorf("%w: received a snapshot of shard %d, expected shard %d", ErrManifest, from.Shard, s.opts.ID)
	}
	if m.Applied < s.blocks.manifest.Applied {
		return fmt.Errorf("%w: the snapshot at log index %d is older than the local state at index %d", ErrManifest, m.Applied, s.blocks.manifest.Applied)
	}
	s.blocks.preemptLocked()
	next := *from
	table, err := s.fetcher.installTable(ctx, &next, rawTable, fetch)
	if err != nil {
		return err
	}
	added, err := s.fetcher.fetchBlocks(ctx, from.Blocks, fetch)
	if err != nil { // what was fetched is there for the next attempt, but for the table
		if next.Table != nil {
			err = errors.Join(err, s.opts.removeIfThere(path.Join(s.opts.Dir, next.Table.Name)))
		}
		return err
	}
	next.setMark(&m)
	next.Installed = true
	removed := map[string]bool{}
	for _, b := range s.blocks.manifest.Blocks {
		removed[b.Name] = true
	}
	s.opts.fail("install-before-manifest")
	var wake []Sink
	if err := s.blocks.commit(&next, added, removed, func() { wake = s.head.replaceLocked(&next, table) }); err != nil {
		s.blocks.failed = fmt.Errorf("shard %d: failed to install a snapshot: %w", s.opts.ID, err)
		return s.blocks.failed
	}
	wakeAll(wake)
	s.opts.fail("install-after-manifest")
	return s.blocks.dropFetched()
}

// splitOffer splits an offer's data into the manifest and the series table.
func splitOffer(data []byte) (m *Manifest, table []byte, err error) {
	n, k := binary.Uvarint(data)
	if k <= 0 || n > uint64(len(data)-k) {
		return nil, nil, fmt.Errorf("%w: the snapshot is truncated", ErrManifest)
	}
	m, err = decodeManifest("offer", data[k:k+int(n)])
	return m, data[k+int(n):], err
}

// OfferedTerms returns Manifest.Terms of an offer's data.
func OfferedTerms(data []byte) ([]TermStart, error) {
	m, _, err := splitOffer(data)
	if err != nil {
		return nil, err
	}
	return m.Terms, nil
}

// decodeOffer is splitOffer with a table that is verified, or nothing if it is to be fetched.
func decodeOffer(data []byte) (m *Manifest, table []byte, err error) {
	if m, table, err = splitOffer(data); err != nil {
		return nil, nil, err
	}
	if m.Table != nil && len(table) > 0 {
		err = m.Table.check(int64(len(table)), crc32.Checksum(table, castagnoli))
	}
	return m, table, err
}
