package repair

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/rules/internal/arrival"
)

// Whatever the record has, a repair stays within the window and the evaluated slots.
func FuzzRecord(f *testing.F) {
	f.Add([]byte(`{"final":1699990000000,"rules":[{"id":1,"since":1,"series":[2]}],"unrepaired":{"from":1,"to":2,"at":3}}`))
	f.Add([]byte(`{"final":1699999000000,"rules":[{"id":1,"metric":2,"since":9,"moved":[{"from":5,"to":8}],"edited":{"from":1,"to":4}}],` +
		`"missed":[{"from":1,"to":2}],"backlog":{"from":3,"lag":100000},"lateness":{"usual":1,"start":2},"removed":1699999900000}`))
	f.Fuzz(func(t *testing.T, value []byte) {
		const now = 1_700_000_000_000
		l := NewLedger(arrival.Schedule{Slot: time.Unix(0, 0), Interval: time.Second}, time.Hour, []Definition{{Digest: 1}}, DecodeRecord(value), now, now)
		l.Adopt(DecodeRecord(value), now)
		if r, ok := l.Unsaved(now); ok {
			require.Equal(t, r.Encode(), DecodeRecord(r.Encode()).Encode())
		}
		if l.Due(now + quietTime) {
			task := l.Start(now)
			require.GreaterOrEqual(t, task.From, now-time.Hour.Milliseconds())
			require.Less(t, task.To, int64(now))
		}
	})
}
