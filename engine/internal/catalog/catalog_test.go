package catalog

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/strandline-db/strandline/engine/internal/bucket"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
)

const (
	storeID = "0123456789abcdef"
	year    = 365 * 24 * 3600_000
)

// backup writes the objects of a store with one shard. The object store's clock shows now.
type backup struct {
	t     *testing.T
	store *objstoretest.Mem
	now   int64
	seq   uint64
}

func newBackup(t *testing.T) *backup {
	b := &backup{t: t}
	b.store = objstoretest.NewMem(func() time.Time { return time.UnixMilli(b.now) })
	m := &bucket.Meta{Key: b.key(bucket.KindMeta, 0)}
	b.put(m.Key, m.Encode)
	return b
}

func (b *backup) key(kind bucket.Kind, at int64) bucket.Key {
	b.seq++
	if at < year {
		b.now = max(b.now, at)
	}
	return bucket.Key{Store: storeID, Kind: kind, Seq: b.seq, Time: at, ID: storeID}
}

func (b *backup) put(key bucket.Key, encode func() ([]byte, error)) {
	data, err := encode()
	if err == nil {
		err = b.store.Put(b.t.Context(), key.String(), bytes.NewReader(data), int64(len(data)))
	}
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *backup) state(index uint64, at int64) bucket.Key {
	s := &bucket.State{Key: b.key(bucket.KindState, at), Format: bucket.Format{Shards: 1}}
	s.Key.Index = index
	b.put(s.Key, s.Encode)
	return s.Key
}

func (b *backup) segment(first, last uint64, until int64) bucket.Key {
	s := &bucket.Segment{Key: b.key(bucket.KindLog, until), Format: bucket.Format{Shards: 1}, Sections: []bucket.Section{{First: first, Last: last, Until: until}}}
	b.put(s.Key, func() ([]byte, error) { return s.Encode([][]byte{nil}) })
	return s.Key
}

func (b *backup) listing() Listing {
	listings, err := List(b.t.Context(), b.store, "")
	if err != nil {
		b.t.Fatal(err)
	}
	return listings[storeID]
}

func (b *backup) load() *Catalog {
	c, err := Load(b.t.Context(), b.store, b.listing())
	if err != nil {
		b.t.Fatal(err)
	}
	return c
}

func (b *backup) wantPlan(at int64, state bucket.Key, segments ...bucket.Key) *ShardPlan {
	b.t.Helper()
	plan, err := b.load().At(at)
	if err != nil {
		b.t.Fatal(err)
	}
	var got []bucket.Key
	for _, s := range plan.Shards[0].Sections {
		got = append(got, s.Segment.Key)
	}
	if plan.Shards[0].State.Key != state || !slices.Equal(got, segments) {
		b.t.Fatalf("at %d: got %v and %v, want %v and %v", at, plan.Shards[0].State.Key, got, state, segments)
	}
	return &plan.Shards[0]
}

func (b *backup) wantGarbage(now int64, keep time.Duration, want ...bucket.Key) {
	b.t.Helper()
	e, err := LoadExpiry(b.t.Context(), b.store, b.listing(), now, keep, &StateCache{})
	if err != nil {
		b.t.Fatal(err)
	}
	var got []bucket.Key
	for _, o := range e.Garbage(func(bucket.Key) bool { return true }, nil) {
		got = append(got, o.Key)
	}
	if !slices.Equal(got, want) {
		b.t.Fatalf("got %v, want %v", got, want)
	}
}

func TestPlanWithOverlappingSegments(t *testing.T) {
	b := newBackup(t)
	first := b.state(0, 10)
	a, again, next := b.segment(1, 10, 100), b.segment(1, 15, 200), b.segment(14, 20, 300)
	behind := b.state(12, 250) // from a replica that flushed earlier
	b.wantPlan(100, first, a)
	b.wantPlan(101, first, a, again)
	b.wantPlan(249, first, a, again, next)
	b.wantPlan(250, behind, again, next)
}

func TestRangesAfterClockJumps(t *testing.T) {
	for name, c := range map[string]struct {
		untils []int64 // in seconds
		want   [][2]int64
	}{
		"briefly ahead":           {[]int64{100, 3700, 160, 220, 280}, [][2]int64{{10_000, 99_999}, {160_001, 280_000}}},
		"ahead, and passed again": {[]int64{100, 370, 160, 220, 340, 400, 460}, [][2]int64{{10_000, 99_999}, {160_001, 339_999}, {400_001, 460_000}}},
		"briefly behind":          {[]int64{100, 160, 220, 280, 340, 5, 400, 460}, [][2]int64{{100_001, 339_999}, {400_001, 460_000}}},
		"set back permanently":    {[]int64{100, 160, 220, 280, 165, 225, 285, 345}, [][2]int64{{10_000, 159_999}, {165_001, 219_998}, {285_001, 345_000}}},
		"still behind":            {[]int64{100, 160, 220, 280, 340, 5}, nil},
	} {
		b := newBackup(t)
		b.state(0, 10_000)
		for i, until := range c.untils {
			b.segment(uint64(i+1), uint64(i+1), until*1000)
		}
		catalog := b.load()
		var got [][2]int64
		for _, r := range catalog.Ranges() {
			got = append(got, [2]int64{r.From, r.To})
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
		for at := int64(0); at < 500_000; at += 500 {
			listed := slices.ContainsFunc(catalog.Ranges(), func(r Range) bool { return r.Contains(at) })
			if _, err := catalog.At(at); listed != (err == nil) {
				t.Errorf("%s: at %d: %v, although the ranges are %v", name, at, err, got)
			}
		}
	}
}

// Earlier releases do not mark a section in which the clock was changed.
func TestPlanIncludesUnmarkedEntriesFromTheFuture(t *testing.T) {
	b := newBackup(t)
	p := b.wantPlan(250, b.state(0, 10), b.segment(1, 10, 100), b.segment(11, 30, 300))
	if !p.Includes(bucket.Entry{Index: 15, Time: 2 * year}) || !p.Includes(bucket.Entry{Index: 25, Time: 250}) || p.Includes(bucket.Entry{Index: 26, Time: 251}) {
		t.Fatal("the replay ends at the wrong entry")
	}
}

func TestStateFromAClockThatWasBehind(t *testing.T) {
	b := newBackup(t)
	first, a, next := b.state(0, 10_000), b.segment(1, 10, 100_000), b.segment(11, 20, 200_000)
	b.state(15, 20_000)
	b.wantPlan(110_000, first, a, next)
}

func TestLatestDetectsMissingEntries(t *testing.T) {
	b := newBackup(t)
	b.state(0, 10)
	b.segment(1, 10, 100)
	b.state(15, 150)
	if p, err := b.load().Latest(); err != nil || p.Point != 100 || p.Newest != 150 || p.Shards[0].State.Index != 15 {
		t.Fatalf("%+v, %v", p, err)
	}
	b.segment(21, 30, 300)
	if _, err := b.load().Latest(); err == nil || !slices.Equal(b.load().Gaps(), []Gap{{0, 11, 20}}) {
		t.Fatal(err, b.load().Gaps())
	}
}

func TestExpiryKeepsNewestChain(t *testing.T) {
	b := newBackup(t)
	old := []bucket.Key{b.state(0, 10), b.segment(1, 10, 100)}
	b.state(10, 110)
	b.segment(11, 20, 200)
	b.segment(31, 40, 400) // after a gap, and without a state
	b.segment(41, 50, 9000)
	b.wantGarbage(9000, time.Second, old...)
	b.wantGarbage(9000, 0)
	b.wantGarbage(1150, time.Second)           // The server's clock is behind.
	b.wantGarbage(year, 8850*time.Millisecond) // The server's clock is ahead.
}

// TestExpiryOfStateFromTheFuture checks that a state with a wrong time does not keep the log forever.
func TestExpiryOfStateFromTheFuture(t *testing.T) {
	b := newBackup(t)
	old := []bucket.Key{b.state(0, 10), b.state(5, 2*year), b.segment(1, 10, 100)}
	b.state(10, 110)
	b.segment(11, 20, 200)
	b.segment(21, 30, 9000)
	b.wantGarbage(9000, time.Second, old...)
}
