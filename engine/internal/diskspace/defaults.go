package diskspace

import (
	"math"
	"path"

	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	// The default of MinFreeBytes is a fraction of the file system, within these limits. The lower one leaves enough
	// headroom for the manifests of a small store.
	lowestMinFree  = 4 << 20
	highestMinFree = 256 << 20
	minFreeDivisor = 8

	mebibyte = 1 << 20
)

// sizedFS is a file system that reports its capacity, like vfs.OS.
type sizedFS interface {
	Capacity(dir string) (uint64, error)
}

// DefaultMinFree returns the default of MinFreeBytes for a data directory, which need not exist yet. It depends on the
// capacity instead of the free space, so that it is the same after a restart on a full disk.
func DefaultMinFree(fsys vfs.FS, dir string) int64 {
	capacity := capacityOf(fsys, dir)
	if capacity == 0 {
		return highestMinFree
	}

	fraction := capacity / minFreeDivisor / mebibyte * mebibyte
	return int64(min(max(fraction, lowestMinFree), highestMinFree))
}

// Share returns a percentage of the space that dir can use, in whole MiB. It returns 0 if the capacity is unknown.
func Share(fsys vfs.FS, dir string, percent int) int64 {
	usable := min(capacityOf(fsys, dir), math.MaxInt64)

	// A volume can be a directory on a file system that has other data too.
	if free, err := fsys.Free(dir); err == nil && free < usable {
		usable = min(usable, free+sizeOf(fsys, dir))
	}
	return int64(usable) / mebibyte * int64(percent) / 100 * mebibyte
}

// sizeOf returns the total size of the readable files at or below a path.
func sizeOf(fsys vfs.FS, name string) (size uint64) {
	info, err := fsys.Stat(name)
	if err != nil {
		return 0
	}
	if !info.IsDir() {
		return uint64(info.Size())
	}

	entries, _ := fsys.List(name)
	for _, entry := range entries {
		size += sizeOf(fsys, path.Join(name, entry))
	}
	return size
}

// capacityOf returns the size of the file system that holds dir, which need not exist yet. It returns 0 if that is
// unknown, as on some network and FUSE file systems.
func capacityOf(fsys vfs.FS, dir string) uint64 {
	sized, ok := fsys.(sizedFS)
	if !ok {
		return 0
	}

	capacity, err := sized.Capacity(dir)
	for err != nil && dir != path.Dir(dir) {
		dir = path.Dir(dir)
		capacity, err = sized.Capacity(dir)
	}
	if err != nil {
		return 0
	}
	return capacity
}

// DefaultSegmentBytes returns the maximum size of WAL segments that suits a default from DefaultMinFree. Segments are
// deleted as a whole, so one must be small compared with the reserve.
func DefaultSegmentBytes(minFree int64) int64 { return minFree / 4 }
