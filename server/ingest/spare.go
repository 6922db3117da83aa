package ingest

import (
	"fmt"
	"math"
	"time"

	"github.com/strandline-db/strandline/shard/model"
)

// spareWindow is how long memory must be short before a request counts as too large for the server. No single
// measurement can show that, because flushes, compactions and backups use memory temporarily.
const spareWindow = 5 * time.Minute

// unknownSpare is more than any request needs, and can be added to without an overflow.
const unknownSpare = math.MaxInt64 / 2

var errNoMemory = fmt.Errorf("%w: memory limit for in-flight request bodies reached; retry later", model.ErrOverloaded)

func errNeverFits(available int64) error {
	return fmt.Errorf("%w: decoding it requires more than the %d bytes of memory that this server has for one request; "+
		"send smaller batches or raise the server's memory limit", ErrTooLarge, max(0, available))
}

// spareHistory has the maximum spare memory, in bytes, of the current window and of the previous one.
type spareHistory struct {
	began             time.Time // of the current window
	current, previous int64
}

// add records a measurement, and returns the maximum of the last one to two windows. If the measurements
// do not cover a window, it returns unknownSpare.
func (s *spareHistory) add(now time.Time, spare int64) int64 {
	switch age := now.Sub(s.began); {
	case age >= 2*spareWindow:
		*s = spareHistory{began: now, previous: unknownSpare}
	case age >= spareWindow:
		*s = spareHistory{began: now, previous: s.current}
	}
	s.current = max(s.current, spare)
	return min(max(s.current, s.previous), unknownSpare)
}
