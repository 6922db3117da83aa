package workload

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/prometheus/prometheus/model/labels"
	"golang.org/x/sync/errgroup"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/block"
	"github.com/strandline-db/strandline/shard/chunk"
	"github.com/strandline-db/strandline/shard/header"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/vfs"
)

// agedWindow is a time range that has one block per shard.
type agedWindow struct {
	index      uint64 // the log index of its samples, and the number of its block files
	tier       shard.Tier
	minT, maxT int64
	blocks     map[int]shard.BlockRef // by shard
}

// Write creates the data directory of a standalone server with the history. dir must be empty or absent.
//
// It writes blocks and manifests directly, which is much faster than ingestion and compaction. With the default
// warm-after and cold-after, one deduplication and one cold compaction are due.
func (a *Aged) Write(ctx context.Context, dir string) error {
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		return fmt.Errorf("cannot create an aged store in %s: the directory is not empty", dir)
	}
	if a.start >= a.dueCold {
		return fmt.Errorf("the history of an aged store must span at least 90 days, got %s", a.opts.Span)
	}
	if err := a.withEngine(dir, func(*engine.DB) error { return nil }); err != nil {
		return err
	}
	windows := a.windows()
	g, groupCtx := errgroup.WithContext(ctx)
	g.SetLimit(min(4, runtime.GOMAXPROCS(0))) // each holds the series of a window
	for _, w := range windows {
		g.Go(func() error { return a.writeWindow(groupCtx, dir, w) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for i := range a.opts.Shards {
		if err := a.writeManifest(dir, i, windows); err != nil {
			return err
		}
	}
	return a.withEngine(dir, func(db *engine.DB) error { return a.writeHead(ctx, db) })
}

func (a *Aged) withEngine(dir string, fn func(*engine.DB) error) error {
	db, err := engine.Open(dir, &engine.Options{Shards: a.opts.Shards, PairLabel: AgedReplicaLabel, Passive: true, MinFreeBytes: -1})
	if err != nil {
		return err
	}
	err = fn(db)
	return errors.Join(err, db.Close())
}

// windows divides the history, except for its last scrape.
func (a *Aged) windows() (all []*agedWindow) {
	for t := a.start / coldWindow * coldWindow; t < a.end; {
		w := &agedWindow{index: uint64(len(all) + 1), minT: t, blocks: map[int]shard.BlockRef{}}
		switch {
		case t < a.dueCold:
			w.tier = shard.Cold
			t += coldWindow
		case t < a.dueWeek:
			w.tier = shard.Warm
			t += warmWindow
		default:
			t += hotWindow
		}
		w.maxT = min(t, a.end) - 1
		all = append(all, w)
	}
	return all
}

// numberedSeries is a series with its number in the shard.
type numberedSeries struct {
	AgedSeries
	no uint64
}

func (a *Aged) writeWindow(ctx context.Context, dir string, w *agedWindow) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	senders := 1
	if w.tier == shard.Hot {
		senders = agedSenders
	}
	byShard := map[int][]numberedSeries{}
	for _, c := range a.cohorts {
		for pod := c.firstPod; pod < c.firstPod+c.pods; pod++ {
			times := c.scrapeTimes(pod, w.minT, w.maxT)
			for sender := range senders {
				for _, s := range agedPodSeries(pod, sender, c.labelBytes, times) {
					i := model.ShardOf(model.PairHash(s.Key, model.HashKey(s.Key), AgedReplicaLabel), a.opts.Shards)
					byShard[i] = append(byShard[i], numberedSeries{s, uint64(1 + s.number*agedSenders + sender)})
				}
			}
		}
	}
	for i, series := range byShard {
		slices.SortFunc(series, func(x, y numberedSeries) int { return bytes.Compare(x.Key, y.Key) })
		ref, err := a.writeBlock(dir, i, w, series)
		if err != nil {
			return err
		}
		w.blocks[i] = ref
	}
	return nil
}

func agedShardDir(dir string, i int) string {
	return filepath.Join(dir, "shards", fmt.Sprintf("%03d", i))
}

func (a *Aged) writeBlock(dir string, shardID int, w *agedWindow, series []numberedSeries) (ref shard.BlockRef, _ error) {
	dir = agedShardDir(dir, shardID)
	if w.tier != shard.Hot {
		dir = filepath.Join(dir, w.tier.String())
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return ref, err
	}
	id := fmt.Sprintf("%016x", w.index)
	path := filepath.Join(dir, id+".blk")
	out, err := block.NewWriter(vfs.OS{}, path, block.WriterOptions{
		Meta:        block.Meta{ID: id, Shard: shardID, Tier: uint8(w.tier), Level: int(w.tier), FromIndex: w.index, ToIndex: w.index},
		Compression: min(1, int(w.tier)),
	})
	if err != nil {
		return ref, err
	}
	meta, err := writeAgedSeries(out, series)
	if err != nil {
		return ref, errors.Join(err, out.Abort())
	}
	ref = shard.BlockRef{Name: filepath.Base(path), Tier: w.tier, MinT: meta.MinT, MaxT: meta.MaxT, Samples: meta.Samples,
		Bytes: meta.Bytes, FromIndex: w.index, ToIndex: w.index}
	if w.tier == shard.Cold && a.opts.PaddingBytes > 0 {
		coldBlocks := (a.dueCold/coldWindow - a.start/coldWindow) * int64(a.opts.Shards)
		if ref.Bytes, err = padBlock(path, a.opts.PaddingBytes/coldBlocks); err != nil {
			return ref, err
		}
	}
	r, err := block.Open(vfs.OS{}, path)
	if err != nil {
		return ref, err
	}
	ref.IndexBytes = r.IndexBytes()
	return ref, r.Close()
}

func writeAgedSeries(out *block.Writer, series []numberedSeries) (block.Meta, error) {
	const samplesPerChunk = 240
	var encoder chunk.Encoder
	var values []float64
	var data []byte
	for _, s := range series {
		if err := out.StartSeries(s.Key, s.no); err != nil {
			return block.Meta{}, err
		}
		for times := range slices.Chunk(s.Times, samplesPerChunk) {
			values = values[:0]
			for _, t := range times {
				values = append(values, s.Value(t))
			}
			data = encoder.Floats(data[:0], times, values, nil)
			stats := chunk.StatsOf(values)
			if err := out.AddChunk(chunk.Floats, times[0], times[len(times)-1], len(times), &stats, data); err != nil {
				return block.Meta{}, err
			}
		}
	}
	return out.Finish()
}

// writeManifest writes a manifest as specified in shard/FORMAT.md. Its last entry is the previous week's deduplication.
func (a *Aged) writeManifest(dir string, shardID int, windows []*agedWindow) error {
	last := uint64(len(windows) + 1)
	m := shard.Manifest{
		Shard: shardID, Applied: last, Term: 1, Cut: math.MinInt64, NextBlock: last,
		NextNo:    uint32(1 + a.pods*AgedSeriesPerPod*agedSenders),
		Dedups:    []shard.Dedup{{Index: last, T: a.dueWeek, Label: AgedReplicaLabel}},
		Installed: true, // the WAL does not have the entries
	}
	for _, w := range windows {
		ref, ok := w.blocks[shardID]
		if !ok {
			continue
		}
		if w.tier != shard.Hot {
			ref.DedupedBy = last
			ref.DedupedTo = a.dueWeek
		}
		m.Blocks = append(m.Blocks, ref)
	}
	body, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return vfs.WriteFile(vfs.OS{}, filepath.Join(agedShardDir(dir, shardID), "MANIFEST"), header.Format{Magic: "SLMF"}.Encode(1, body))
}

// writeHead adds the last scrape, which makes its series active, and the tombstone.
func (a *Aged) writeHead(ctx context.Context, db *engine.DB) error {
	for series := range a.activeBatches(a.end) {
		var batch model.Batch
		for i, s := range series {
			batch.Series = append(batch.Series, model.BatchSeries{Key: s.Key, From: i, To: i + 1})
			batch.T = append(batch.T, a.end)
			batch.V = append(batch.V, s.Value(a.end))
		}
		res, err := db.Append(ctx, &batch)
		if err := errors.Join(err, res.Err()); err != nil {
			return err
		}
	}
	deleted := labels.MustNewMatcher(labels.MatchEqual, "namespace", AgedNamespace(AgedDeletedNamespace))
	minT, maxT := a.deletedRange()
	if err := db.Delete(ctx, [][]*labels.Matcher{{deleted}}, minT, maxT); err != nil {
		return err
	}
	return db.Flush(ctx)
}

// CloneStore copies the data directory of a stopped server. Blocks are immutable, so it hard-links them.
func CloneStore(from, to string) error {
	return fs.WalkDir(os.DirFS(from), ".", func(name string, entry fs.DirEntry, err error) error {
		source := filepath.Join(from, name)
		target := filepath.Join(to, name)
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			return os.MkdirAll(target, 0o755)
		case filepath.Ext(name) == ".blk":
			return os.Link(source, target)
		}
		data, err := os.ReadFile(source)
		if err != nil {
			return err
		}
		return os.WriteFile(target, data, 0o644)
	})
}
