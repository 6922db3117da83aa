package main

import (
	"context"
	"errors"
	"time"

	"github.com/strandline-db/strandline/bench/workload"
)

// writeAgedStore creates an aged store for experiments.
func writeAgedStore(ctx context.Context, out *report, args []string) error {
	o := workload.AgedOptions{End: time.Now()}
	fs := out.flags()
	dir := fs.String("data", "", "data directory to create")
	days := fs.Int("days", 730, "length of the history in days, at least 90")
	fs.IntVar(&o.Shards, "shards", 8, "number of shards")
	fs.IntVar(&o.ActiveSeries, "active", 9600, "number of active series")
	fs.IntVar(&o.EndedSeries, "ended", 500_000, "number of ended series, spread over the history")
	fs.IntVar(&o.DedupSeries, "dedup", 0, "additional ended series per sender in the week that is due for deduplication")
	fs.IntVar(&o.ColdSeries, "cold", 0, "additional ended series in the window that is due for the cold tier")
	fs.IntVar(&o.LabelBytes, "label-bytes", 0, "length of an additional unique label on the series of --cold")
	fs.Int64Var(&o.PaddingBytes, "padding-bytes", 0, "total size of holes in the cold blocks; serve such a store with --scrub-rate=0")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if *dir == "" {
		return errors.New("specify the data directory with --data")
	}
	o.Span = time.Duration(*days) * day
	if err := workload.NewAged(o).Write(ctx, *dir); err != nil {
		return err
	}
	out.printf("strandline serve --data %s --retention=0\n", *dir)
	return nil
}
