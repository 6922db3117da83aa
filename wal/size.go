package wal

import "path"

// ClosedBytes returns the size of all segments except the one that is being written. That is the disk space that
// truncating every stream would free. Segments that cannot be examined, or are deleted meanwhile, are not counted.
func (l *Log) ClosedBytes() (bytes int64) {
	seqs, err := listSegments(l.fs, l.dir)
	if err != nil || len(seqs) == 0 {
		return 0
	}
	for _, seq := range seqs[:len(seqs)-1] {
		if info, err := l.fs.Stat(path.Join(l.dir, segmentName(seq))); err == nil {
			bytes += info.Size()
		}
	}
	return bytes
}
