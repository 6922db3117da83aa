package block

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/budget"
	"github.com/strandline-db/strandline/wal/vfs"
)

const scrapesPerChunk = 240

// scrapedSeries returns metrics series for each of some targets, with two chunks whose timestamps have up to a second of
// jitter. Never change it, because testdata/v2.blk has its result.
func scrapedSeries(targets, metrics int) (out []sample) {
	var enc chunk.Encoder
	for metric := range metrics {
		for target := range targets {
			s := sample{labels: labels.FromStrings("__name__", fmt.Sprintf("m%03d", metric), "instance", fmt.Sprintf("%05d", target))}
			s.key = model.AppendKey(nil, s.labels)
			jitter := rand.NewPCG(uint64(target), 1)
			for n := range int64(2) {
				ts := make([]int64, scrapesPerChunk)
				for i := range ts {
					ts[i] = (n*scrapesPerChunk+int64(i))*15_000 + int64(jitter.Uint64()%1000)
				}
				vs := slices.Repeat([]float64{float64(metric)}, len(ts))
				meta := ChunkMeta{Kind: chunk.Floats, MinT: ts[0], MaxT: ts[len(ts)-1], Count: len(ts), Stats: chunk.StatsOf(vs)}
				s.chunks = append(s.chunks, chunkIn{meta, enc.Floats(nil, ts, vs, nil)})
			}
			out = append(out, s)
		}
	}
	return out
}

// writeShared writes the file "block" with shared timestamps, and checks that it returns the same chunks.
func writeShared(t testing.TB, o WriterOptions, in []sample) (*vfs.MemFS, *Reader) {
	t.Helper()
	fs := vfs.NewMem()
	writeBlockWith(t, fs, "block", o, in)
	r := openBlock(t, fs, "block")
	requireSeries(t, r, in)
	return fs, r
}

func requireSeries(t testing.TB, r *Reader, in []sample) {
	t.Helper()
	for ord := range in {
		require.NoError(t, sameSeries(r, ord, &in[ord]))
	}
	require.NoError(t, r.Verify(t.Context(), anyChunk))
}

// storedColumns counts the timestamp columns in the pages and in the chunks of a block.
func storedColumns(t *testing.T, r *Reader) (shared, inline int) {
	t.Helper()
	for n := range uint32(r.timestampPageCount) {
		page, err := r.timestampPage(n)
		require.NoError(t, err)
		for b := page.data; len(b) > 0; shared++ {
			size, prefix := binary.Uvarint(b)
			b = b[prefix+int(size):]
		}
	}
	for ord := range uint32(r.Meta().Series) {
		_, _, metas, err := r.Series(ord, nil, nil)
		require.NoError(t, err)
		for i := range metas {
			stored, err := r.appendStoredChunk(nil, &metas[i])
			require.NoError(t, err)
			if !r.isShared(&metas[i], stored) {
				inline++
			}
		}
	}
	return shared, inline
}

func TestEachTimestampColumnIsStoredOnce(t *testing.T) {
	const targets = 200
	for _, compression := range []int{0, 3} {
		_, r := writeShared(t, WriterOptions{Compression: compression}, scrapedSeries(targets, 5))
		require.Greater(t, r.timestampPageCount, 2)
		shared, inline := storedColumns(t, r)
		require.Equal(t, 2*targets, shared)
		require.Zero(t, inline)
	}
}

func TestTieredBlockKeepsOnlyRepeatedTimestampsLocally(t *testing.T) {
	const targets, repeated = 300, 200
	in := scrapedSeries(targets, 2)[:targets+repeated]
	fs, r := writeShared(t, WriterOptions{Compression: 1, ForObjectStore: true}, in)
	shared, inline := storedColumns(t, r)
	require.Equal(t, 2*repeated, shared)
	require.Equal(t, 2*targets, inline)

	f := tierBlock(t, fs, in)
	tiered, _ := f.open(t, BucketOptions{})
	for n := range uint32(tiered.timestampPageCount) {
		_, err := tiered.timestampPage(n)
		require.NoError(t, err)
	}
	require.Zero(t, f.gets())
	requireSeries(t, tiered, in)
}

func TestBlockWithoutSharedTimestampsHasVersion1(t *testing.T) {
	regular := scrapedSeries(1, 1)
	regular[0].chunks = []chunkIn{{ChunkMeta{Kind: chunk.Floats, MinT: 1, MaxT: 2, Count: 2}, new(chunk.Encoder).Floats(nil, []int64{1, 2}, []float64{1, 2}, nil)}}
	_, r := writeShared(t, WriterOptions{}, regular)
	require.EqualValues(t, firstVersion, r.version)
}

func TestLargeFlushUsesSnappy(t *testing.T) {
	in := make([]sample, (largeFlushPages+2)*seriesPerPage)
	for i := range in {
		in[i].key = model.AppendKeyLabel(nil, "n", fmt.Sprintf("%05d", i))
	}
	fs, r := writeShared(t, WriterOptions{FromHead: true}, in)
	require.EqualValues(t, secondVersion, r.version)
	c, err := r.readContents()
	require.NoError(t, err)
	require.EqualValues(t, sectionSnappy, fileBytes(t, fs, "block")[c.seriesPages.at(largeFlushPages).off])

	for _, o := range []WriterOptions{{}, {FromHead: true, Compression: 3}} {
		writeBlockWith(t, fs, "other", o, in)
		require.EqualValues(t, firstVersion, openBlock(t, fs, "other").version)
	}
}

// FuzzSnappySection feeds the body of a section behind its checksum.
func FuzzSnappySection(f *testing.F) {
	f.Add([]byte("\x03\x08abc"))
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = inflate(nil, append([]byte{sectionSnappy}, b...), nil) // must not panic
		body, err := checkSection("", 0, appendSnappySection(nil, b))
		require.NoError(t, err)
		got, err := inflate(make([]byte, 4), body, nil)
		require.NoError(t, err)
		require.Equal(t, string(b), string(got))
	})
}

func TestWriterRejectsChunkThatResemblesReference(t *testing.T) {
	w, err := NewWriter(vfs.NewMem(), "block", WriterOptions{})
	require.NoError(t, err)
	require.NoError(t, w.StartSeries(scrapedSeries(1, 1)[0].key, 1))
	require.ErrorIs(t, w.AddChunk(chunk.Floats, 1, 1, 1, nil, []byte{sharedMark, 0, 0}), chunk.ErrCorrupt)
	require.NoError(t, w.Abort())
}

func TestDownsampledChunkIsNoReference(t *testing.T) {
	in := scrapedSeries(2, 2)
	in[3].chunks = append(in[3].chunks, chunkIn{ChunkMeta{Kind: chunk.Downsampled, Count: 1}, []byte{sharedMark, 0, 0}})
	writeShared(t, WriterOptions{}, in)
}

func TestMoreColumnsThanWriterRemembers(t *testing.T) {
	const concurrent = maxKnownColumns / 100
	const targets, metrics = 80, 10
	_, r := writeShared(t, WriterOptions{Concurrent: concurrent}, scrapedSeries(targets, metrics))
	shared, inline := storedColumns(t, r)
	require.Equal(t, 100, shared)
	require.Equal(t, (2*targets-100)*metrics, inline)
}

func TestColumnSetForgetsColumnsThatStopRecurring(t *testing.T) {
	s := columnSet{limit: 10}
	// pass looks up ten columns, and returns how many were known.
	pass := func(first byte) (known int) {
		for i := range byte(10) {
			digest := columnDigest{first + i}
			c, ok := s.lookup(digest)
			if c.used {
				known++
			}
			if ok {
				s.put(digest, c)
			}
		}
		return known
	}
	require.Zero(t, pass(0))
	require.Equal(t, 10, pass(0))
	for range 2 * lookupsPerSweep {
		pass(100)
	}
	require.Equal(t, 10, pass(100))
	require.Equal(t, 10, s.peak)
}

func TestKnownColumnsFitInBudget(t *testing.T) {
	const bytes = 16 << 20
	_, read := budget.New(budget.Options{Bytes: bytes}).Hold(t.Context(), budget.Request{})
	defer read.Close()
	limit := knownColumnLimit(read, 2)
	require.Positive(t, limit)
	require.LessOrEqual(t, 2*limit*knownColumnBytes, bytes/4)
}

func TestBitFlipsWithSharedTimestamps(t *testing.T) {
	in := scrapedSeries(2, 2)
	fs, _ := writeShared(t, WriterOptions{Compression: 1}, in)
	tierBlock(t, fs, in)
	block := fileBytes(t, fs, "block")
	for i := range block {
		flipped := slices.Clone(block)
		flipped[i] ^= 1 << (i % 8)
		putFile(t, fs, "flipped", flipped)
		_, err := readAll(t, fs, "flipped", in)
		require.True(t, model.IsDamage(err), "byte %d: %v", i, err)
	}
	requireIndexDetectsBitFlips(t, fs)
}

// goldenFile returns a checked-in file. With -rewrite, it is created from content if it is missing.
func goldenFile(t *testing.T, path string, content []byte) []byte {
	t.Helper()
	if _, err := os.Stat(path); err != nil && *rewrite {
		require.NoError(t, os.WriteFile(path, content, 0o644))
	}
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	return b
}

func TestGoldenVersion2(t *testing.T) {
	in := scrapedSeries(2, 2)
	fs, _ := writeShared(t, WriterOptions{Compression: 3}, in)
	putFile(t, fs, "block", goldenFile(t, "testdata/v2.blk", fileBytes(t, fs, "block")))
	r := openBlock(t, fs, "block")
	require.EqualValues(t, secondVersion, r.version)
	requireSeries(t, r, in)

	f := tierBlock(t, fs, in)
	putFile(t, fs, "index", goldenFile(t, "testdata/v2.index", fileBytes(t, fs, "index")))
	tiered, _ := f.open(t, BucketOptions{})
	requireSeries(t, tiered, in)
}

// FuzzTimestampReference feeds stored chunks behind their checksum.
func FuzzTimestampReference(f *testing.F) {
	_, r := writeShared(f, WriterOptions{}, scrapedSeries(2, 2))
	f.Add([]byte{0, 0, 7})
	f.Add([]byte{1, 0})
	f.Fuzz(func(t *testing.T, reference []byte) {
		got, err := r.resolveTimestamps(append([]byte{'x', sharedMark}, reference...), 1, &ChunkMeta{})
		if err != nil {
			require.True(t, model.IsDamage(err), "%v", err)
			return
		}
		require.True(t, bytes.HasPrefix(got, []byte("x")))
	})
}

func TestStartsCostNoSpaceInUncompressedBlocks(t *testing.T) {
	// counters returns series that each have their own start, or none.
	counters := func(withStarts bool, value func(*rand.Rand) float64) (out []sample) {
		var enc chunk.Encoder
		rng := rand.New(rand.NewPCG(1, 2))
		for n := range int64(3000) {
			var ts, starts []int64
			var vs []float64
			for i := range int64(scrapesPerChunk) {
				ts = append(ts, 1_800_000_000_000+i*15_000+n%10)
				vs = append(vs, value(rng))
				if withStarts {
					starts = append(starts, 1_799_000_000_000+n*37)
				}
			}

			s := sample{labels: labels.FromStrings("__name__", fmt.Sprintf("m%04d", n))}
			s.key = model.AppendKey(nil, s.labels)
			meta := ChunkMeta{Kind: chunk.Floats, MinT: ts[0], MaxT: ts[len(ts)-1], Count: len(ts), Stats: chunk.StatsOf(vs)}
			s.chunks = []chunkIn{{meta, enc.Floats(nil, ts, vs, starts)}}
			out = append(out, s)
		}
		return out
	}
	write := func(in []sample) (size int, version uint32) {
		fs, _ := writeShared(t, WriterOptions{}, in)
		data := fileBytes(t, fs, "block")
		return len(data), binary.LittleEndian.Uint32(data[len(data)-12:])
	}

	idle := func(*rand.Rand) float64 { return 1 }
	sizeWithout, version := write(counters(false, idle))
	require.EqualValues(t, 1, version, "pages without starts are not compressed")
	sizeWith, version := write(counters(true, idle))
	require.EqualValues(t, secondVersion, version)
	require.Less(t, sizeWith, sizeWithout)

	_, version = write(counters(true, (*rand.Rand).Float64))
	require.EqualValues(t, 1, version, "pages that hardly shrink are not compressed")
}
