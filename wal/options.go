package wal

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/strandline-db/strandline/wal/vfs"
)

// Options configure a log. A nil *Options or a zero field selects the default.
type Options struct {
	FS          vfs.FS // default: the operating system's file system
	SegmentSize int64  // maximum size of a segment, which is smaller at low write rates. Default: 64 MiB
	Logger      *slog.Logger
	// Pace lets more writers share an fsync in a log with many independent writers. With 0, every
	// writer writes immediately. Otherwise:
	//
	//   - A writer yields to other callers before it writes.
	//   - It waits up to Pace for streams that were recently written together with its own.
	//   - Under continuous load, at most one fsync starts per Pace.
	Pace time.Duration
	// Quarantine lets a corrupt log open without the data that follows the corruption; see
	// Log.Doubt. It is for callers that can fetch that data from a replica. Without it, Open fails.
	Quarantine bool
	// Reserve is the number of free bytes on the disk that the log does not use for optional writes. It does not
	// preallocate a segment, start one early or copy entries forward if that would leave less.
	Reserve int64
	// BeforeTruncate, if set, is called by TruncateFront while the entries up to the index can still be read.
	BeforeTruncate func(s StreamID, upto uint64)
	// Failpoint is called with the name of each step at which tests can inject a crash. It is nil
	// outside tests.
	Failpoint func(name string)
}

// EnsureDefaults sets zero fields to their defaults.
func (o *Options) EnsureDefaults() {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.SegmentSize == 0 {
		o.SegmentSize = 64 << 20
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Failpoint == nil {
		o.Failpoint = func(string) {}
	}
}

// Validate reports invalid options.
func (o *Options) Validate() error {
	if o.SegmentSize < 4096 || o.SegmentSize > 1<<31 {
		return fmt.Errorf("wal: the segment size of %d bytes is not between 4 KiB and 2 GiB", o.SegmentSize)
	}
	if o.Pace < 0 {
		return fmt.Errorf("wal: Pace is %v; it must not be negative", o.Pace)
	}
	return nil
}
