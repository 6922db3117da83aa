package workload

import (
	"context"
	"errors"
	"io"
	"log/slog"

	"github.com/prometheus/prometheus/storage"
	"github.com/prometheus/prometheus/tsdb"

	"github.com/strandline-db/strandline/shard/model"
)

// Folder writes the samples of a synthetic fleet into the data folder of a Prometheus, in blocks of 2
// hours.
func Folder(ctx context.Context, dir string, o FleetOptions) (Info, error) {
	o.EnsureDefaults()
	all := fleetSeries(o.Series, 0, o.Seed)
	info := Info{Name: "folder", Series: len(all), Names: familyNames(), End: o.End.UnixMilli()}
	info.Start = info.End - int64(o.Scrapes-1)*o.Interval.Milliseconds()
	const width = tsdb.DefaultBlockDuration
	for at := info.Start; at <= info.End; {
		end := min(info.End+1, at-at%width+width)
		n, err := folderBlock(ctx, dir, all, at, end, o.Interval.Milliseconds())
		if err != nil {
			return Info{}, err
		}
		info.Samples += n * int64(len(all))
		at += n * o.Interval.Milliseconds()
	}
	return info, nil
}

// folderBlock writes a block of the samples from at to before end, and returns how many a series has.
func folderBlock(ctx context.Context, dir string, all []series, at, end, interval int64) (n int64, err error) {
	w, err := tsdb.NewBlockWriter(slog.New(slog.NewTextHandler(io.Discard, nil)), dir, tsdb.DefaultBlockDuration)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	refs := make([]storage.SeriesRef, len(all))
	for ; at < end; at += interval {
		app := w.Appender(ctx)
		for i := range all {
			if refs[i] == 0 {
				refs[i], err = app.Append(0, model.KeyLabels(all[i].labels), at, all[i].step())
			} else {
				_, err = app.Append(refs[i], model.KeyLabels(nil), at, all[i].step())
			}
			if err != nil {
				return 0, errors.Join(err, app.Rollback())
			}
		}
		if err := app.Commit(); err != nil {
			return 0, err
		}
		n++
	}
	_, err = w.Flush(ctx)
	return n, err
}
