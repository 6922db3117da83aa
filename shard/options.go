package shard

import (
	"errors"
	"io/fs"
	"log/slog"
	"time"

	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/internal/serieskeys"
	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Options configure a shard. Zero means the default where one is named.
type Options struct {
	ID  int
	Dir string // manifest, series table and hot blocks
	// WarmDir and ColdDir hold the blocks of these tiers; Dir/warm and Dir/cold if empty.
	WarmDir, ColdDir string
	FS               vfs.FS // the machine's, if nil
	Logger           *slog.Logger
	IndexCache       *block.Cache   // for what selections read of or derive from indexes; nil: none
	Bucket           *block.Bucket  // reads the chunks of tiered blocks; nil if there is no object store
	Partition        *Partition     // for Rebuild, if the manifest is lost; nil if the shard has not taken part in a split
	Budget           *budget.Budget // for reads whose context has no budget.Read; may be nil
	Jobs             *budget.Jobs   // runs flushes, compactions and other jobs; may be nil
	Symbols          *Symbols       // shared by the shards of a node; nil: this one has its own

	// InLog reports whether the log refers to a series by its number or its key. If the series table is lost, Rebuild
	// restores only such series, because the others may have ended long ago. Nil selects all series in hot blocks.
	InLog func(no uint32, key []byte) bool

	// InitialLayout returns the store's shard count before any split, and its replica label. Tier objects
	// record them, so that a restore knows the series of a shard that has no Partition. It may be nil.
	InitialLayout func() (shards int, pairLabel string)
	// Levels returns the store's feature level, and the level and the defaults with which it was created. Tier objects
	// record them. It may be nil.
	Levels func() (current, creation, defaults int)
	// BeforeWrite is called before a block or a rollup file is created, which fails with its error. It may be nil.
	BeforeWrite func() error

	// A block never crosses a boundary of its tier's window. Each window is a multiple
	// of the one before. Defaults: 1 day, 7 days, 28 days.
	HotWindow, WarmWindow, ColdWindow time.Duration
	// WarmAfter and ColdAfter are the ages at which data leaves the hot and the
	// warm tier. Defaults: 7 and 30 days.
	WarmAfter, ColdAfter time.Duration
	// MergeAt is how many hot blocks of one window make a compaction worth while. Default: 8.
	MergeAt int
	// DisableRollups stops the shard from building and reading rollup files. Results are the same.
	DisableRollups bool
	// FlushFiles is the maximum number of blocks that a flush writes at a time. Default and
	// maximum: 32.
	FlushFiles int
	// Reserve is how many bytes of disk a compaction must leave free: one that might not waits.
	Reserve int64
	// Headroom replaces Reserve for work that frees disk space, and for flushes. It must be enough
	// for a manifest.
	Headroom int64
	// Reclaim is called when work that frees disk space lacks the space to start. It may be nil.
	Reclaim func()
	// OfferedTable is how large a series table may be that lies in an offer's data, in bytes. A
	// larger one is fetched as blocks are, which replicas of earlier versions can't. Default:
	// 160 MiB, since a frame between nodes holds 256 MiB.
	OfferedTable int64
	// Damaged is told of each block that is found damaged, or missing, once; it must not block.
	// Reads that need the block fail until Repair. Nil: nobody can repair anything, and it stays
	// in quarantine until GiveUp.
	Damaged func(block string, err error)
	// Failpoint is called with a name at each step at which a crash is interesting.
	// Nil outside tests.
	Failpoint func(name string)

	// pieceBytes is the memory of the series that a job loads at a time. Default: 2 MiB.
	pieceBytes int
	// maxSectionBytes is block.WriterOptions.MaxSectionBytes.
	maxSectionBytes int64
}

// Symbols stores the text of each label once for all shards of a node, because the series of a target are
// spread over all of them. The zero value is ready for use. It is safe for concurrent use.
type Symbols struct{ labels serieskeys.Symbols }

// Bytes returns the approximate memory usage of the labels.
func (s *Symbols) Bytes() int64 { return s.labels.Bytes() }

// SetScarce specifies whether memory is scarce. If so, Shard.Sweep frees the labels of evicted series even if they are few.
func (s *Symbols) SetScarce(scarce bool) { s.labels.SetScarce(scarce) }

// maxFlushFiles limits the memory of a flush, because every block writer has its own buffers.
const maxFlushFiles = 32

// EnsureDefaults fills in what is zero.
func (o *Options) EnsureDefaults() {
	if o.FS == nil {
		o.FS = vfs.OS{}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Symbols == nil {
		o.Symbols = &Symbols{}
	}
	def := func(d *time.Duration, v time.Duration) {
		if *d == 0 {
			*d = v
		}
	}
	const day = 24 * time.Hour
	def(&o.HotWindow, day)
	def(&o.WarmWindow, 7*day)
	def(&o.ColdWindow, 28*day)
	def(&o.WarmAfter, 7*day)
	def(&o.ColdAfter, 30*day)
	if o.MergeAt == 0 {
		o.MergeAt = 8
	}
	if o.FlushFiles <= 0 || o.FlushFiles > maxFlushFiles {
		o.FlushFiles = maxFlushFiles
	}
	if o.pieceBytes == 0 {
		o.pieceBytes = 2 << 20
	}
	if o.OfferedTable == 0 {
		o.OfferedTable = 160 << 20
	}
	if o.WarmDir == "" {
		o.WarmDir = o.Dir + "/warm"
	}
	if o.ColdDir == "" {
		o.ColdDir = o.Dir + "/cold"
	}
}

// Validate reports every fault at once.
func (o *Options) Validate() error {
	var errs []error
	if o.Dir == "" {
		errs = append(errs, errors.New("shard: no directory specified (Dir is empty)"))
	}
	if o.HotWindow < time.Millisecond || o.WarmWindow%o.HotWindow != 0 || o.ColdWindow%o.WarmWindow != 0 {
		errs = append(errs, errors.New("shard: HotWindow must be at least 1ms, WarmWindow a multiple of HotWindow, and ColdWindow a multiple of WarmWindow"))
	}
	if o.ColdAfter < o.WarmAfter {
		errs = append(errs, errors.New("shard: cold-after (ColdAfter) must not be less than warm-after (WarmAfter)"))
	}
	if o.MergeAt < 2 {
		errs = append(errs, errors.New("shard: MergeAt must be at least 2"))
	}
	return errors.Join(errs...)
}

// storage returns the storage of block and rollup files.
func (o *Options) storage() storage.Storage { return o.IndexCache.Local(o.FS) }

func (o *Options) tierDir(t Tier) string {
	switch t {
	case Warm:
		return o.WarmDir
	case Cold:
		return o.ColdDir
	}
	return o.Dir
}

func (o *Options) beforeWrite() error {
	if o.BeforeWrite == nil {
		return nil
	}
	return o.BeforeWrite()
}

func (o *Options) fail(name string) {
	if o.Failpoint != nil {
		o.Failpoint(name)
	}
}

func (o *Options) removeIfThere(name string) error {
	if err := o.FS.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
