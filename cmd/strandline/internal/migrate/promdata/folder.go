package promdata

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/tsdb/wlog"

	"github.com/strandline-db/strandline/cmd/strandline/internal/migrate/bucketdata"
	"github.com/strandline-db/strandline/cmd/strandline/internal/transfer"
	"github.com/strandline-db/strandline/shard/model"
)

// Errors of Open.
var (
	ErrInUse  = errors.New("the data directory is locked by a running Prometheus")
	ErrNoData = errors.New("the directory contains no Prometheus blocks or WAL")
)

// Options say what is read of a folder.
type Options struct {
	Match      []*labels.Matcher // which series; nil: all
	MinT, MaxT int64             // which samples, both included, in milliseconds
	Labels     labels.Labels     // for series that don't have them
	// BlockLabels adds the labels that Thanos notes beside a block.
	BlockLabels bool
}

// Folder is an open data folder.
type Folder struct {
	dir    string
	o      *Options
	lock   *os.File // nil: there is none
	blocks []*bucketdata.Block
	log    bool // there is one
	faults error
}

// is reports whether a folder looks like one that Open reads.
func is(dir string) bool {
	blocks, _ := filepath.Glob(filepath.Join(dir, "*", "meta.json"))
	return len(blocks) > 0 || hasLog(dir) || exists(filepath.Join(dir, "meta.json"))
}

// hasLog is also true for a WAL that cannot be listed or has gaps, so that reading it reports the error.
func hasLog(dir string) bool {
	wal := filepath.Join(dir, "wal")
	_, last, err := wlog.Segments(wal)
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	_, _, err = wlog.LastCheckpoint(wal)
	return last >= 0 || err == nil
}

// isBlock is also true for a block that has lost some of its files.
func isBlock(dir string) bool {
	return slices.ContainsFunc([]string{"meta.json", "index", "chunks"}, func(name string) bool { return exists(filepath.Join(dir, name)) })
}

// exists is true also of what can't be looked at, which reading it then tells.
func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, os.ErrNotExist)
}

// Open opens a data directory, a snapshot, or a single block.
func Open(dir string, o *Options) (*Folder, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	f := &Folder{dir: dir, o: o, log: hasLog(dir)}
	if !is(dir) {
		return nil, fmt.Errorf("%w: specify the --storage.tsdb.path directory or a snapshot", ErrNoData)
	}
	if f.lock, err = lock(filepath.Join(dir, "lock")); err != nil {
		return nil, err
	}
	if exists(filepath.Join(dir, "meta.json")) {
		f.add(dir)
	}
	for _, e := range entries {
		if path := filepath.Join(dir, e.Name()); !e.Type().IsRegular() && filepath.Ext(path) == "" && isBlock(path) {
			f.add(path)
		}
	}
	slices.SortFunc(f.blocks, func(a, b *bucketdata.Block) int {
		return cmp.Or(cmp.Compare(a.MinT, b.MinT), cmp.Compare(a.ULID, b.ULID))
	})
	return f, nil
}

// add adds the block in a directory, or records why it cannot be read.
func (f *Folder) add(dir string) {
	b, err := bucketdata.StatBlock(dir)
	if err == nil && b.Downsampled {
		if b.MaxT <= f.o.MinT || b.MinT > f.o.MaxT {
			return
		}
		err = errors.New("downsampled blocks cannot be imported together with a WAL; move them to their own directory")
	}
	if err != nil {
		f.faults = errors.Join(f.faults, fmt.Errorf("%w block %s: %w", transfer.ErrDamaged, dir, err))
		return
	}
	f.blocks = append(f.blocks, b)
}

func fileSize(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// Faults tells of blocks of which nothing can be read; nil: there are none.
func (f *Folder) Faults() error { return f.faults }

// Parts returns the blocks, oldest first, and then the WAL.
func (f *Folder) Parts() []transfer.Part {
	var parts []transfer.Part
	logged := int64(math.MinInt64) // Older samples are in blocks.
	for _, b := range f.blocks {
		if !b.Partial {
			logged = max(logged, b.MaxT)
		}
		parts = append(parts, blockParts(b, f.o)...)
	}
	if f.log {
		l := &log{dir: f.dir, o: f.o, minT: logged}
		parts = append(parts, transfer.Part{Name: "log", Size: l.size(), Read: l.read, Period: l.period})
	}
	return parts
}

// Close lets a Prometheus have the folder again.
func (f *Folder) Close() error {
	if f.lock == nil {
		return nil
	}
	return f.lock.Close()
}

// key returns the key of a series in the WAL with the added labels, and whether the series is selected.
func (o *Options) key(ls labels.Labels) ([]byte, bool) {
	if !o.Labels.IsEmpty() {
		b := labels.NewBuilder(ls)
		o.Labels.Range(func(l labels.Label) {
			if b.Get(l.Name) == "" {
				b.Set(l.Name, l.Value)
			}
		})
		ls = b.Labels()
	}
	for _, m := range o.Match {
		if !m.Matches(ls.Get(m.Name)) {
			return nil, false
		}
	}
	return model.AppendKey(nil, ls), true
}
