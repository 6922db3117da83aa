package wal

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/strandline-db/strandline/wal/vfs"
)

// A log with Options.Quarantine opens although it is damaged, by more than a torn tail. It keeps
// what lies before the damage. The rest is in quarantine: it is renamed, and DOUBT says so. The
// owner must get the lost entries from elsewhere before it acts on those that are left.

// quarantineSuffix marks segments in quarantine, and copies of segments of which a part stays.
const quarantineSuffix = ".damaged"

// Quarantined reports whether parts of the log are in quarantine. They stay there, over restarts,
// until DropQuarantined or KeepQuarantined.
func (l *Log) Quarantined() (bool, error) {
	names, err := l.fs.List(l.dir)
	return slices.ContainsFunc(names, isQuarantined), err
}

func isQuarantined(name string) bool { return strings.HasSuffix(name, segmentSuffix+quarantineSuffix) }

// DropQuarantined deletes what is in quarantine.
func (l *Log) DropQuarantined() error { return l.endQuarantine(l.fs.Remove) }

// KeepQuarantined ends the quarantine and keeps its files, under names that the log does not know.
func (l *Log) KeepQuarantined() error {
	return l.endQuarantine(func(name string) error {
		to, err := vfs.FreeName(l.fs, name)
		if err != nil {
			return err
		}
		return l.fs.Rename(name, to)
	})
}

func (l *Log) endQuarantine(of func(name string) error) error {
	names, err := l.fs.List(l.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if isQuarantined(name) {
			if err := of(path.Join(l.dir, name)); err != nil {
				return err
			}
		}
	}
	return l.fs.SyncDir(l.dir)
}

// recoverOrQuarantine is recover, and with Options.Quarantine goes on in spite of damage. It may
// have to twice: a missing newest segment is found before damage in the segments that are there.
func (l *Log) recoverOrQuarantine() error {
	err := l.recover()
	for range 2 {
		var damage *CorruptionError
		if !l.opts.Quarantine || !errors.As(err, &damage) || errors.Is(err, errVersion) {
			break
		}
		l.opts.Logger.Error("the WAL is corrupt; the data after the corruption was quarantined, and acknowledged entries may be missing", "err", err)
		if l.f != nil { // of the last segment, while segments before the first are missing
			if err := l.f.Close(); err != nil {
				return err
			}
			l.f = nil
		}
		if err := l.replaceAnchor(nil); err != nil { // The quarantine can move the segment.
			return err
		}
		if err := l.quarantine(damage); err != nil {
			return err
		}
		l.st = newState()
		l.number = 0
		l.oldest = 0
		l.closedSizes = nil
		l.healing = true
		l.countDamage()
		err = l.recover()
	}
	return err
}

// quarantine takes everything from the damage on out of the log. The doubt is durable first, and
// segments are renamed from the last one back. So a crash in between leaves a doubt, and the same
// damage or none.
func (l *Log) quarantine(damage *CorruptionError) error {
	if err := l.setDoubt(fmt.Sprintf("the WAL was corrupt at byte %d of %s (%v); all later data was quarantined", damage.Offset, path.Base(damage.Path), damage.Err)); err != nil {
		return err
	}
	hex, _ := strings.CutSuffix(path.Base(damage.Path), segmentSuffix)
	first, err := strconv.ParseUint(hex, 16, 64)
	if err != nil {
		return damage
	}
	names, err := l.fs.List(l.dir)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, segmentSuffix) })
	if len(names) > 0 && names[0] > segmentName(first) {
		return nil // segments are missing in front: recover goes on without their entries
	}
	newest := first
	if damage.Offset < segmentHeader {
		newest--
	}
	if err := l.noteNewest(newest); err != nil { // so that a crash in the midst leaves no second damage
		return err
	}
	slices.Reverse(names)
	for _, name := range names {
		if name < segmentName(first) || name == segmentName(first) && damage.Offset >= segmentHeader {
			break
		}
		l.opts.Failpoint("wal-quarantine")
		if err := l.fs.Rename(path.Join(l.dir, name), path.Join(l.dir, name+quarantineSuffix)); err != nil {
			return err
		}
		if err := l.fs.SyncDir(l.dir); err != nil {
			return err
		}
	}
	if damage.Offset < segmentHeader {
		return nil
	}
	return l.cutCopied(damage.Path, damage.Offset)
}

// cutCopied cuts a segment at off, having made a copy of it.
func (l *Log) cutCopied(name string, off int64) (err error) {
	f, err := l.fs.OpenReadWrite(name)
	if errors.Is(err, fs.ErrNotExist) { // a segment that is missing itself
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	b, err := vfs.ReadFile(l.fs, name)
	if err != nil {
		return err
	}
	if err := vfs.WriteFile(l.fs, name+quarantineSuffix, b); err != nil {
		return err
	}
	if err := f.Truncate(off); err != nil {
		return err
	}
	return f.Sync()
}

// heal makes streams begin behind what is missing in front of them. That lay in segments that are
// gone. Either it was dead, by a record that is gone too, or it was lost with them.
func (l *Log) heal() error {
	buf := make([]byte, batchHeader)
	for _, id := range l.st.ids() {
		switch s := l.st.streams[id]; {
		case len(s.at) == 0 && s.base < s.last:
			buf = appendControl(buf, kindReset, id, s.last)
		case s.missingUpTo() > s.base:
			buf = appendControl(buf, kindFront, id, s.missingUpTo())
		}
	}
	if len(buf) == batchHeader {
		return nil
	}
	return l.appendBatch(buf)
}
