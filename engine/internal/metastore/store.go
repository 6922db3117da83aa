package metastore

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// Store holds metric metadata and records. Reads are served from memory.
type Store struct {
	// Observe, if set before the first change, is called with each change and the revision after it.
	Observe func(records []model.Record, metadataChanged bool, rev uint64)
	// Reserved is the size of the metadata between Reserve and Release, and Dropped the number of entries
	// that exceeded a limit.
	Reserved, Dropped atomic.Int64

	file    file
	writing sync.Mutex // serializes changes; the fields of mu may be read while it is held
	failed  error      // of a save, after which the file's contents are unknown; guarded by writing
	mu      struct {
		sync.RWMutex
		state
		watchers map[*watcher]struct{}
	}
}

// state is the contents of a Store.
type state struct {
	metadata map[string]model.Metadata
	usage    // of metadata
	records  map[string]model.Record
	position position
	age      *timing.Age // nil if never recorded; local to the directory, so not part of an Image
	trimmed  bool        // by trimMetadata, when it was loaded
}

// position identifies the last change of the records.
type position struct {
	Rev uint64 `json:"rev"` // of the last change
	// Applied is the last entry of the metadata log that changed records. Entries up to it are
	// skipped when they are replayed after a restart.
	Applied uint64 `json:"applied"`
}

// change is one atomic, durable update. Records with a nil value are deleted.
type change struct {
	metadata []model.Metadata
	records  []model.Record
	position *position
	age      *timing.Age
}

// file makes changes durable. It is not safe for concurrent use.
type file interface {
	load() (state, error)
	// save stores a change. after returns the resulting state.
	save(c *change, after func() *state) error
	close() error
}

type watcher struct {
	prefix  string
	changed chan struct{}
}

func newState() state {
	return state{metadata: map[string]model.Metadata{}, records: map[string]model.Record{}}
}

// Open opens the store in a data directory. On the operating system's file system it is a bbolt file, on an
// overlay of that a temporary copy of the file, and otherwise a plain file. It fails with a
// *model.CorruptionError if the file is corrupt.
func Open(fsys vfs.FS, dir string) (_ *Store, err error) {
	m := &Store{}
	m.mu.watchers = map[*watcher]struct{}{}
	name := datadir.MetaPath(fsys, dir)
	if _, real := fsys.(vfs.OS); real {
		m.file, m.mu.state, err = loadBolt(fsys, name)
	} else if datadir.OnDisk(fsys) {
		m.file, m.mu.state, err = loadCopy(fsys, name)
	} else {
		m.file = &plainFile{fs: fsys, name: name}
		m.mu.state, err = m.file.load()
	}
	if err != nil {
		return nil, err
	}
	loaded := m.Metadata("")
	clear(m.mu.metadata)
	m.mu.apply(&change{metadata: loaded}) // computes the usage, and drops the tombstones that an older release stored
	return m, nil
}

// OpenReplica is like Open, for a cluster node. A corrupt file is quarantined, and the store starts empty
// until another replica fills it.
func OpenReplica(fsys vfs.FS, dir string, logger *slog.Logger) (*Store, error) {
	m, err := Open(fsys, dir)
	var corruption *model.CorruptionError
	if !errors.As(err, &corruption) {
		return m, err
	}
	logger.Error("failed to open the metadata; starting it empty so that it can be restored from another replica", "err", err)
	name := datadir.MetaPath(fsys, dir)
	if err := errors.Join(fsys.Rename(name, name+datadir.CorruptSuffix), fsys.SyncDir(dir)); err != nil {
		return nil, err
	}
	return Open(fsys, dir)
}

// Changed returns copies of the new and changed entries of mds, except those for which check fails. check
// receives the index in mds, and must not call the Store.
func (m *Store) Changed(mds []model.Metadata, check func(i int, md *model.Metadata) error) (changed []model.Metadata) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for i, md := range mds {
		if md.Metric == "" || m.mu.metadata[md.Metric] == md {
			continue
		}
		if md = md.Valid(); m.mu.metadata[md.Metric] == md || check(i, &md) != nil {
			continue
		}
		changed = append(changed, model.Metadata{Metric: strings.Clone(md.Metric), Type: strings.Clone(md.Type),
			Help: strings.Clone(md.Help), Unit: strings.Clone(md.Unit)})
	}
	return changed
}

// saveLocked makes a change durable, and then visible. The caller must hold m.writing.
func (m *Store) saveLocked(c *change) error {
	if m.failed == nil {
		m.failed = m.file.save(c, func() *state { return m.mu.with(c) })
	}
	if m.failed != nil {
		return m.failed
	}
	for _, w := range m.apply(c) {
		select {
		case w.changed <- struct{}{}:
		default: // a notification is pending
		}
	}
	if m.Observe != nil {
		m.Observe(c.records, len(c.metadata) > 0, m.mu.position.Rev)
	}
	return nil
}

// with returns a copy of the state with a change applied, for saving. Its usage is not valid.
func (s state) with(c *change) *state {
	n := state{metadata: maps.Clone(s.metadata), records: maps.Clone(s.records), position: s.position, age: s.age}
	n.apply(c)
	return &n
}

func (s *state) apply(c *change) {
	for _, md := range c.metadata {
		if old, ok := s.metadata[md.Metric]; ok {
			delete(s.metadata, md.Metric)
			s.count(old, -1)
		}
		if md != Tombstone(md.Metric) {
			s.metadata[md.Metric] = md
			s.count(md, 1)
		}
	}
	for _, r := range c.records {
		if r.Value == nil {
			delete(s.records, r.Key)
		} else {
			s.records[r.Key] = r
		}
	}
	if c.position != nil {
		s.position = *c.position
	}
	if c.age != nil {
		s.age = c.age
	}
}

// apply makes a durable change visible and returns the watchers to notify.
func (m *Store) apply(c *change) (notify []*watcher) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.apply(c)
	for w := range m.mu.watchers {
		if slices.ContainsFunc(c.records, func(r model.Record) bool { return strings.HasPrefix(r.Key, w.prefix) }) {
			notify = append(notify, w)
		}
	}
	return notify
}

// PutMetadata durably stores the result of Changed or Reserve.
func (m *Store) PutMetadata(mds []model.Metadata) error {
	m.writing.Lock()
	defer m.writing.Unlock()
	return m.saveLocked(&change{metadata: mds})
}

// SetAge durably stores the state of the age clock.
func (m *Store) SetAge(a *timing.Age) error {
	m.writing.Lock()
	defer m.writing.Unlock()
	return m.saveLocked(&change{age: a})
}

// Age returns the last argument of SetAge, or nil. The caller must not modify it.
func (m *Store) Age() *timing.Age {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.mu.age
}

// ChangeRecords applies changes in order, and returns the positions of the failed guards of each. index is that
// of the log entry, or 0 without a log. An entry that was already applied has no effect.
func (m *Store) ChangeRecords(index uint64, changes []model.RecordChange) (failed [][]int, err error) {
	m.writing.Lock()
	defer m.writing.Unlock()
	at := m.mu.position
	failed = make([][]int, len(changes))
	if index != 0 && index <= at.Applied {
		return failed, nil
	}
	overlay := map[string]model.Record{}
	for i := range changes {
		failed[i] = m.mu.change(&changes[i], overlay, &at)
	}
	if len(overlay) == 0 {
		return failed, nil
	}
	at.Applied = max(at.Applied, index)
	step := &change{position: &at}
	for _, k := range slices.Sorted(maps.Keys(overlay)) {
		step.records = append(step.records, overlay[k])
	}
	return failed, m.saveLocked(step)
}

// change adds the records of c to overlay, which takes precedence over the state, unless a guard fails.
func (s *state) change(c *model.RecordChange, overlay map[string]model.Record, at *position) (failed []int) {
	for i, g := range c.Guards {
		r, ok := overlay[g.Key]
		if !ok {
			r = s.records[g.Key]
		}
		if r.Value == nil {
			r.Rev = 0 // the record does not exist
		}
		if r.Rev != g.Rev {
			failed = append(failed, i)
		}
	}
	if len(failed) > 0 {
		return failed
	}
	at.Rev++
	for _, x := range c.Changes {
		r := model.Record{Key: x.Key, Rev: at.Rev}
		if !x.Delete {
			r.Value = append([]byte{}, x.Value...)
		}
		overlay[x.Key] = r
	}
	return nil
}

// Metadata returns the entry of one metric or, for "", all entries sorted by name.
func (m *Store) Metadata(metric string) []model.Metadata {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if metric != "" {
		if md, ok := m.mu.metadata[metric]; ok {
			return []model.Metadata{md}
		}
		return nil
	}
	out := make([]model.Metadata, 0, len(m.mu.metadata))
	for _, k := range slices.Sorted(maps.Keys(m.mu.metadata)) {
		out = append(out, m.mu.metadata[k])
	}
	return out
}

// Record returns the record with a key, or the zero Record. Its value must not be modified.
func (m *Store) Record(key string) model.Record {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.mu.records[key]
}

// Records returns the records whose keys begin with prefix, sorted by key.
func (m *Store) Records(prefix string) []model.Record {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var out []model.Record
	for k, r := range m.mu.records {
		if strings.HasPrefix(k, prefix) {
			r.Value = slices.Clone(r.Value)
			out = append(out, r)
		}
	}
	slices.SortFunc(out, func(a, b model.Record) int { return strings.Compare(a.Key, b.Key) })
	return out
}

// All is an iterator over all records, in no particular order. yield must not modify the values or call the Store.
func (m *Store) All(yield func(model.Record) bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, r := range m.mu.records {
		if !yield(r) {
			return
		}
	}
}

// Image is a snapshot of all metric metadata and records, for transfer to another replica.
type Image struct {
	Metadata []model.Metadata `json:"metadata"`
	Records  []model.Record   `json:"records"`
	Rev      uint64           `json:"rev"`
	Applied  uint64           `json:"applied"`
}

// Image returns a consistent snapshot.
func (m *Store) Image() Image {
	m.writing.Lock() // for a consistent snapshot
	defer m.writing.Unlock()
	i := Image{Metadata: m.Metadata(""), Records: m.Records("")}
	i.Rev, i.Applied = m.mu.position.Rev, m.mu.position.Applied
	return i
}

// EncodeImage returns the contents of a backup's META file.
func EncodeImage(i *Image) ([]byte, error) { return encodeValue(i) }

// DecodeImage is the inverse of EncodeImage.
func DecodeImage(b []byte, i *Image) error { return decodeValue(b, i) }

// Install replaces all metadata and records with those of an image.
func (m *Store) Install(i *Image) error {
	c := &change{records: i.Records, position: &position{i.Rev, i.Applied}}
	keep := map[string]bool{}
	for _, r := range i.Records {
		keep[r.Key] = true
	}
	m.writing.Lock()
	defer m.writing.Unlock()
	for metric := range m.mu.metadata {
		c.metadata = append(c.metadata, Tombstone(metric))
	}
	c.metadata = append(c.metadata, i.Metadata...)
	for k := range m.mu.records {
		if !keep[k] {
			c.records = append(c.records, model.Record{Key: k})
		}
	}
	return m.saveLocked(c)
}

// Watch returns a channel that receives a value after records with a prefix have changed, and a function that
// cancels the watch. Notifications are coalesced.
func (m *Store) Watch(prefix string) (<-chan struct{}, func()) {
	w := &watcher{prefix, make(chan struct{}, 1)}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.watchers[w] = struct{}{}
	return w.changed, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.mu.watchers, w)
	}
}

// Revision returns the revision of the last change of the records.
func (m *Store) Revision() uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.mu.position.Rev
}

// Close closes the file.
func (m *Store) Close() error {
	if err := m.file.close(); err != nil {
		return fmt.Errorf("metadata: %w", err)
	}
	return nil
}
