package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/wal/vfs"
)

func (b *aging) measureStorage(ctx context.Context) error {
	b.out.printf("\n## Storage\n")
	b.out.table("Measurement", "Result")
	for _, measure := range []func(context.Context) error{b.measureEndedSeries, b.measureSecondBackup, b.measureSizeLimit} {
		if err := measure(ctx); err != nil {
			return err
		}
	}
	return nil
}

// manifestBytes returns the size of the blocks in a data directory, and that of their indexes.
func manifestBytes(dir string) (total, index int64, _ error) {
	shards, err := filepath.Glob(filepath.Join(dir, "shards", "*"))
	for _, shardDir := range shards {
		m, err := shard.ReadManifest(vfs.OS{}, shardDir)
		if err != nil {
			return 0, 0, err
		}
		for _, ref := range m.Blocks {
			total += ref.Bytes
			index += ref.IndexBytes
		}
	}
	return total, index, err
}

// measureEndedSeries uses the default number of shards, because each shard of a pod stores its labels again.
func (b *aging) measureEndedSeries(ctx context.Context) error {
	dir := filepath.Join(b.scratch, "ended")
	if err := workload.NewAged(workload.AgedOptions{End: b.end, EndedSeries: b.small.series}).Write(ctx, dir); err != nil {
		return err
	}
	_, index, err := manifestBytes(dir)
	if err != nil {
		return err
	}
	b.out.result("Disk space per ended series in 8 shards, without its samples", "%d bytes", index/int64(b.small.series))
	return nil
}

func (b *aging) measureSecondBackup(ctx context.Context) (err error) {
	total, _, err := manifestBytes(b.large.dir)
	if err != nil {
		return err
	}
	p, err := b.serve(ctx, b.large, "--scrub-rate=0", "--self-scrape-interval=0", "--backup-dir", filepath.Join(b.scratch, "backups"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Kill()) }()
	var read [2]int64
	for i := range read {
		if _, err := fetch(ctx, http.MethodPost, fmt.Sprint(p.Base, "/api/v1/admin/backup?name=backup-", i)); err != nil {
			return err
		}
		if read[i], err = peers.BytesRead(p.PID()); err != nil {
			return err
		}
	}
	b.out.result("Bytes read by a second backup of the large store (target: 1%)", "%.2f%% of %.0f MiB", 100*float64(read[1]-read[0])/float64(total), mib(total))
	return nil
}

// measureSizeLimit uses a short history that starts with a whole cold block, which is the worst case.
func (b *aging) measureSizeLimit(ctx context.Context) error {
	o := workload.AgedOptions{End: b.end, EndedSeries: b.small.series / 5}
	o.Span = b.end.Sub(workload.NewAged(o).DueCold()) + 28*day
	dir := filepath.Join(b.scratch, "limited")
	if err := workload.NewAged(o).Write(ctx, dir); err != nil {
		return err
	}
	if err := maintain(ctx, dir, -1); err != nil {
		return err
	}
	before, _, err := manifestBytes(dir)
	if err != nil {
		return err
	}
	limit := before * 100 / 102
	if err := maintain(ctx, dir, limit); err != nil {
		return err
	}
	after, _, err := manifestBytes(dir)
	if err != nil {
		return err
	}
	if after > limit {
		return fmt.Errorf("the blocks have %d bytes, which exceeds retention-bytes (%d)", after, limit)
	}
	m, err := shard.ReadManifest(vfs.OS{}, filepath.Join(dir, "shards", "000"))
	if err != nil {
		return err
	}
	// The churn is even, so time measures the history. Bytes would not, because narrower blocks need more of them.
	deleted := max(0, 1-b.end.Sub(time.UnixMilli(m.Cut)).Seconds()/o.Span.Seconds())
	needed := 1 - float64(limit)/float64(before)
	b.out.result(fmt.Sprintf("History deleted beyond need when %d days exceed `retention-bytes` by 2%% (target: 10%%)", o.Span/day), "%.1f%%", 100*(deleted-needed))
	return nil
}

// maintain does the work of a server's first ten maintenance runs.
func maintain(ctx context.Context, dir string, retentionBytes int64) (err error) {
	db, err := engine.Open(dir, &engine.Options{PairLabel: workload.AgedReplicaLabel, Retention: -1, RetentionBytes: retentionBytes, MinFreeBytes: -1})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	for range 10 {
		if err := errors.Join(db.Maintain(ctx), db.Flush(ctx)); err != nil {
			return err
		}
	}
	return nil
}
