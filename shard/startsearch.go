package shard

import (
	"slices"
	"sort"

	"github.com/prometheus/prometheus/model/value"

	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/internal/reduce"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

// startSearch finds the start timestamps of the chunks of a series, so that their statistics and rollups can be used,
// which have none. Reading every chunk would cost more than those save. A counter keeps its start timestamp until it
// restarts, and never returns to it, so all samples between two with the same start timestamp have it too. The search
// therefore reads (probes) no chunk for a counter that is in the head and is older than the windows, and about one
// for each restart.
type startSearch struct {
	done  bool         // found is valid for the current read
	found []chunkStart // parallel to seriesReader.metas

	s       *seriesReader
	windows *model.Windows
	chunks  []searchedChunk // of one series, by time
	scratch model.Columns

	// After the first failure, no more chunks are read, because each attempt can take until a timeout.
	err    error
	failed *liveBlock
}

// searchedChunk has an index in seriesReader.metas.
type searchedChunk struct {
	b    *liveBlock
	meta int
}

// chunkStart describes the start timestamps of a chunk, apart from those of stale markers.
type chunkStart struct {
	first, last int64
	varies      bool // the chunk must be decoded
}

// newestStart is the start timestamp of a sample in the head, if known is set.
type newestStart struct {
	t, start int64
	known    bool
}

// begin prepares the search for the chunks in s.metas.
func (x *startSearch) begin(s *seriesReader, w *model.Windows) {
	x.s = s
	x.windows = w
	x.done = true
	x.found = slices.Grow(x.found[:0], len(s.metas))[:len(s.metas)]
}

// add adds the next chunk of a series.
func (x *startSearch) add(b *liveBlock, meta int) {
	// Stale markers reveal nothing about the samples around them.
	if m := &x.s.metas[meta]; m.Kind == chunk.Floats && m.Stats.NaNs == m.Count {
		x.found[meta] = chunkStart{varies: true}
		return
	}
	x.chunks = append(x.chunks, searchedChunk{b, meta})
}

// run sets x.found for the added chunks, and removes them. If a chunk cannot be read, it returns its block and the error,
// and some start timestamps are missing.
func (x *startSearch) run(newest newestStart) (*liveBlock, error) {
	if x.windows.Starts == model.AllStarts {
		for _, c := range x.chunks {
			x.probe(c)
		}
	} else if len(x.chunks) > 0 {
		x.searchBefore(x.chunks, newest)
	}

	failed, err := x.failed, x.err
	x.failed = nil
	x.err = nil
	clear(x.chunks)
	x.chunks = x.chunks[:0]
	return failed, err
}

// searchBefore searches all chunks of a series, which must have at least one.
func (x *startSearch) searchBefore(chunks []searchedChunk, newest newestStart) {
	last := chunks[len(chunks)-1]
	after, maxT := newest.start, x.s.metas[last.meta].MaxT
	describesLast := newest.known && newest.t > maxT && (after == 0 || temporality.Start(after) <= maxT)
	if !describesLast {
		after = x.probe(last).first
		chunks = chunks[:len(chunks)-1]
	}

	switch {
	case len(chunks) == 0:
	case after != 0 && reduce.OmitsStart(x.windows, after): // the counter has run since before the windows
		x.fill(chunks, after)
	case after == 0 && chunks[0].b.r.Tiered(): // a sender rarely stops declaring starts, which does not justify a download
		x.fill(chunks, 0)
	default:
		x.searchBetween(chunks[1:], x.probe(chunks[0]).last, after)
	}
}

// searchBetween searches the chunks between two samples with known start timestamps.
func (x *startSearch) searchBetween(chunks []searchedChunk, before, after int64) {
	if len(chunks) == 0 || before == after {
		x.fill(chunks, after)
		return
	}

	// The later start timestamp shows where it has changed, unless the sender has begun to declare it only later.
	middle := len(chunks) / 2
	if start := temporality.Start(after); after != 0 && start >= x.s.metas[chunks[0].meta].MinT {
		middle = sort.Search(len(chunks)-1, func(i int) bool { return x.s.metas[chunks[i].meta].MaxT >= start })
	}

	found := x.probe(chunks[middle])
	x.searchBetween(chunks[:middle], before, found.first)
	x.searchBetween(chunks[middle+1:], found.last, after)
}

func (x *startSearch) fill(chunks []searchedChunk, start int64) {
	for _, c := range chunks {
		x.found[c.meta] = chunkStart{first: start, last: start, varies: temporality.IsDelta(start)}
	}
}

// probe reads the start timestamps of a chunk, and records and returns the result.
func (x *startSearch) probe(c searchedChunk) chunkStart {
	var st []int64
	if x.err == nil {
		st, x.err = x.read(c)
		x.failed = c.b
	}

	var found chunkStart
	if len(st) > 0 {
		found.first = st[0]
		found.last = st[len(st)-1]
		found.varies = len(reduce.StartsOf(st).Each) > 0 || temporality.IsDelta(st[0])
	}
	x.found[c.meta] = found
	return found
}

// read returns the start timestamps of a chunk without those of stale markers. They are valid until the next call.
func (x *startSearch) read(c searchedChunk) ([]int64, error) {
	m, cols := &x.s.metas[c.meta], &x.scratch
	data, err := x.s.chunk(c.b, m)
	if err != nil || !chunk.HasStarts(data) {
		return nil, err
	}

	cols.Reset()
	if m.Kind != chunk.Floats || m.Stats.NaNs == 0 {
		cols.T, cols.ST, err = x.s.dec.Starts(data, cols.T, cols.ST)
		return cols.ST, err
	}

	cols.T, cols.V, cols.ST, err = x.s.dec.Floats(data, cols.T, cols.V, cols.ST)
	kept := cols.ST[:0]
	for i, start := range cols.ST {
		if !value.IsStaleNaN(cols.V[i]) {
			kept = append(kept, start)
		}
	}
	return kept, err
}
