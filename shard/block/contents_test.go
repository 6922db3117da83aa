package block

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

func TestPageTableRoundTrip(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	var arbitrary, typical pageTable
	var want []place
	for n := range int64(3*pagesPerSegment + 5) {
		want = append(want, place{rng.Int64N(1 << 62), rng.Uint32N(maxSection)})
		arbitrary.add(want[n])
		typical.add(place{1<<33 + n*chunkPageSize, chunkPageSize})
	}
	require.Equal(t, len(want), arbitrary.len())
	for n, p := range want {
		require.Equal(t, p, arbitrary.at(n), "page %d", n)
	}
	require.Less(t, typical[1].size(), 5*pagesPerSegment+256, "bytes of a segment")
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// readSeries reads the chunks of a series in the same way as a compaction.
func readSeries(t *testing.T, r *Reader, scan *Scan, ord int, want *sample) {
	require.NoError(t, scan.Seek(uint32(ord)))
	require.Equal(t, want.key, scan.Key)
	metas, err := r.Chunks(scan.List, nil, false)
	require.NoError(t, err)
	for i := range metas {
		data, err := r.Chunk(&metas[i])
		require.NoError(t, err)
		require.Equal(t, want.chunks[i].data, data)
	}
}

func TestOpenBlocksKeepNothingOutsideTheCache(t *testing.T) {
	const blocks, cacheBytes, bytesPerBlock = 200, 2 << 20, 4 << 10
	fsys := vfs.NewMem()
	in := benchFleet()[:1000]
	writeBlock(t, fsys, "b", 0, in)
	cache := NewCache(cacheBytes)
	var readers []*Reader
	open := func() int64 {
		for range blocks {
			r, err := cache.Open(fsys, "b")
			require.NoError(t, err)
			for ord := 0; ord < len(in); ord += 200 {
				readSeries(t, r, r.CachedScan(), ord, &in[ord])
			}
			readers = append(readers, r)
		}
		return liveHeap()
	}
	before := open()
	require.Less(t, (open()-before)/blocks, int64(bytesPerBlock), "bytes per block once the cache is full")
	require.LessOrEqual(t, cache.Stats().Bytes, int64(cacheBytes))
	for _, r := range readers {
		require.NoError(t, r.Close())
	}
	cache.removeOwner(filterOwner) // It belongs to no block.
	require.Zero(t, cache.Stats().Bytes, "cached bytes of closed blocks")
}

func TestScanReadsEachPageOnce(t *testing.T) {
	fsys := vfs.NewFault(vfs.NewMem(), func(vfs.Op) error { return nil })
	in := benchFleet()[:30*seriesPerPage]
	writeBlock(t, fsys, "b", 0, in)
	for _, size := range []int64{0, 32 << 20} {
		cache := NewCache(32 << 20)
		cache.Resize(size)
		r, err := cache.Open(fsys, "b")
		require.NoError(t, err)
		require.NoError(t, r.Load())
		before := fsys.Ops()
		scan := r.Scan()
		for ord := range in {
			readSeries(t, r, scan, ord, &in[ord])
			if ord%500 == 0 {
				runtime.GC()
			}
		}
		require.EqualValues(t, 1+len(in)/seriesPerPage+r.chunkPageCount, fsys.Ops()-before, "reads with a cache of %d bytes", size)
		cache.removeOwner(filterOwner) // Its size is constant.
		require.Less(t, cache.Stats().Bytes, int64(5*pageBufferSize), "bytes that the scan left in the cache")
		require.NoError(t, r.Close())
	}
}

// tableOnlyBlock returns a block file whose TOC lists chunk pages that do not exist.
func tableOnlyBlock(pages int) []byte {
	toc := binary.AppendUvarint([]byte("\x02{}"), uint64(pages))
	for n := range int64(pages) {
		toc = appendPlace(toc, place{n * chunkPageSize, chunkPageSize})
	}
	file := appendSection(appendHeader(nil, magic, 0), append(toc, 0, 0), nil)
	return appendFooter(file, place{headerSize, uint32(len(file) - headerSize)}, magic, firstVersion)
}

// A query reads one series after another, and therefore visits its blocks in turn.
func TestPageTablesLargerThanTheCache(t *testing.T) {
	const blocks, pages = 10, 200 * pagesPerSegment
	fsys := vfs.NewFault(vfs.NewMem(), func(vfs.Op) error { return nil })
	putFile(t, fsys, "b", tableOnlyBlock(pages))
	cache := NewCache(0)
	var readers []*Reader
	for range blocks {
		r, err := cache.Open(fsys, "b")
		require.NoError(t, err)
		defer r.Close()
		readers = append(readers, r)
	}
	before := fsys.Ops()
	for page := pages / 2; page < pages/2+pagesPerSegment; page += 50 {
		for _, r := range readers {
			s, err := r.segmentOf(chunkTablePart, page)
			require.NoError(t, err)
			require.Equal(t, place{int64(page) * chunkPageSize, chunkPageSize}, s.at(page))
		}
	}
	require.EqualValues(t, blocks, fsys.Ops()-before, "reads of a TOC")
	require.LessOrEqual(t, cache.Stats().Bytes, int64(minReserve))
}

func TestSeriesPagesStayPrefixCompressed(t *testing.T) {
	prefix := strings.Repeat("x", 2000)
	in := make([]sample, 10*seriesPerPage)
	for i := range in {
		in[i].key = model.AppendKeyLabel(nil, "id", fmt.Sprintf("%s%04d", prefix, i))
	}
	fsys := vfs.NewMem()
	writeBlock(t, fsys, "b", 0, in)
	r, err := NewCache(32<<20).Open(fsys, "b")
	require.NoError(t, err)
	defer r.Close()
	scan := r.CachedScan()
	for _, ord := range rand.New(rand.NewPCG(1, 1)).Perm(len(in)) {
		readSeries(t, r, scan, ord, &in[ord])
	}
	var last [2]string
	for i := range last {
		scan := r.CachedScan()
		for ord := range in {
			require.NoError(t, scan.Peek(uint32(ord)))
			require.NoError(t, scan.LoadKey())
			require.Equal(t, in[ord].key, scan.BorrowKey())
			last[i] = scan.KeepKey()
			require.Equal(t, string(in[ord].key), last[i])
		}
	}
	require.Same(t, unsafe.StringData(last[0]), unsafe.StringData(last[1]), "concurrent queries share keys")
	require.Less(t, int(r.cache.Stats().Bytes)/len(in), 120, "cached bytes per series")
}

//tier:long
func TestTieredReadAcrossSegments(t *testing.T) {
	f := pagePerSeries(t, pagesPerSegment+10)
	r, bucket := f.open(t, diskCache(1<<30))
	ords := every(1, pagesPerSegment-10, pagesPerSegment+10)
	f.mustRead(t, bucket, ords, 2)
	_, err := f.read(Sequential(t.Context()), r, ords)
	require.NoError(t, err)
}

// The buffer of an evicted chunk page is reused while other goroutines still refer to the page.
func TestConcurrentReadsDuringEviction(t *testing.T) {
	fsys := vfs.NewMem()
	in := benchFleet()[:500]
	writeBlock(t, fsys, "b", 0, in)
	cache := NewCache(1 << 20)
	var wg sync.WaitGroup
	for block := range uint64(4) {
		r, err := cache.Open(fsys, "b")
		require.NoError(t, err)
		defer r.Close()
		for worker := range uint64(2) {
			wg.Go(func() {
				rng := rand.New(rand.NewPCG(block, worker))
				for _, ord := range rng.Perm(len(in)) {
					cache.Resize(rng.Int64N(1 << 20))
					if err := sameSeries(r, ord, &in[ord]); err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
	wg.Wait()
}
