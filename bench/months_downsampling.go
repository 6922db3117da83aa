package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
)

// downsamplingConfig downsamples nearly all of a data set. downsample applies the same rule.
const downsamplingConfig = `retention-rules: [{match: '{job="node"}', downsample-after: 1d}]`

// downsampling reports the disk usage and the query errors of a downsampled copy of the data.
func (o *monthsOptions) downsampling(ctx context.Context, out *report, h *history, spec peers.Spec) (err error) {
	downsampled := *h
	if downsampled.dir, err = os.MkdirTemp(h.dir, "downsampled-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(downsampled.dir)) }()
	config := filepath.Join(downsampled.dir, "strandline.yml")
	if err := os.WriteFile(config, []byte(downsamplingConfig), 0o644); err != nil {
		return err
	}
	if err := os.CopyFS(downsampled.dataDir(spec), os.DirFS(h.dataDir(spec))); err != nil {
		return err
	}
	if err := downsample(ctx, downsampled.dataDir(spec)); err != nil {
		return err
	}
	// The counters of errors rarely change, so many of their windows would be exact by chance.
	exprs := []string{`rate(http_requests_total{code="200"}[1h])`, `increase(http_requests_total{code="200"}[1d])`, `max_over_time(node_load1[1d])`}
	want, err := h.unalignedResults(ctx, spec, exprs)
	if err != nil {
		return err
	}
	got, err := downsampled.unalignedResults(ctx, spec.WithArgs("--config", config), exprs)
	if err != nil {
		return err
	}
	_, before, err1 := h.diskUsage(spec)
	_, after, err2 := downsampled.diskUsage(spec)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	out.printf("\n### Downsampling\n\nA copy of the data with `%s`.\n"+
		"The cutoff advances weekly, so up to two weeks remain raw. They count for disk usage, but not for the errors, which are\n"+
		"relative to the raw data, at unaligned steps.\n", downsamplingConfig)
	out.table("Measurement", "Result")
	out.result("Disk usage without the WAL", "%.1f MiB, or %.2f of the raw data", mib(after), float64(after)/float64(before))
	for i, expr := range exprs {
		errs := relativeErrors(got[i], want[i])
		if len(errs) == 0 {
			return fmt.Errorf("%w: %s has no result", errQuery, expr)
		}
		out.result("Error of `"+expr+"`", "median %.3f%%, 90th percentile %.3f%%", 100*errs[len(errs)/2], 100*errs[len(errs)*9/10])
	}
	return nil
}

// unalignedResults evaluates queries over all but the last 15 days, which may still be raw.
func (h *history) unalignedResults(ctx context.Context, spec peers.Spec, exprs []string) (results []map[point]float64, _ error) {
	const skipped = 15 * day
	err := h.serve(ctx, []peers.Spec{spec}, func(servers []*peers.Process) error {
		for _, expr := range exprs {
			r := historyShape{expr: expr}.request(h.info.End-skipped.Milliseconds(), h.span-skipped-day, alignment{})
			points, err := getPoints(ctx, servers[0].Base+r.path()+spec.Query)
			if err != nil {
				return fmt.Errorf("%s: %w", expr, err)
			}
			results = append(results, points)
		}
		return nil
	})
	return results, err
}

// downsample applies downsamplingConfig to a data directory.
func downsample(ctx context.Context, dir string) (err error) {
	rule := model.RetentionRule{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "job", "node")}, DownsampleAfter: day}
	db, err := engine.Open(dir, &engine.Options{PairLabel: replicaLabel, Retention: historyRetention, RetentionRules: []model.RetentionRule{rule}, MinFreeBytes: -1})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	raw := blockBytes(db)
	if err := db.ConfirmRetention(ctx); err != nil {
		return err
	}
	// Only a flush makes a cutoff known to compactions, so the first round may change nothing.
	for unchanged, size := 0, raw; unchanged < 2; size = blockBytes(db) {
		if err := errors.Join(db.Maintain(ctx), db.Flush(ctx)); err != nil {
			return err
		}
		unchanged++
		if blockBytes(db) != size {
			unchanged = 0
		}
	}
	if blockBytes(db) >= raw {
		return errors.New("downsampling did not reduce the size of the blocks")
	}
	return nil
}
