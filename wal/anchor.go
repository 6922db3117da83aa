package wal

import (
	"errors"
	"fmt"
	"path"

	"github.com/strandline-db/strandline/wal/vfs"
)

// CheckInPlace returns an error that wraps vfs.ErrRemoved if the current segment, the log's directory or the data directory
// that contains it has been removed or replaced. The log checks this after every batch, so only the owner of an idle log
// needs to call it. It does not wait for a write.
func (l *Log) CheckInPlace() error {
	l.anchor.Lock()
	defer l.anchor.Unlock()

	err := l.anchor.segment.Check()
	if errors.Is(err, vfs.ErrRemoved) {
		return fmt.Errorf("%w; put the data directory back or restore a backup, and then restart", err)
	}
	return err
}

// anchorSegment makes CheckInPlace check segment seq, which must be open.
func (l *Log) anchorSegment(seq uint64) error {
	anchor, err := vfs.NewAnchor(l.fs, path.Join(l.dir, segmentName(seq)))
	if err != nil {
		return err
	}
	return l.replaceAnchor(anchor)
}

// replaceAnchor closes the current anchor. next is nil when the log is closed.
func (l *Log) replaceAnchor(next *vfs.Anchor) error {
	l.anchor.Lock()
	defer l.anchor.Unlock()

	previous := l.anchor.segment
	l.anchor.segment = next
	return previous.Close()
}
