package migrate

import (
	"io"
	"os"
	"sync"
	"sync/atomic"

	"github.com/strandline-db/strandline/shard/model"
)

// Console connects an operation to its user. All fields are required.
type Console struct {
	In       io.Reader
	Out, Err io.Writer
	// DrawsProgress is set if the functions below show anything.
	DrawsProgress bool
	// FileProgress returns a reader of a file whose progress is shown until end is called.
	FileProgress func(*os.File) (r io.Reader, end func(), err error)
	// PartsProgress shows the units that are passed to done until end is called. It may call samples concurrently.
	PartsProgress func(total int64, samples func() int) (done func(units int64), end func())
}

// progressOfRanges shows the progress until end is called. end may be called repeatedly.
func (c Console) progressOfRanges(ranges []model.TimeRange) (update func(millis int64, samples int), end func()) {
	var total int64
	for _, r := range ranges {
		total += r.MaxT - r.MinT + 1
	}
	var count atomic.Int64
	done, end := c.PartsProgress(total, func() int { return int(count.Load()) })
	update = func(millis int64, samples int) {
		count.Add(int64(samples))
		done(millis)
	}
	return update, sync.OnceFunc(end)
}
