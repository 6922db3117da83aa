package engine

import (
	"context"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// throttleBurst is the number of bytes that can be read without waiting.
const throttleBurst = 1 << 20

// throttle limits the rate of background reads. It uses real time, whatever Options.Clock is.
type throttle struct{ limit *rate.Limiter }

func newThrottle(bytesPerSecond int64) throttle {
	return throttle{rate.NewLimiter(rate.Limit(bytesPerSecond), throttleBurst)}
}

// wait returns when the given number of bytes may be read.
func (t throttle) wait(ctx context.Context, bytes int) error {
	for ; bytes > 0 && ctx.Err() == nil; bytes -= throttleBurst {
		if delay := t.limit.ReserveN(time.Now(), min(bytes, throttleBurst)).Delay(); delay > 0 {
			clock.Sleep(ctx, clock.Real{}, delay)
		}
	}
	return context.Cause(ctx)
}

// throttleReads returns a file system whose read-only files share a rate limit. 0 means no limit.
func throttleReads(ctx context.Context, fsys vfs.FS, bytesPerSecond int64) vfs.FS {
	if bytesPerSecond == 0 {
		return fsys
	}
	t := newThrottle(bytesPerSecond)
	return pacedFS{fsys, func(bytes int) error { return t.wait(ctx, bytes) }}
}

// pacedFS calls pace before each read of a read-only file.
type pacedFS struct {
	vfs.FS
	pace func(bytes int) error
}

func (p pacedFS) Open(name string) (vfs.File, error) {
	f, err := p.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return pacedFile{f, p.pace}, nil
}

type pacedFile struct {
	vfs.File
	pace func(bytes int) error
}

func (f pacedFile) ReadAt(b []byte, off int64) (int, error) {
	if err := f.pace(len(b)); err != nil {
		return 0, err
	}
	return f.File.ReadAt(b, off)
}
