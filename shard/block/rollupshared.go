package block

import (
	"context"

	"github.com/strandline-db/strandline/wal/varint"
)

// sharedSection has the data that the records of a group share with later ones. It is immutable.
type sharedSection struct {
	*handle[sharedSection] // for Rollups.shared
	group                  uint32
	data                   []byte
}

// Shared returns the data that RollupWriter.Share has stored at a location. It must not be modified.
func (x *Rollups) Shared(ctx context.Context, group, offset uint32) (_ []byte, err error) {
	if !x.CanShare() || group >= groupCount(x.series) {
		return nil, x.corrupt(x.offsets, errFormat)
	}

	s := x.shared.get(group)
	if s == nil || s.group != group {
		key := cacheKey{x.id, ^int64(group*groupRecords + 1)} // next to that of the group
		s, err = load(ctx, x.cache, key, func() (*sharedSection, int, error) {
			data, err := x.readShared(ctx, group, x.cache)
			s := &sharedSection{group: group, data: data}
			s.handle = newHandle(s)
			return s, cap(data), err
		})
		if err != nil {
			return nil, err
		}
		x.shared.put(group, s.handle)
	}

	r := varint.Reader{B: s.data[min(uint64(offset), uint64(len(s.data))):]}
	data := r.Bytes()
	if r.Bad {
		return nil, x.corrupt(x.offsets, errFormat)
	}
	return data, nil
}

// readShared returns the contents of a group's shared section, or nil if it has none. cache is used for the offset pages.
func (x *Rollups) readShared(ctx context.Context, group uint32, cache *Cache) ([]byte, error) {
	var offsets [4]uint64
	if err := x.readGroupOffsets(ctx, offsets[:], group, cache); err != nil {
		return nil, err
	}

	at := place{int64(offsets[2]), uint32(offsets[3] - offsets[2])}
	if at.len == 0 {
		return nil, nil
	}
	return readSection(boundFile{x.f, ctx}, x.path, at, x.dec)
}

// verifyShared is Verify for the shared section of a group, if it has one.
func (x *Rollups) verifyShared(ctx context.Context, group uint32, cache *Cache, read func(bytes int) error) error {
	if !x.CanShare() {
		return nil
	}
	data, err := x.readShared(ctx, group, cache)
	if err != nil || len(data) == 0 {
		return err
	}
	return read(len(data))
}
