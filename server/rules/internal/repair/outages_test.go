package repair

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/rules/internal/arrival"
)

func TestOutagesAreSavedAndExpired(t *testing.T) {
	const start = 1_000_000 * second
	open := func(saved Record) *Ledger {
		return NewLedger(arrival.Schedule{Interval: 10 * time.Second}, time.Hour, []Definition{{Digest: 1}}, saved, start, start)
	}
	save := func(l *Ledger, now int64) Record {
		r, changed := l.Unsaved(now)
		require.True(t, changed)
		l.Saved(r, now)
		return DecodeRecord(r.Encode())
	}

	first := open(Record{})
	save(first, start)
	observed := []Span{{From: start - 600*second, To: start - 10*second}}
	first.ObserveOutages(observed, start)
	saved := save(first, start)
	require.Equal(t, observed, saved.Outages)

	first.ObserveOutages(observed, start)
	_, changed := first.Unsaved(start)
	require.False(t, changed, "a known outage requires no save")

	next := open(saved)
	overlapping := Span{From: start - 2400*second, To: start - 5*second}
	next.ObserveOutages([]Span{overlapping}, start)
	require.Equal(t, []Span{observed[0], overlapping}, save(next, start).Outages)

	const jumped = start + 600*second
	next.ObserveOutages([]Span{{From: start, To: jumped}}, jumped)
	require.Len(t, save(next, jumped).Outages, 3)
	next.ObserveOutages(nil, start)
	require.Len(t, save(next, start).Outages, 2, "the clock was set back")

	const later = start + 2*3600*second
	next.ObserveOutages(observed, later)
	require.Empty(t, save(next, later).Outages)
}
