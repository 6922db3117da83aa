package shardset

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Options configure a Set.
type Options struct {
	FS        vfs.FS
	Dir       string
	Shards    int    // for a new directory
	PairLabel string // the setting, which only a new directory adopts
	MaxLevel  *int   // see engine.Options
	Logger    *slog.Logger

	// ClaimSpace returns nil if a write of that size can succeed, even in read-only mode.
	ClaimSpace func(bytes int64) error
	// Stop stops the engine because of a failed write, and returns the error to report.
	Stop func(cause error) error
	// AddShard opens the new shard i and passes it to publish.
	AddShard func(i int, publish func(*shard.Shard)) error
}

// Set is the shards of a data directory.
type Set struct {
	// PairLabel is the label that the placement of series ignores. Stored is the number of shards until they are open.
	// Both may be changed only before the Set is used concurrently.
	Stored    int
	PairLabel string

	opts   Options
	list   atomic.Pointer[[]*shard.Shard]
	base   atomic.Int32
	level  atomic.Int32
	mu     timing.Mutex // held to change FORMAT
	closed bool         // guarded by mu
}

// New returns a Set without open shards. See Load.
func New(o Options) *Set { return &Set{Stored: o.Shards, opts: o, mu: make(timing.Mutex, 1)} }

// Load reads the FORMAT file, or writes that of a new directory.
func (s *Set) Load() error {
	o := &s.opts
	f, err := datadir.ReadFormat(o.FS, o.Dir)
	if err != nil {
		return err
	}
	if f == nil {
		s.SetBase(s.Stored)
		s.PairLabel = o.PairLabel
		s.level.Store(datadir.LevelFloor)
		return s.WriteFormat(s.Layout(), s.Level())
	}

	s.Stored = f.Layout.Shards
	s.SetBase(f.Layout.Base)
	s.PairLabel = f.PairLabel
	s.level.Store(int32(f.Level))
	if o.MaxLevel != nil && *o.MaxLevel < f.Level {
		o.Logger.Warn("the data directory is already above max-feature-level; the level cannot be lowered, but will not be raised further",
			"level", f.Level, "max_feature_level", *o.MaxLevel)
	}
	if f.PairLabel != o.PairLabel && o.PairLabel != "" {
		o.Logger.Info("replica-label differs from the value that the data directory was created with; HA pairs are deduplicated at query time but not on disk",
			"created_with", f.PairLabel, "setting", o.PairLabel)
	}
	return nil
}

// WriteFormat replaces the FORMAT file, but does not change the Set. It must not be used concurrently.
func (s *Set) WriteFormat(l model.Layout, level int) error {
	return datadir.Format{Layout: l, PairLabel: s.PairLabel, Level: level}.Write(s.opts.FS, s.opts.Dir)
}

// All returns the open shards. Except for LowerBase, the list only grows, and the returned slice never changes.
func (s *Set) All() []*shard.Shard {
	if list := s.list.Load(); list != nil {
		return *list
	}
	return nil
}

// Publish replaces the result of All. Close closes the shards.
func (s *Set) Publish(list []*shard.Shard) { s.list.Store(&list) }

// Base returns model.Layout.Base.
func (s *Set) Base() int { return int(s.base.Load()) }

// SetBase changes the result of Base, but not the FORMAT file.
func (s *Set) SetBase(count int) { s.base.Store(int32(count)) }

// Layout returns the current assignment of series to shards.
func (s *Set) Layout() model.Layout { return s.LayoutOf(cmp.Or(len(s.All()), s.Stored)) }

// LayoutOf returns the layout with a number of shards.
func (s *Set) LayoutOf(shards int) model.Layout { return model.Layout{Base: s.Base(), Shards: shards} }

// Place returns the shard of the series with a key and its HashKey. The series of an HA pair are in one
// shard, so that the shard can deduplicate them.
func (s *Set) Place(l model.Layout, key []byte, hash uint64) int {
	if s.PairLabel != "" {
		hash = model.PairHash(key, hash, s.PairLabel)
	}
	return l.ShardOf(hash)
}

// DedupLabel returns the label by which shards deduplicate HA pairs, or "" if they do not. The setting must
// equal the label that the placement ignores.
func (s *Set) DedupLabel() string {
	if s.opts.PairLabel != s.PairLabel {
		return ""
	}
	return s.PairLabel
}

// LacksSplit reports whether the manifest of any shard is older than the layout.
func (s *Set) LacksSplit() bool {
	l := s.Layout()
	return slices.ContainsFunc(s.All(), func(x *shard.Shard) bool { return x.Manifest().Partition.LastSplit() < l.LastSplit(x.ID()) })
}

// Grow durably adds empty shards until there are count of them. The split that results in that count
// must be committed.
func (s *Set) Grow(count int) error { return s.grow(count, false) }

// RaiseBase is like Grow, but records that the directory was created with count shards. It must have no data.
func (s *Set) RaiseBase(count int) error { return s.grow(count, true) }

// LowerBase keeps only the first count shards, and records that the directory was created with that many. It must have no data.
// remove closes one of the other shards and deletes its files.
func (s *Set) LowerBase(count int, remove func(*shard.Shard) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return model.ErrClosed
	}

	all := s.All()
	s.SetBase(count)
	s.Publish(slices.Clone(all[:count]))

	// After a crash before FORMAT is written, the next start creates the missing shards again.
	var errs []error
	for _, x := range all[count:] {
		errs = append(errs, remove(x))
	}
	if err := errors.Join(errs...); err != nil {
		return s.opts.Stop(err)
	}
	if err := s.WriteFormat(s.LayoutOf(count), s.Level()); err != nil {
		return s.opts.Stop(err)
	}
	return nil
}

func (s *Set) grow(count int, asBase bool) error {
	if count <= len(s.All()) {
		return nil
	}
	if count > datadir.MaxShards {
		return fmt.Errorf("%w: %d shards exceed the limit of %d", model.ErrLimit, count, datadir.MaxShards)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return model.ErrClosed
	}
	if count <= len(s.All()) {
		return nil
	}
	_ = s.opts.ClaimSpace(0) // the writes below report their own errors
	level := max(s.Level(), datadir.LevelFloor)
	if asBase {
		s.SetBase(count)
	}
	if err := s.WriteFormat(s.LayoutOf(count), level); err != nil {
		return s.opts.Stop(err)
	}
	s.level.Store(int32(level))
	for i := len(s.All()); i < count; i++ {
		if err := s.opts.AddShard(i, func(x *shard.Shard) { s.Publish(append(slices.Clip(s.All()), x)) }); err != nil {
			return s.opts.Stop(err)
		}
	}
	return nil
}

// Level returns the feature level that a binary must support to open the directory.
func (s *Set) Level() int { return int(s.level.Load()) }

// AssumeNewestLevel sets the level of a directory whose FORMAT file is unusable, so that RaiseLevel does not replace the file.
func (s *Set) AssumeNewestLevel() { s.level.Store(datadir.LevelNewest) }

// MaxLevel returns the highest level that the binary and Options.MaxLevel allow.
func (s *Set) MaxLevel() int {
	if s.opts.MaxLevel == nil {
		return datadir.LevelNewest
	}
	return max(min(*s.opts.MaxLevel, datadir.LevelNewest), s.Level())
}

// RaiseLevel durably makes binaries that do not support a level reject the directory. It cannot be undone.
func (s *Set) RaiseLevel(level int) error {
	if s.Level() >= level { // Every write takes this path, and must not wait for Grow.
		return nil
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Level() >= level {
		return nil
	}
	if level > datadir.LevelNewest {
		return fmt.Errorf("%w: this version does not support log entries of feature level %d; upgrade it", model.ErrUnavailable, level)
	}
	if limit := s.MaxLevel(); level > limit {
		return fmt.Errorf("%w: this operation requires feature level %d, but max-feature-level holds the data directory at level %d; raise or remove that setting",
			model.ErrUnavailable, level, limit)
	}
	if err := s.opts.ClaimSpace(0); err != nil {
		return err
	}
	if err := s.WriteFormat(s.Layout(), level); err != nil {
		return s.opts.Stop(err)
	}
	s.level.Store(int32(level))
	s.opts.Logger.Info("raised the feature level; versions of strandline that do not support it can no longer open the data directory", "level", level)
	return nil
}

// StopGrowing waits for a Grow in progress, and makes later ones fail.
func (s *Set) StopGrowing() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
}

// Close closes the shards that are open. If Grow may be running, call StopGrowing first.
func (s *Set) Close() error {
	var errs []error
	for _, x := range s.All() {
		if x != nil {
			errs = append(errs, x.Close())
		}
	}
	return errors.Join(errs...)
}
