package block

import "slices"

// HasName reports whether any series has a label with this name. It loads the block if necessary,
// and returns true if that fails, so that the caller continues with a read that reports the error.
//
// Deprecated: Use [Reader.MayHave], which does no I/O, or [Reader.Names].
func (r *Reader) HasName(name string) bool {
	names, err := r.Names()
	return err != nil || slices.Contains(names, name)
}

// SeekWithin is Seek, and never reports that it has omitted Chunks.
//
// Deprecated: Use [Scan.Locate] and [Scan.Overlaps].
func (s *Scan) SeekWithin(ord uint32, _, _ int64) (within bool, _ error) { return false, s.Seek(ord) }
