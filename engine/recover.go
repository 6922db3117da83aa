package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/metastore"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Finding describes a corrupt or missing file that Recover found, and the data that is lost as a
// result.
type Finding struct {
	What error
	Lost string // empty if no data is lost
}

var (
	// ErrDeclined means that a recovery was not confirmed. Nothing was changed.
	ErrDeclined = errors.New("not confirmed; nothing was changed")
	// ErrHalfRecovered means that Recover was interrupted and must be run again.
	ErrHalfRecovered = errors.New("recovery of this data directory was interrupted; run `strandline recover` again")
)

const (
	recoveringName  = "RECOVERING" // a file that exists while Recover changes the directory
	stopServerFirst = "stop the server first"
)

// Recover repairs a standalone data directory that has corrupt or missing files, so that it can be
// opened. It keeps all data that can be read and verified. Corrupt files are kept with the suffix
// .damaged. It reports everything for which Open rejects the files, and succeeds only if Open accepts them afterwards.
//
// Recover first calls confirm with its findings, and changes nothing if confirm returns false. If
// there is no corruption, confirm is not called and found is empty.
//
// If Recover is interrupted, the directory cannot be opened until Recover is run again.
func Recover(ctx context.Context, dir string, o *Options, confirm func([]Finding) bool) (found []Finding, err error) {
	opts := o.withDefaults()
	fsys := opts.FS
	if err := checkIsDataDir(fsys, dir); err != nil {
		return nil, err
	}
	dirs, err := datadir.Acquire(dir, opts.dirs(), true, stopServerFirst)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, dirs.Release()) }()
	if err := datadir.CheckRestored(fsys, dir); err != nil {
		return nil, err
	}
	rejected := tryOpen(dir, opts)
	dry := newRecovery(opts, dir, vfs.NewOverlay(fsys))
	if err := errors.Join(dry.load(ctx), dry.db.set.Close()); err != nil {
		return nil, err
	}
	if rejected != nil && len(dry.found) == 0 {
		if !isRecoverable(rejected) {
			return nil, rejected
		}
		dry.find(rejected, "")
	}
	begun := datadir.Exists(fsys, path.Join(dir, recoveringName))
	if _, err := datadir.ReadOwner(fsys, dir); err != nil {
		dry.find(err, "")
	}
	if len(dry.found) == 0 && !begun {
		return nil, nil
	}
	if !confirm(dry.found) {
		return dry.found, ErrDeclined
	}
	if err := dirs.Mark(); err != nil {
		return nil, err
	}
	if err := vfs.WriteFile(fsys, path.Join(dir, recoveringName), nil); err != nil {
		return nil, err
	}
	r := newRecovery(opts, dir, fsys)
	r.rebuilt = rejected != nil // whatever the cause, a new WAL after new manifests is consistent
	if begun {                  // The losses of the interrupted run are unknown.
		r.loseWrites(math.MinInt64)
	}
	if err := errors.Join(r.load(ctx), ctx.Err()); err != nil {
		return nil, errors.Join(err, r.db.set.Close())
	}
	err = r.persist(ctx)
	if err == nil {
		err = errors.Join(r.replaceDamaged(), r.discardCorruptBlocks(ctx))
	}
	if err == nil {
		err = r.recordLogEnds()
	}
	if err := errors.Join(err, r.db.set.Close()); err != nil {
		return nil, err
	}
	if err := r.renewLog(); err != nil {
		return nil, err
	}
	if err := tryOpen(dir, opts); err != nil {
		return dry.found, fmt.Errorf("the data directory still cannot be opened after the repair; restore a backup: %w", err)
	}
	return dry.found, errors.Join(fsys.Remove(path.Join(dir, recoveringName)), fsys.SyncDir(dir))
}

// recovery reads a damaged folder. It runs twice: over an Overlay, to tell what it will do, and
// over the folder.
type recovery struct {
	db      *DB
	log     *wal.Salvage
	format  bool                // FORMAT must be rewritten
	meta    *metastore.Salvaged // replaces meta.db; nil if that is intact
	rebuilt bool                // the log must restart after the shards' positions
	found   []Finding
	lost    []model.TimeRange // covers the samples in found

	misplaced map[int]string // in a dry run, the directories of the shards that are not in their place
}

func newRecovery(o Options, dir string, fsys vfs.FS) *recovery {
	o.FS, o.Replicate = fsys, nil
	db := newDB(dir, o)
	db.indexCache = o.newBlockCache()
	return &recovery{db: db}
}

func (r *recovery) find(what error, lost string, args ...any) {
	r.found = append(r.found, Finding{what, fmt.Sprintf(lost, args...)})
}

// load reads all that can be read, and brings the shards to the end of the log.
func (r *recovery) load(ctx context.Context) error {
	tails, err := r.loadFiles()
	if err != nil {
		return err
	}
	if err := r.replay(tails); err != nil {
		return err
	}
	return r.judgeBlocks(ctx)
}

// loadFiles reads all but the log's entries, and opens the shards.
func (r *recovery) loadFiles() ([]tail, error) {
	if err := r.placeShards(); err != nil {
		return nil, err
	}
	if err := r.loadFormat(); err != nil {
		return nil, err
	}
	if err := r.loadMeta(); err != nil {
		return nil, err
	}
	tails, err := r.readLog()
	if err != nil {
		return nil, err
	}
	return tails, r.openShards(tails)
}

func (r *recovery) loadMeta() (err error) {
	if r.meta, err = metastore.Salvage(r.db.opts.FS, r.db.dir); r.meta == nil || err == nil {
		return err
	}
	metadata, records := r.meta.Len()
	r.find(err, "all metric metadata except %d readable entries, and all records (such as alert subscriptions and remote write positions) except %d", metadata, records)
	return nil
}

// judgeBlocks finds what the series tell of a lost FORMAT, and the blocks that are damaged.
func (r *recovery) judgeBlocks(ctx context.Context) error {
	if l := r.db.set.Layout(); r.format && l.Base == l.Shards { // after a split, the manifests have the label
		if err := r.findPairLabel(ctx); err != nil {
			return err
		}
	}
	for _, s := range r.db.shards() {
		damaged, err := s.Damaged(ctx)
		if err != nil {
			return err
		}
		for _, b := range damaged {
			r.find(fmt.Errorf("%s/%s: the block is corrupt or missing", datadir.ShardPath(b.Shard), b.Block),
				"%d of its %d samples, between %s", b.Samples-b.Kept, b.Samples, model.Span(b.MinT, b.MaxT))
			r.loseBlock(b.MinT, b.MaxT)
		}
		if n := s.Quarantined() - len(damaged); n > 0 {
			r.find(fmt.Errorf("%s: the local index of %d blocks in the object store is corrupt or missing; the server rebuilds it from the objects when it starts with its object-store settings", datadir.ShardPath(s.ID()), n), "")
		}
	}
	return nil
}

// findPairLabel finds the label by which series were placed: the shards of the series tell.
func (r *recovery) findPairLabel(ctx context.Context) error {
	db := r.db
	labels := []string{db.opts.PairLabel, ""}
	for _, s := range db.shards() {
		names, err := s.LabelNames(model.AllowOmissions(ctx), &model.SelectRequest{MinT: math.MinInt64, MaxT: math.MaxInt64})
		if err != nil {
			return err
		}
		labels = append(labels, names...)
	}
	for _, label := range slices.Compact(labels) {
		db.set.PairLabel = label
		if ok, err := r.placed(ctx); ok || err != nil {
			return err
		}
	}
	return errors.New("FORMAT is corrupt, and no replica label matches the distribution of the series across the shards")
}

// placed reports whether every series is in the shard to which the replica label assigns it.
func (r *recovery) placed(ctx context.Context) (bool, error) {
	layout := r.db.set.Layout()
	for i, s := range r.db.shards() {
		ok, err := s.AllKeys(ctx, func(key []byte) bool { return r.db.set.Place(layout, key, model.HashKey(key)) == i })
		if !ok || err != nil {
			return false, err
		}
	}
	return true, nil
}

// tail is what the log has of a shard.
type tail struct {
	base        uint64 // entries up to it are discarded, although they may still be readable
	first, last uint64
	maxNo       uint32          // the highest series number that an entry names
	numbers     map[uint32]bool // of the series that entries refer to by number
	keyHashes   map[uint64]bool // of those that they refer to by labels
}

func (t *tail) add(b shard.Brought) {
	if b.No == 0 {
		t.keyHashes[b.KeyHash] = true
	} else {
		t.numbers[b.No] = true
	}
}

// has implements shard.Options.InLog.
func (t *tail) has(no uint32, key []byte) bool {
	return t.numbers[no] || t.keyHashes[model.HashKey(key)]
}

// readLog finds what can be read of the log.
func (r *recovery) readLog() ([]tail, error) {
	tails := make([]tail, r.db.set.Stored)
	dir := path.Join(r.db.dir, "wal")
	if err := r.db.opts.FS.MkdirAll(dir); err != nil {
		return nil, err
	}
	var err error
	if r.log, err = wal.NewSalvage(r.db.opts.FS, dir); err != nil {
		return nil, err
	}
	for _, damage := range r.log.Damage {
		r.find(damage, "")
		r.rebuilt = true
	}
	for i := range tails {
		id := wal.StreamID(i)
		tails[i] = tail{base: r.log.Base(id), first: r.log.First(id), last: r.log.Last(id), numbers: map[uint32]bool{}, keyHashes: map[uint64]bool{}}
	}
	return tails, r.log.Replay(func(e *wal.Entry) error {
		if int(e.Stream) < len(tails) && e.Type == 0 {
			w, _ := shard.Walk(e.Data, tails[e.Stream].add) // The replay reports malformed entries.
			tails[e.Stream].maxNo = max(tails[e.Stream].maxNo, w.MaxNo)
		}
		return nil
	})
}

// nextNo returns what tells, for a shard whose manifest is lost, the number of the next new series
// behind an entry. Entries name a series by its labels when it is new, and by its number later.
// So a number that is named after d new ones, and is of no older series, lies between the next
// one, as it was, and d-1 above that. If this leaves more than one answer, it is a number that
// nothing names.
func (r *recovery) nextNo(id wal.StreamID, free uint32) func(uint64, uint32) (uint32, error) {
	return func(applied uint64, least uint32) (uint32, error) {
		low, high, fresh := int64(least), int64(math.MaxInt64), int64(0)
		err := r.log.Replay(func(e *wal.Entry) error {
			if e.Stream != id || e.Index <= applied || e.Type != 0 {
				return nil
			}
			var named []int64
			_, _ = shard.Walk(e.Data, func(b shard.Brought) {
				if b.No == 0 {
					fresh++
				} else if b.No >= least {
					named = append(named, int64(b.No))
				}
			})
			for _, no := range named {
				low, high = max(low, no-fresh+1), min(high, no)
			}
			return nil
		})
		if low == high || high == math.MaxInt64 {
			return uint32(low), err
		}
		return max(free, least), err
	}
}

func (r *recovery) openShards(tails []tail) error {
	layout := r.db.set.Layout()
	for i, t := range tails {
		o := r.shardOptions(i)
		o.Partition = r.partitionOf(layout, i)
		o.InLog = t.has
		damage, err := r.rebuild(o, layout, t)
		if err != nil {
			return err
		}
		for _, d := range damage {
			r.rebuilt = true
			if corrupt, ok := errors.AsType[*model.CorruptionError](d); ok && path.Ext(corrupt.Path) == ".blk" {
				r.find(d, "the samples of this block, unless the WAL still has them")
				r.loseWrites(math.MinInt64)
			} else {
				r.find(d, "")
			}
		}
		s, err := shard.Open(o)
		if err != nil {
			return err
		}
		r.db.set.Publish(append(r.db.shards(), s))
		if err := s.LoadBlocks(); err != nil {
			return err
		}
	}
	return nil
}

// rebuild repairs the manifest and the series table of a shard, and returns their problems.
func (r *recovery) rebuild(o shard.Options, l model.Layout, t tail) ([]error, error) {
	nextNo := r.nextNo(wal.StreamID(o.ID), t.maxNo+1)
	m, err := shard.ReadManifest(o.FS, o.Dir)
	if err != nil || m.Shard != o.ID {
		return shard.Rebuild(o, t.first, nextNo)
	}
	if err := checkPartition(m, l, r.db.set.PairLabel); err != nil {
		return shard.RebuildManifest(o, err, t.first, nextNo)
	}
	// Opening the shard with an outdated manifest would delete the blocks that were written since.
	if outdated := checkLogStart(m, t.base); outdated != nil {
		switch newer, err := shard.HasNewerBlocks(o, m); {
		case err != nil:
			return nil, err
		case newer:
			damage, err := shard.RebuildManifest(o, outdated, t.base+1, nextNo)
			if err != nil {
				return nil, err
			}
			return damage, r.findUncovered(o, m.Applied)
		}
	}
	// A compaction replaces blocks without a WAL entry, so an unlisted block may have the samples of a missing one.
	missing, unlisted, err := shard.CompareBlocks(o, m)
	if err != nil {
		return nil, err
	}
	if !unlisted || !slices.ContainsFunc(missing, func(b shard.BlockRef) bool { return b.Object == nil }) {
		return shard.Rebuild(o, t.first, nextNo)
	}
	outdated := fmt.Errorf("shard %d: the manifest lists blocks that are missing and omits blocks that exist, so the shard's %w", o.ID, errInconsistent)
	damage, err := shard.RebuildManifest(o, outdated, t.first, nextNo)
	if err != nil {
		return nil, err
	}
	return damage, r.findUnreplaced(o, m, missing)
}

// findUncovered reports the WAL entries after an outdated manifest that precede a block of the rebuilt one, but are in no block.
func (r *recovery) findUncovered(o shard.Options, covered uint64) error {
	m, err := shard.ReadManifest(o.FS, o.Dir)
	if err != nil {
		return err
	}

	slices.SortFunc(m.Blocks, func(a, b shard.BlockRef) int { return cmp.Compare(a.FromIndex, b.FromIndex) })
	for _, b := range m.Blocks {
		if b.FromIndex > covered+1 {
			r.find(fmt.Errorf("shard %d: no block contains WAL entries %d to %d", o.ID, covered+1, b.FromIndex-1),
				"any samples of these entries that had not expired or been deleted")
			r.loseWrites(math.MinInt64)
		}
		covered = max(covered, b.ToIndex)
	}
	return nil
}

// findUnreplaced reports the missing blocks of the manifest old for which the rebuilt manifest has no replacement.
func (r *recovery) findUnreplaced(o shard.Options, old *shard.Manifest, missing []shard.BlockRef) error {
	m, err := shard.ReadManifest(o.FS, o.Dir)
	if err != nil {
		return err
	}
	added := slices.DeleteFunc(m.Blocks, func(b shard.BlockRef) bool {
		return slices.ContainsFunc(old.Blocks, func(listed shard.BlockRef) bool { return listed.Tier == b.Tier && listed.Name == b.Name })
	})
	for _, gone := range missing {
		if !isReplaced(o, gone, old.Cut, added) {
			r.find(fmt.Errorf("%s/%s: the block is missing", datadir.ShardPath(o.ID), gone.Name),
				"up to %d samples, between %s", gone.Samples, model.Span(gone.MinT, gone.MaxT))
			r.loseBlock(gone.MinT, gone.MaxT)
		}
	}
	return nil
}

// isReplaced reports whether new blocks were written from a missing one. A rewrite can divide a block, so each
// half needs a replacement, unless it is before the retention cutoff.
func isReplaced(o shard.Options, gone shard.BlockRef, cutoff int64, added []shard.BlockRef) bool {
	has := func(minT, maxT int64) bool {
		return slices.ContainsFunc(added, func(b shard.BlockRef) bool {
			return b.FromIndex <= gone.FromIndex && gone.ToIndex <= b.ToIndex && b.MinT <= maxT && minT <= b.MaxT
		})
	}
	o.EnsureDefaults()
	midpoint, ok := o.Midpoint(&gone)
	if !ok {
		return has(gone.MinT, gone.MaxT)
	}
	return (midpoint <= cutoff || has(gone.MinT, midpoint-1)) && has(midpoint, gone.MaxT)
}

// partitionOf returns the partition for a shard whose manifest is lost. A split that was interrupted before
// it filled the new shard does not count, because the parent still has the only copy of those series.
func (r *recovery) partitionOf(l model.Layout, i int) *shard.Partition {
	if last := l.Shards - 1; last >= l.Base && i == l.Parent(last) {
		if m, err := shard.ReadManifest(r.db.opts.FS, r.shardOptions(last).Dir); err == nil && m.Applied == 0 {
			l.Shards--
		}
	}
	if l.Shards = l.LastSplit(i); l.Shards == 0 {
		return nil
	}
	return &shard.Partition{Layout: l, Shard: i, PairLabel: r.db.set.PairLabel}
}

// missed is what the replay of one shard could not bring back.
type missed struct {
	next     uint64 // entry
	entries  uint64 // that are missing
	samples  int    // of series that missing entries gave their numbers
	from, to int64  // time of the entries around those that are missing
	newest   int64  // sample so far
}

// replay applies what there is of the log behind each shard's manifest. Behind missing entries
// the numbers of series that they may have brought name nothing: what belongs to these is lost too.
func (r *recovery) replay(tails []tail) error {
	shards := make([]missed, len(tails))
	for i, s := range r.db.shards() {
		if err := checkLogStart(new(s.Manifest()), tails[i].base); err != nil && len(r.log.Damage) == 0 {
			r.rebuilt = true
			r.find(err, "") // the loss is known only after the replay
		}
		shards[i] = missed{next: s.Applied() + 1, from: math.MaxInt64, to: math.MinInt64, newest: math.MinInt64}
	}
	if err := r.log.Replay(func(e *wal.Entry) error {
		if int(e.Stream) >= len(tails) || e.Type != 0 || e.Index < shards[e.Stream].next {
			return nil
		}
		return r.apply(e, &shards[e.Stream], tails[e.Stream].maxNo+1)
	}); err != nil {
		return err
	}
	for i := range shards {
		m := &shards[i]
		if last := tails[i].last; last >= m.next {
			m.lack(last+1, m.newest, m.newest)
		}
		if m.entries == 0 && m.samples == 0 {
			if err := checkLogEnd(new(r.db.shards()[i].Manifest()), tails[i].last); err != nil {
				r.rebuilt = true
				r.find(err, "any writes after that entry")
				r.loseWrites(m.newest)
			}
			continue
		}
		r.rebuilt = true
		r.loseWrites(min(m.from, m.newest))
		span := ""
		if m.from <= m.to {
			span = ", written at about the same time as the samples between " + model.Span(m.from, m.to)
		}
		r.find(fmt.Errorf("shard %d: WAL entries are missing", i), "WAL entries: %d%s; later samples of series that these entries may have created: %d", m.entries, span, m.samples)
	}
	r.judgeEnds(shards)
	return nil
}

// judgeEnds finds the shards that have no WAL entry after the corruption, so that their loss is unknown.
func (r *recovery) judgeEnds(shards []missed) {
	var open []int
	for i := range r.db.shards() {
		if !r.log.Beyond(wal.StreamID(i)) {
			open = append(open, i)
		}
	}
	if len(r.log.Damage) > 0 && len(open) > 0 {
		r.find(fmt.Errorf("%s: no entry of shards %v follows the corruption", path.Base(r.log.Damage[0].Path), open), "any writes to these shards after that point")
		for _, i := range open {
			r.loseWrites(shards[i].newest)
		}
	}
}

// lack notes that entries up to next are missing, between entries with samples of two times.
func (m *missed) lack(next uint64, before, after int64) {
	m.entries += next - m.next
	m.next = next
	for _, t := range []int64{before, after} {
		if t != math.MinInt64 && t != math.MaxInt64 {
			m.from, m.to = min(m.from, t), max(m.to, t)
		}
	}
}

func (r *recovery) apply(e *wal.Entry, m *missed, freeNo uint32) error {
	s := r.db.shards()[e.Stream]
	named := map[[2]int]int{} // samples by operation and series
	w, bad := shard.Walk(e.Data, func(b shard.Brought) {
		if b.No != 0 {
			named[[2]int{b.Op, b.Series}] = b.Samples
		}
	})
	if e.Index > m.next {
		m.lack(e.Index, m.newest, w.MinT)
		s.SkipNumbers(freeNo)
	}
	if bad != nil {
		m.lack(e.Index+1, m.newest, m.newest)
		s.SkipNumbers(freeNo)
		return nil
	}
	results, err := r.db.applyEntry(s, e.Index, e.Term, e.Data)
	if errors.Is(err, shard.ErrBadPayload) { // such as a split of another store
		m.lack(e.Index+1, m.newest, m.newest)
		return nil
	}
	if err != nil {
		return err
	}
	m.next = e.Index + 1
	m.newest = max(m.newest, w.MaxT)
	for op := range results {
		for _, x := range results[op].Refused {
			if x.Gone {
				m.samples += named[[2]int{op, x.Series}]
			}
		}
	}
	return nil
}

// persist makes durable what replay has brought, if the log must begin anew behind it.
func (r *recovery) persist(ctx context.Context) error {
	if !r.rebuilt {
		return nil
	}
	for i, s := range r.db.shards() {
		at := max(s.Applied(), r.log.Last(wal.StreamID(i)))
		if err := s.Persist(ctx, s.Freeze(), shard.Mark{Applied: at, Term: 1}); err != nil {
			return err
		}
	}
	return nil
}

// replaceDamaged puts what was found of files in the place of the damaged ones.
func (r *recovery) replaceDamaged() error {
	db := r.db
	if r.format {
		if err := errors.Join(vfs.KeepCopy(db.opts.FS, path.Join(db.dir, datadir.FormatName), datadir.CorruptSuffix), db.set.WriteFormat(db.set.Layout(), LevelNewest)); err != nil {
			return err
		}
	}
	if r.meta != nil {
		return r.meta.Replace(db.opts.FS, db.dir)
	}
	return nil
}

// discardCorruptBlocks replaces each corrupt block with its readable part.
func (r *recovery) discardCorruptBlocks(ctx context.Context) error {
	for _, s := range r.db.shards() {
		damaged, err := s.Damaged(ctx)
		if err != nil {
			return err
		}
		for _, b := range damaged {
			if _, err := s.GiveUp(ctx, b.Block); err != nil {
				return err
			}
		}
	}
	return nil
}

// recordLogEnds calls recordRecovery. The metadata must have been repaired.
func (r *recovery) recordLogEnds() error {
	meta, err := metastore.Open(r.db.opts.FS, r.db.dir)
	if err != nil {
		return err
	}
	return errors.Join(recordRecovery(meta, r.db.shards(), r.lost), meta.Close())
}

// renewLog lets the log begin anew behind what the shards hold.
func (r *recovery) renewLog() (err error) {
	if !r.rebuilt {
		return nil
	}
	db, dir := r.db, path.Join(r.db.dir, "wal")
	if len(r.log.Damage) > 0 {
		if err := wal.QuarantineAll(db.opts.FS, dir); err != nil {
			return err
		}
	}
	l, err := wal.Open(dir, db.logOptions(db.opts.FS))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	for i, s := range db.shards() {
		if err := l.Reset(wal.StreamID(i), s.Manifest().Applied); err != nil {
			return err
		}
	}
	return l.ClearDoubt()
}
