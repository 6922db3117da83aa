package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	tierArg    = "--object-store-tier-after=30d"
	tierAfter  = 30 * day
	coldWindow = 28 * day
)

// history returns a data set of the months benchmark, with its blocks compacted.
func (b *objectsBench) history(ctx context.Context, name string) (*history, error) {
	h := histories()[slices.IndexFunc(histories(), func(h history) bool { return h.name == name })]
	specs := []peers.Spec{b.spec}
	data, err := filepath.Abs(b.data)
	if err != nil {
		return nil, err
	}
	loaded, err := h.open(ctx, filepath.Join(data, name), specs)
	if loaded && err == nil {
		err = h.serve(ctx, specs, func(servers []*peers.Process) error { return awaitMaintenance(ctx, servers) })
	}
	return &h, err
}

// tiered returns the servers of a copy of a data set whose old blocks are in the bucket, and of the original.
func (b *objectsBench) tiered(ctx context.Context, name string) (h *history, specs []peers.Spec, err error) {
	original, err := b.history(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	h = &history{dir: filepath.Join(b.dir, name), info: original.info}
	specs = []peers.Spec{b.spec.WithArgs(storeArgs(name, tierArg)...), b.spec}
	specs[0].Name, specs[1].Name = "Tiered", "Local"
	for _, spec := range specs {
		if err := os.CopyFS(h.dataDir(spec), os.DirFS(original.dataDir(b.spec))); err != nil {
			return nil, nil, err
		}
	}
	return h, specs, h.serve(ctx, specs, func(servers []*peers.Process) error {
		return errors.Join(awaitTiered(ctx, h.dataDir(specs[0])), servers[0].Settle(ctx, time.Minute))
	})
}

// blocksOf returns the blocks of all shards in a data directory.
func blocksOf(dir string) (blocks []shard.BlockRef, _ error) {
	shards, err := filepath.Glob(filepath.Join(dir, "shards", "*"))
	for _, dir := range shards {
		m, err := shard.ReadManifest(vfs.OS{}, dir)
		if err != nil {
			return nil, err
		}
		blocks = append(blocks, m.Blocks...)
	}
	return blocks, err
}

// tierCutoff returns the end of the newest time window that is due for the object store.
func tierCutoff() int64 {
	return time.Now().Add(-tierAfter).UnixMilli() / coldWindow.Milliseconds() * coldWindow.Milliseconds()
}

// awaitTiered waits until every window that is due has a block in the object store, in every shard.
func awaitTiered(ctx context.Context, dir string) error {
	for timeout := time.After(15 * time.Minute); ; {
		blocks, err := blocksOf(dir)
		var local, tiered int64
		for _, b := range blocks {
			if b.Object != nil {
				tiered += b.Samples
			} else if b.MaxT < tierCutoff() {
				local += b.Samples
			}
		}
		if err == nil && tiered > 0 && local == 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout:
			return errors.Join(fmt.Errorf("%s: %d old samples were not moved to the object store", dir, local), err)
		case <-time.After(time.Second):
		}
	}
}

// year measures aligned queries over one year, and startup.
func (b *objectsBench) year(ctx context.Context) error {
	h, specs, err := b.tiered(ctx, "2y")
	if err != nil {
		return err
	}
	b.out.printf("\n## Dashboards over one year\n\nThe queries of the months benchmark that rollups can serve, aligned in UTC, on its %d series with two years of data\n"+
		"and `tier-after: 30d`. The cache is empty. Latencies are in milliseconds.\n", h.info.Series)
	if err := h.serve(ctx, specs, func(servers []*peers.Process) error {
		b.out.table(append(latencyColumns(servers, "Name"), "GET requests")...)
		var summary comparison
		shapes := slices.DeleteFunc(historyShapes(), func(s historyShape) bool { return s.instant || s.span > 0 || s.name == "avg-decimal" })
		for _, s := range shapes {
			before := b.gets.Load()
			costs, err := compareRequest(ctx, servers, s.request(h.info.End, 365*day, alignments()[0]).path(), b.runs, checkResults)
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
			summary.add(costs[0], costs[1])
			b.out.printf("| %s |%s %d |\n", s.name, latencyCells(costs), b.gets.Load()-before)
		}
		b.out.printf("\nGeometric mean of the ratios: %.2f.\n", math.Exp(summary.logWall/float64(len(shapes))))
		return nil
	}); err != nil {
		return err
	}
	var took [2][]time.Duration
	lists := int64(0)
	for range b.runs {
		before := b.lists.Load()
		if err := h.serve(ctx, specs, func(servers []*peers.Process) error {
			lists += b.lists.Load() - before
			for i, p := range servers {
				took[i] = append(took[i], p.Startup)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	tiered, local := slices.Sorted(slices.Values(took[0]))[b.runs/2], slices.Sorted(slices.Values(took[1]))[b.runs/2]
	b.out.table("Measurement", "Result")
	b.out.result("Time until ready", "%d ms, %.2f of that without an object store; %d LIST requests", tiered.Milliseconds(), ratio(tiered, local), lists)
	return nil
}

// rawRead measures a query that decodes every series in one window of the tier.
func (b *objectsBench) rawRead(ctx context.Context) error {
	h, specs, err := b.tiered(ctx, "90d")
	if err != nil {
		return err
	}
	q := request{expr: `count({job="node"})`, end: time.UnixMilli(tierCutoff()).Add(-17 * time.Second), span: coldWindow - time.Hour, step: 37*time.Minute + time.Second}
	return h.serve(ctx, specs, func(servers []*peers.Process) error {
		before := b.gets.Load()
		cold, err1 := get(ctx, servers[0].Base+q.path()+servers[0].Query)
		gets := b.gets.Load() - before
		local, err2 := get(ctx, servers[1].Base+q.path()+servers[1].Query)
		downloaded, err3 := counter(ctx, servers[0].Base, `strandline_object_store_bytes_total{direction="download"}`)
		warm, err4 := compareRequest(ctx, servers, q.path(), b.runs, checkResults)
		if err := errors.Join(err1, err2, err3, err4); err != nil {
			return err
		}
		b.out.printf("\n## Raw read\n\n`%s` at unaligned steps, which reads %d series over 28 tiered days.\n", q.expr, h.info.Series)
		b.out.table("Measurement", "Result")
		b.out.result("Empty cache", "%d GET requests for %.1f MiB; %d ms, compared with %d ms locally", gets, mib(int64(downloaded)), cold.Milliseconds(), local.Milliseconds())
		b.out.result("Cached", "%d GET requests; %d ms, compared with %d ms locally", b.gets.Load()-before-gets, warm[0].wall.Milliseconds(), warm[1].wall.Milliseconds())
		return nil
	})
}

// clusterBytes turns a data set into a cluster of three nodes, and moves its old blocks to the bucket.
func (b *objectsBench) clusterBytes(ctx context.Context) (err error) {
	h, err := b.history(ctx, "90d")
	if err != nil {
		return err
	}
	blocks, err := blocksOf(h.dataDir(b.spec))
	if err != nil {
		return err
	}
	var local int64
	for _, block := range blocks {
		if block.MaxT < tierCutoff() {
			local += block.Bytes
		}
	}
	dir := filepath.Join(b.dir, "cluster")
	args := storeArgs("cluster", tierArg, fmt.Sprintf("--retention=%dd", historyRetention/day))
	c, err := prepareTrio(&clusterOptions{serveArgs: strings.Join(args, " ")}, b.spec.Binary, dir, 8)
	if err != nil {
		return err
	}
	if err := os.CopyFS(filepath.Join(dir, nodeName(0), "data"), os.DirFS(h.dataDir(b.spec))); err != nil {
		return err
	}
	if err := c.start(ctx); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.kill()) }()
	for i := range c.nodes {
		if err := awaitTiered(ctx, filepath.Join(dir, nodeName(i), "data")); err != nil {
			return err
		}
	}
	stored, err := fileBytes(filepath.Join(b.store.Dir, "cluster"), "*")
	b.out.printf("\n## Three nodes\n")
	b.out.table("Measurement", "Result")
	b.out.result("Bytes in the bucket", "%.1f MiB, %.2f of one local copy of the tiered blocks", mib(stored), float64(stored)/float64(local))
	return err
}
