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
	f.Add([]byte(`{"final":1699999000000,"rules":[{"id":1,"layout":2,"since":1699999500000,"revised":{"from":1000,"to":1699999500000}}],` +
		`"backlog":{"from":3,"lag":100000},"blocked":{"from":1,"to":2,"at":1699999000000,"deleted":true}}`))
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

func TestRecordOfRelease070(t *testing.T) {
	const now = 1_700_000_000_000
	const value = `{"final":1699999800000,"rules":[{"id":1,"since":1699990000500,"series":[2]}],"unrepaired":{"from":1,"to":2,"at":1699999000000}}`
	saved := DecodeRecord([]byte(value))
	require.JSONEq(t, value, string(saved.Encode()))

	open := func(digest uint64, saved Record) *Ledger {
		schedule := arrival.Schedule{Slot: time.Unix(0, 0), Interval: time.Second}
		return NewLedger(schedule, time.Hour, []Definition{{Digest: digest, Metric: 7}}, saved, now, now)
	}
	ruleOf := func(l *Ledger) Rule {
		r, _ := l.Unsaved(now)
		return r.Rules[0]
	}

	require.EqualValues(t, 1699990000500, ruleOf(open(1, saved)).Since, "the same rule")
	require.Equal(t, Span{From: 1699990000500, To: now}, ruleOf(open(3, saved)).Edited, "an edited rule")
	require.False(t, open(3, Record{}).Adopt(saved, now), "another rule in another group")

	renamed := open(1, Record{})
	require.True(t, renamed.Adopt(saved, now))
	require.Equal(t, []Span{{From: 1699990000500, To: now - 1}}, ruleOf(renamed).Moved)
}

func TestReportsOfRelease080(t *testing.T) {
	const blocked = `"blocked":{"from":5,"to":9,"at":1699999000000,"lag":100000,"settled":1699999060000,"deleted":true}`
	for value, want := range map[string]Span{
		`{"outages":[{"from":1,"to":2}],` + blocked + `}`:                     {From: 5, To: 9},
		`{"unrepaired":{"from":1,"to":2,"at":1699998000000},` + blocked + `}`: {From: 1, To: 9},
		`{"unrepaired":{"from":1,"to":2,"at":1699000000000},` + blocked + `}`: {From: 5, To: 9},
	} {
		require.Equal(t, Unrepaired{Span: want, At: 1699999000000, Deleted: true}, DecodeRecord([]byte(value)).Unrepaired, value)
	}
}
