package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
)

// inode is a file's content, with what a power cut would bring back.
type inode struct {
	mu struct {
		sync.RWMutex
		size     int64
		data     []byte           // The rest of the file, up to size, is zeros that use no memory.
		safeSize int64            // size at the last Sync
		old      map[int64][]byte // sectors written since the last Sync, as they were then
		lost     map[int64][]byte // those that a Sync which failed gave up, as the disk may have them for ever
	}
}

func (f *inode) size() int64 {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.mu.size
}

// crashClone returns the content after a power cut.
func (f *inode) crashClone(keep func() bool) *inode {
	f.mu.RLock()
	defer f.mu.RUnlock()
	out := &inode{}
	size := f.mu.size
	if size != f.mu.safeSize && !keep() {
		size = f.mu.safeSize
	}
	out.mu.data = slices.Clone(f.mu.data[:min(size, int64(len(f.mu.data)))])
	for _, sectors := range []map[int64][]byte{f.mu.old, f.mu.lost} {
		for _, s := range slices.Sorted(maps.Keys(sectors)) {
			if at := s * sectorSize; at < size && !keep() {
				end := min(at+sectorSize, size)
				out.extendLocked(end)
				clear(out.mu.data[at:end])
				copy(out.mu.data[at:], sectors[s])
			}
		}
	}
	out.mu.size, out.mu.safeSize = size, size
	return out
}

// rememberLocked saves the sectors of a range before they change.
func (f *inode) rememberLocked(from, to int64) {
	if f.mu.old == nil {
		f.mu.old = map[int64][]byte{}
	}
	for s := from / sectorSize; s*sectorSize < to; s++ {
		if _, ok := f.mu.old[s]; ok {
			continue
		}
		if b, ok := f.mu.lost[s]; ok { // written anew, it is for the next Sync again
			f.mu.old[s] = b
			delete(f.mu.lost, s)
			continue
		}
		var b []byte
		if at := s * sectorSize; at < int64(len(f.mu.data)) {
			b = append(b, f.mu.data[at:min(at+sectorSize, int64(len(f.mu.data)))]...)
		}
		f.mu.old[s] = b
	}
}

func (f *inode) truncate(size int64) error {
	if size < 0 {
		return fs.ErrInvalid
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.resizeLocked(size)
	return nil
}

func (f *inode) resizeLocked(size int64) {
	if size < f.mu.size {
		end, stored := f.mu.size, int64(len(f.mu.data))
		keep := min(size, stored)
		if len(f.mu.lost) == 0 { // an end of zeros, as preallocated files have, need not be remembered
			end = max(size, keep+int64(len(trimZeros(f.mu.data[keep:]))))
		}
		f.rememberLocked(size, end)
		f.mu.data = f.mu.data[:keep]
	}
	f.mu.size = size
}

// extendLocked makes data, and the file, at least end bytes long.
func (f *inode) extendLocked(end int64) {
	if missing := end - int64(len(f.mu.data)); missing > 0 {
		f.mu.data = append(f.mu.data, make([]byte, missing)...)
	}
	f.mu.size = max(f.mu.size, end)
}

// trimZeros returns b without the whole sectors of zeros at its end.
func trimZeros(b []byte) []byte {
	var zeros [sectorSize]byte
	for len(b) >= sectorSize && bytes.Equal(b[len(b)-sectorSize:], zeros[:]) {
		b = b[:len(b)-sectorSize]
	}
	return b
}

// memFile is one opening of an inode.
type memFile struct {
	*inode
	write  bool
	closed bool
}

// ReadAt implements File.
func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	f.inode.mu.RLock()
	defer f.inode.mu.RUnlock()
	if f.closed {
		return 0, fs.ErrClosed
	}
	if off >= f.inode.mu.size {
		return 0, io.EOF
	}
	data, n := f.inode.mu.data, int(min(int64(len(p)), f.inode.mu.size-off))
	clear(p[copy(p, data[min(off, int64(len(data))):]):n])
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

// WriteAt implements File.
func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	f.inode.mu.Lock()
	defer f.inode.mu.Unlock()
	if err := f.writableLocked(); err != nil {
		return 0, err
	}
	end := off + int64(len(p))
	f.rememberLocked(off, end)
	f.extendLocked(end)
	return copy(f.inode.mu.data[off:], p), nil
}

var errReadOnly = errors.New("vfs: file is open for reading only")

func (f *memFile) writableLocked() error {
	if f.closed {
		return fs.ErrClosed
	}
	if !f.write {
		return fmt.Errorf("write: %w", errReadOnly)
	}
	return nil
}

// Sync implements File.
func (f *memFile) Sync() error {
	f.inode.mu.Lock()
	defer f.inode.mu.Unlock()
	if f.closed {
		return fs.ErrClosed
	}
	clear(f.inode.mu.old)
	f.inode.mu.safeSize = f.inode.mu.size
	return nil
}

// failSync is a Sync that fails as Linux does it: what was to be written shows in the page
// cache, counts as clean, and no later Sync writes it.
func (f *memFile) failSync() {
	f.inode.mu.Lock()
	defer f.inode.mu.Unlock()
	if f.inode.mu.lost == nil {
		f.inode.mu.lost = map[int64][]byte{}
	}
	maps.Copy(f.inode.mu.lost, f.inode.mu.old)
	clear(f.inode.mu.old)
}

// Truncate implements File.
func (f *memFile) Truncate(size int64) error { return f.truncate(size) }

// Preallocate implements File.
func (f *memFile) Preallocate(size int64) error {
	f.inode.mu.Lock()
	defer f.inode.mu.Unlock()
	if err := f.writableLocked(); err != nil {
		return err
	}
	f.inode.mu.size = max(f.inode.mu.size, size)
	return nil
}

// Size implements File.
func (f *memFile) Size() (int64, error) { return f.size(), nil }

// Close implements File.
func (f *memFile) Close() error {
	f.inode.mu.Lock()
	defer f.inode.mu.Unlock()
	if f.closed {
		return fs.ErrClosed
	}
	f.closed = true
	return nil
}
