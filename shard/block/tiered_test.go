package block

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/shard/internal/storage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/objstore/objstoretest"
	"github.com/strandline-db/strandline/wal/vfs"
)

// tieredFixture is a block that is stored in a bucket, with its index in the file "index".
type tieredFixture struct {
	fs     *vfs.MemFS
	store  *objstoretest.Mem
	object Object
	data   []byte
	in     []sample
}

func newTieredFixture(t testing.TB, level int, in []sample) *tieredFixture {
	t.Helper()
	fs := vfs.NewMem()
	writeBlock(t, fs, "block", level, in)
	return tierBlock(t, fs, in)
}

func tierBlock(t testing.TB, fs *vfs.MemFS, in []sample) *tieredFixture {
	t.Helper()
	f := &tieredFixture{fs: fs, store: objstoretest.NewMem(time.Now), in: in, data: fileBytes(t, fs, "block")}
	f.object = Object{Key: "tier/1", Size: int64(len(f.data)), SHA256: sha256.Sum256(f.data)}
	if err := errors.Join(f.store.Put(t.Context(), f.object.Key, bytes.NewReader(f.data), f.object.Size),
		openBlock(t, fs, "block").WriteIndex(t.Context(), storage.Local{FS: fs}, "index", f.object, []byte("descriptor"))); err != nil {
		t.Fatal(err)
	}
	return f
}

// open opens the tiered block with a new Bucket.
func (f *tieredFixture) open(t testing.TB, o BucketOptions) (*Reader, *Bucket) {
	t.Helper()
	o.Store = f.store
	b := NewBucket(o)
	t.Cleanup(b.Close)
	return f.openIn(t, b), b
}

func (f *tieredFixture) openIn(t testing.TB, b *Bucket) *Reader {
	t.Helper()
	r, err := NewCache(1<<20).Open(f.fs, "index")
	if err == nil {
		err = errors.Join(r.SetObject(f.object, b), r.Load())
	}
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func (f *tieredFixture) gets() int { return f.store.Requests(objstoretest.Get) }

func TestTieredIndexIsLocal(t *testing.T) {
	f := newTieredFixture(t, 3, randomSeries(rand.New(rand.NewPCG(1, 1)), 700))
	local := openBlock(t, f.fs, "block")
	r, _ := f.open(t, BucketOptions{})
	ms := []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "a", "1|2")}
	want, _ := local.Select(ms)
	if got, err := r.Select(ms); err != nil || len(got) == 0 || !slices.Equal(got, want) {
		t.Errorf("Select = %v, %v; want %v", got, err, want)
	}
	if err := r.Verify(t.Context(), anyChunk); err != nil {
		t.Error(err)
	}
	a, errA := local.identity()
	b, errB := r.identity()
	if a != b || errA != nil || errB != nil {
		t.Errorf("the rollups of the block (%x, %v) do not fit its index (%x, %v)", a, errA, b, errB)
	}
	if r.Meta() != local.Meta() || r.IndexBytes() != local.IndexBytes() || string(r.Descriptor()) != "descriptor" || f.gets() != 0 {
		t.Errorf("got %+v and descriptor %q after %d requests", r.Meta(), r.Descriptor(), f.gets())
	}
	if size := int64(len(fileBytes(t, f.fs, "index"))); size > local.IndexBytes()+1000 {
		t.Errorf("the index file has %d bytes for an index of %d", size, local.IndexBytes())
	}
	for ord := range f.in {
		if err := sameSeries(r, ord, &f.in[ord]); err != nil {
			t.Fatal(err)
		}
	}
	ord := slices.IndexFunc(f.in, func(s sample) bool { return len(s.chunks) > 0 })
	if err := sameSeries(openBlock(t, f.fs, "index"), ord, &f.in[ord]); !errors.Is(err, model.ErrObjectStore) || model.IsDamage(err) {
		t.Errorf("reading a chunk without a bucket returned %v", err)
	}
}

func TestIndexBelongsToOneObject(t *testing.T) {
	f := newTieredFixture(t, 0, smallSeries())
	otherHash, otherSize := f.object, f.object
	otherHash.SHA256[20]++
	otherSize.Size++
	for _, o := range []Object{otherHash, otherSize} {
		if err := openBlock(t, f.fs, "block").WriteIndex(t.Context(), storage.Local{FS: f.fs}, "other", o, nil); err == nil {
			t.Errorf("wrote an index for %+v", o)
		}
		r, err := NewCache(0).Open(f.fs, "index")
		if err != nil {
			t.Fatal(err)
		}
		if err = r.SetObject(o, nil); err == nil {
			err = r.Load()
		}
		if !errors.Is(err, errOtherObject) || !model.IsDamage(err) {
			t.Errorf("opening the index for %+v returned %v", o, err)
		}
	}
	if names, _ := f.fs.List("."); !slices.Equal(names, []string{"block", "index"}) {
		t.Errorf("files after the failures: %v", names)
	}
}

func TestIndexBitFlips(t *testing.T) {
	requireIndexDetectsBitFlips(t, newTieredFixture(t, 0, smallSeries()).fs)
}

func requireIndexDetectsBitFlips(t *testing.T, fs vfs.FS) {
	index := fileBytes(t, fs, "index")
	for i := range index {
		flipped := slices.Clone(index)
		flipped[i] ^= 1 << (i % 8)
		putFile(t, fs, "flipped", flipped)
		r, err := Open(fs, "flipped")
		if err == nil {
			err = errors.Join(r.VerifySums(t.Context(), nil), r.Close())
		}
		if !model.IsDamage(err) {
			t.Errorf("a flipped bit in byte %d caused %v", i, err)
		}
	}
}

const goldenIndex = "testdata/v1.index"

// TestGoldenIndex reads the golden block through the checked-in sample of its index file.
func TestGoldenIndex(t *testing.T) {
	fs := vfs.NewMem()
	b, err := os.ReadFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	putFile(t, fs, "block", b)
	f := tierBlock(t, fs, goldenSeries())
	if *rewrite {
		err = os.WriteFile(goldenIndex, fileBytes(t, fs, "index"), 0o644)
	}
	b, readErr := os.ReadFile(goldenIndex)
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	putFile(t, fs, "index", b)
	r, _ := f.open(t, BucketOptions{})
	for ord := range f.in {
		if err := sameSeries(r, ord, &f.in[ord]); err != nil {
			t.Fatal(err)
		}
	}
}

func FuzzIndex(f *testing.F) {
	x := newTieredFixture(f, 0, smallSeries())
	f.Add(fileBytes(f, x.fs, "index"))
	bucket := NewBucket(BucketOptions{Store: x.store})
	f.Cleanup(bucket.Close)
	f.Fuzz(func(t *testing.T, b []byte) {
		fs := vfs.NewMem()
		putFile(t, fs, "index", b)
		r, err := NewCache(0).Open(fs, "index")
		if err == nil && r.SetObject(x.object, bucket) == nil && r.Verify(t.Context(), anyChunk) == nil {
			_ = sameSeries(r, 0, &x.in[0]) // must not panic
		}
	})
}

func TestDownload(t *testing.T) {
	f := newTieredFixture(t, 0, smallSeries())
	_, b := f.open(t, BucketOptions{})
	var got bytes.Buffer
	if err := b.Download(t.Context(), &got, f.object); err != nil || !bytes.Equal(got.Bytes(), f.data) {
		t.Errorf("downloaded %d of %d bytes: %v", got.Len(), len(f.data), err)
	}
	f.object.SHA256[31]++
	if err := b.Download(t.Context(), &got, f.object); !errors.Is(err, model.ErrObjectStore) {
		t.Errorf("a download with the wrong hash returned %v", err)
	}
}
