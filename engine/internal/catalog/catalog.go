package catalog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"unique"
	"unsafe"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/shard/objstore"
)

const (
	concurrentReads = 32
	headerGuess     = 8 << 10 // bytes that contain the header of most segments
	unknownSize     = -1
)

// Object is an entry of a listing.
type Object struct {
	bucket.Key
	Size     int64
	Modified int64 // by the object store's clock
	Archived bool  // whether its storage class prevents reading it
}

// Listing holds objects of one store ID. List orders them by kind, shard and sequence number.
type Listing []Object

// List returns the objects whose key starts with prefix, by store ID. It skips foreign keys.
func List(ctx context.Context, s objstore.Store, prefix string) (map[string]Listing, error) {
	stores := map[string]Listing{}
	memory := budget.Meter{Read: budget.Of(ctx)}
	err := s.List(ctx, prefix, func(info objstore.Info) error {
		if key, ok := bucket.ParseKey(info.Key); ok && info.Size >= 0 {
			stores[key.Store] = append(stores[key.Store], Object{key, info.Size, bucket.Millis(info.Modified), info.Archived})
			return memory.Add(int(unsafe.Sizeof(Object{})) + len(info.Key))
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("failed to list the objects: %w", err)
	}
	for id, l := range stores {
		slices.SortFunc(l, func(a, b Object) int { return compareKeys(a.Key, b.Key) })
		stores[id] = slices.Compact(l)
	}
	return stores, nil
}

func compareKeys(a, b bucket.Key) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Shard, b.Shard), cmp.Compare(a.Seq, b.Seq),
		cmp.Compare(a.Index, b.Index), cmp.Compare(a.Time, b.Time), strings.Compare(a.ID, b.ID))
}

// Of returns the objects of one kind.
func (l Listing) Of(kind bucket.Kind) Listing {
	from, _ := slices.BinarySearchFunc(l, kind, func(o Object, kind bucket.Kind) int { return cmp.Compare(o.Kind, kind) })
	to := from
	for to < len(l) && l[to].Kind == kind {
		to++
	}
	return l[from:to]
}

// Find returns the object with a key.
func (l Listing) Find(key bucket.Key) (Object, bool) {
	if i, ok := slices.BinarySearchFunc(l, key, func(o Object, key bucket.Key) int { return compareKeys(o.Key, key) }); ok && l[i].Key == key {
		return l[i], true
	}
	return Object{}, false
}

// Bytes returns the size of all objects.
func (l Listing) Bytes() (n int64) {
	for i := range l {
		n += l[i].Size
	}
	return n
}

// Newest returns the latest modification time, which the object store's clock has reached.
func (l Listing) Newest() (t int64) {
	for i := range l {
		t = max(t, l[i].Modified)
	}
	return t
}

// Problem is an object that cannot be used.
type Problem struct {
	Key string
	Err error
	// Replaced is set for a state whose uploader has noticed the problem and written a new one.
	Replaced bool
}

// state summarizes a bucket.State.
type state struct {
	Object
	format    bucket.Format
	lastSplit int
	replaces  string
	refs      []unique.Handle[reference] // consecutive states share most of them
	readable  bool                       // whether its format matches the catalog
	usable    bool                       // whether it is readable, and all of its references exist
}

// reference is a file or a tier object that a state needs.
type reference struct {
	key  bucket.Key
	size int64 // or unknownSize
}

// Segment is a log segment and its header.
type Segment struct {
	Object
	Header *bucket.Segment
}

// Section is the part of a segment that belongs to one shard.
type Section struct {
	*bucket.Section
	Segment *Segment
}

// Catalog describes the backup of one store ID.
type Catalog struct {
	Listing Listing
	// Layout has the highest number of shards in any object. It is zero if no state can be read.
	Layout    model.Layout
	PairLabel string
	Segments  []*Segment // those that were read
	Problems  []Problem

	states   map[int][]*state  // by shard, oldest generation first; see statesOf
	sections map[int][]Section // by shard; see sectionsOf
	// unreadable holds the states and segments whose contents are unknown.
	unreadable map[bucket.Key]error

	logs    []timeline[Section] // by shard
	records timeline[recordSource]
}

// StateCache saves reading the same states and segment headers again. The zero value is empty.
type StateCache struct {
	states   map[bucket.Key]state
	segments map[bucket.Key]*Segment
}

// Load reads all states of a listing, and the headers of all its segments. It fails if a request fails,
// unless the cause is one particular object.
//
// Garbage collection can delete objects between the listing and the reads. If there seem to be problems,
// Load therefore lists the store again, and starts over for as long as objects disappear.
func Load(ctx context.Context, s objstore.Store, l Listing) (*Catalog, error) {
	for cache := (&StateCache{}); ; {
		c, err := load(ctx, s, l, l.Of(bucket.KindLog), cache)
		if err != nil || len(c.Problems)+len(c.Gaps()) == 0 {
			return c, err
		}
		listings, err := List(ctx, s, l[0].Store+"/")
		if err != nil {
			return nil, err
		}
		current := listings[l[0].Store]
		if len(current) == 0 || !slices.ContainsFunc(l, func(o Object) bool {
			_, exists := current.Find(o.Key)
			return !exists && o.Kind != bucket.KindClaim
		}) {
			return c, nil
		}
		l = current
	}
}

// LoadHeaders reads the states and segment headers of a listing, but does not check the references of the states.
func LoadHeaders(ctx context.Context, s objstore.Store, l Listing, cache *StateCache) (*Catalog, error) {
	return loadHeaders(ctx, s, l, l.Of(bucket.KindLog), cache)
}

// loader reads the objects of a catalog concurrently.
type loader struct {
	store  objstore.Store
	memory *semaphore.Weighted // bytes that are being read
	// mu also serializes decoding, because a small object can decompress to bucket.MaxBytes.
	mu struct {
		sync.Mutex
		states     map[bucket.Key]state
		segments   []*Segment
		unreadable map[bucket.Key]error
	}
}

func load(ctx context.Context, s objstore.Store, l, segments Listing, cache *StateCache) (*Catalog, error) {
	c, err := loadHeaders(ctx, s, l, segments, cache)
	if err != nil {
		return nil, err
	}
	c.addTimelines()
	return c, c.checkReferences(ctx, s)
}

func loadHeaders(ctx context.Context, s objstore.Store, l, segments Listing, cache *StateCache) (*Catalog, error) {
	ld := &loader{store: s, memory: semaphore.NewWeighted(bucket.MaxBytes)}
	ld.mu.states, ld.mu.unreadable = map[bucket.Key]state{}, map[bucket.Key]error{}
	var unread Listing
	for _, o := range segments {
		if segment := cache.segments[o.Key]; segment != nil && segment.Object == o {
			ld.mu.segments = append(ld.mu.segments, segment)
		} else {
			unread = append(unread, o)
		}
	}
	for _, o := range l.Of(bucket.KindState) {
		if st, ok := cache.states[o.Key]; ok && st.Object == o {
			ld.mu.states[o.Key] = st
		} else {
			unread = append(unread, o)
		}
	}
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrentReads)
	for _, o := range unread {
		if gctx.Err() == nil {
			g.Go(func() error { return ld.read(gctx, o) })
		}
	}
	err := cmp.Or(g.Wait(), context.Cause(ctx))
	cache.states, cache.segments = ld.mu.states, map[bucket.Key]*Segment{}
	for _, segment := range ld.mu.segments {
		cache.segments[segment.Key] = segment
	}
	if err != nil {
		return nil, err
	}
	c := &Catalog{Listing: l, states: map[int][]*state{}, sections: map[int][]Section{}, unreadable: ld.mu.unreadable}
	for _, key := range slices.SortedFunc(maps.Keys(c.unreadable), compareKeys) {
		c.report(key, c.unreadable[key])
	}
	c.addStates(ld.mu.states)
	c.addSegments(ld.mu.segments)
	return c, nil
}

// IsUnusable reports whether err concerns one object, and not the access to the object store.
func IsUnusable(err error) bool {
	var corrupt *model.CorruptionError
	return errors.As(err, &corrupt) || errors.Is(err, model.ErrVersion) || errors.Is(err, objstore.ErrNotFound) || errors.Is(err, objstore.ErrArchived)
}

// read adds a state or a segment.
func (ld *loader) read(ctx context.Context, o Object) error {
	weight := min(o.Size, bucket.MaxBytes)
	if err := ld.memory.Acquire(ctx, weight); err != nil {
		return err
	}
	defer ld.memory.Release(weight)
	b, err := ReadHeader(ctx, ld.store, o)
	ld.mu.Lock()
	defer ld.mu.Unlock()
	if err == nil && o.Kind == bucket.KindState {
		err = ld.addStateLocked(o, b)
	} else if err == nil {
		err = ld.addSegmentLocked(o, b)
	}
	if IsUnusable(err) {
		ld.mu.unreadable[o.Key] = err
		return nil
	}
	return err
}

// ReadHeader returns at least the header of a segment, or a whole state or Meta.
func ReadHeader(ctx context.Context, s objstore.Store, o Object) ([]byte, error) {
	if o.Size < bucket.FrameBytes || o.Size > bucket.MaxBytes {
		return nil, Corrupt(o.Key, "invalid size of %d bytes", o.Size)
	}
	if o.Kind != bucket.KindLog {
		return readStart(ctx, s, o.Key, o.Size)
	}
	b, err := readStart(ctx, s, o.Key, min(o.Size, headerGuess))
	if err != nil {
		return nil, err
	}
	n, err := bucket.HeaderBytes(o.Key, b)
	if err != nil || n <= len(b) {
		return b, err
	}
	return readStart(ctx, s, o.Key, min(o.Size, int64(n)))
}

// readStart returns the first n bytes of an object. It allocates memory only for bytes that arrive.
func readStart(ctx context.Context, s objstore.Store, key bucket.Key, n int64) ([]byte, error) {
	r, err := s.Get(ctx, key.String(), 0, n)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	b, err := io.ReadAll(objstore.Exactly(r, n))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", key, err)
	}
	return b, nil
}

// Corrupt returns a *model.CorruptionError for an object.
func Corrupt(key bucket.Key, format string, args ...any) error {
	return &model.CorruptionError{Path: key.String(), Err: fmt.Errorf(format, args...)}
}

func (ld *loader) addStateLocked(o Object, b []byte) error {
	decoded, err := bucket.DecodeState(o.Key, b)
	if err != nil {
		return err
	}
	st := state{Object: o, format: decoded.Format, lastSplit: decoded.LastSplit, replaces: decoded.Replaces}
	for _, f := range decoded.Files {
		st.refs = append(st.refs, unique.Make(reference{f.Key, f.Size}))
	}
	for _, name := range decoded.Objects {
		key, ok := bucket.ParseKey(name)
		if !ok || key.Kind != bucket.KindTier {
			return Corrupt(o.Key, "invalid tier object %.200q", name)
		}
		st.refs = append(st.refs, unique.Make(reference{key, unknownSize}))
	}
	ld.mu.states[o.Key] = st
	return nil
}

func (ld *loader) addSegmentLocked(o Object, b []byte) error {
	header, err := bucket.DecodeSegment(o.Key, b)
	if err != nil {
		return err
	}
	for _, c := range header.Sections {
		if c.Offset+c.Size > o.Size {
			return Corrupt(o.Key, "the object is truncated to %d bytes", o.Size)
		}
	}
	ld.mu.segments = append(ld.mu.segments, &Segment{o, header})
	return nil
}

func (c *Catalog) report(key bucket.Key, err error) {
	c.Problems = append(c.Problems, Problem{Key: key.String(), Err: err})
}

func (c *Catalog) addStates(states map[bucket.Key]state) {
	keys := slices.SortedFunc(maps.Keys(states), compareKeys)
	if len(keys) > 0 {
		newest := states[slices.MaxFunc(keys, func(a, b bucket.Key) int { return cmp.Compare(a.Time, b.Time) })].format
		c.Layout, c.PairLabel = newest.Layout(), newest.PairLabel
	}
	for _, key := range keys {
		st := states[key]
		st.readable = c.addFormat(key, st.format)
		st.usable = st.readable
		if i := slices.IndexFunc(c.Problems, func(p Problem) bool { return p.Key == st.replaces }); i >= 0 {
			c.Problems[i].Replaced = !errors.Is(c.Problems[i].Err, model.ErrVersion)
		}
		c.states[key.Shard] = append(c.states[key.Shard], &st)
	}
}

func (c *Catalog) addSegments(segments []*Segment) {
	slices.SortFunc(segments, func(a, b *Segment) int { return compareKeys(a.Key, b.Key) })
	for _, s := range segments {
		if len(c.states) == 0 || !c.addFormat(s.Key, s.Header.Format) {
			continue
		}
		c.Segments = append(c.Segments, s)
		for i := range s.Header.Sections {
			section := &s.Header.Sections[i]
			c.sections[section.Shard] = append(c.sections[section.Shard], Section{section, s})
		}
	}
}

// addFormat reports whether an object assigns series to shards like the newest state, apart from splits.
// If so, it adds those to the layout.
func (c *Catalog) addFormat(key bucket.Key, f bucket.Format) bool {
	if f.Layout().Base != c.Layout.Base || f.PairLabel != c.PairLabel {
		c.report(key, Corrupt(key, "the initial shard count or the replica label differs from the newest state's"))
		return false
	}
	c.Layout.Shards = max(c.Layout.Shards, f.Shards)
	return true
}

// checkReferences marks the states as unusable whose files or tier objects are missing, archived or of
// a different size.
func (c *Catalog) checkReferences(ctx context.Context, s objstore.Store) error {
	checked := map[unique.Handle[reference]]bool{}
	for _, shard := range slices.Sorted(maps.Keys(c.states)) {
		for _, st := range c.states[shard] {
			for _, ref := range st.refs {
				if _, done := checked[ref]; !done {
					err := c.checkReference(ctx, s, ref.Value())
					if checked[ref] = err == nil; IsUnusable(err) {
						c.report(ref.Value().key, err)
					} else if err != nil {
						return err
					}
				}
				st.usable = st.usable && checked[ref]
			}
		}
	}
	return nil
}

func (c *Catalog) checkReference(ctx context.Context, s objstore.Store, ref reference) error {
	o, err := c.Listing.Locate(ctx, s, ref.key)
	switch {
	case err != nil:
		return err
	case ref.size != unknownSize && o.Size != ref.size:
		return Corrupt(ref.key, "%d bytes instead of %d", o.Size, ref.size)
	case o.Archived: // It can still be read if the operator has retrieved it from the archive.
		_, err = readStart(ctx, s, ref.key, min(1, o.Size))
	}
	return err
}

// Locate is like Find, but it requests an object that is not in the listing. Such an object may have been
// uploaded during the listing, or be a tier object of an earlier store ID.
func (l Listing) Locate(ctx context.Context, s objstore.Store, key bucket.Key) (Object, error) {
	if o, ok := l.Find(key); ok {
		return o, nil
	}
	info, err := s.Stat(ctx, key.String())
	return Object{key, info.Size, bucket.Millis(info.Modified), info.Archived}, err
}
