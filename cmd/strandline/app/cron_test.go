package app

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/require"
)

func TestNextRunAtClockChanges(t *testing.T) {
	for _, c := range []struct{ zone, schedule, now, want string }{
		{"Europe/Berlin", "30 2 * * *", "2026-03-28T02:30:00+01:00", "2026-03-29T03:00:00+02:00"},
		{"Europe/Berlin", "30 2 * * *", "2026-03-29T03:00:00+02:00", "2026-03-30T02:30:00+02:00"},
		{"Europe/Berlin", "30 2 * * *", "2026-10-24T02:30:00+02:00", "2026-10-25T02:30:00+02:00"},
		{"Europe/Berlin", "30 2 * * *", "2026-10-25T02:10:00+01:00", "2026-10-26T02:30:00+01:00"},
		{"Europe/Berlin", "@hourly", "2026-10-25T02:00:00+02:00", "2026-10-25T02:00:00+01:00"},
		{"Europe/Berlin", "* * * * * *", "2026-10-25T02:59:59.5+02:00", "2026-10-25T02:00:00+01:00"},
		{"Europe/Berlin", "0 0 29 2 *", "2028-12-31T12:00:00+01:00", "2032-02-29T00:00:00+01:00"},
		{"America/Santiago", "@weekly", "2026-08-30T00:00:00-04:00", "2026-09-06T01:00:00-03:00"},
		{"Pacific/Apia", "0 12 * * *", "2011-12-29T12:00:00-10:00", "2011-12-31T00:00:00+14:00"},
	} {
		zone, err := time.LoadLocation(c.zone)
		require.NoError(t, err)
		now, err := time.Parse(time.RFC3339, c.now)
		require.NoError(t, err)
		got, err := nextRun(c.schedule, now.In(zone))
		require.NoError(t, err, c)
		require.Equal(t, c.want, got.Format(time.RFC3339), c)
	}
}

// Release 0.7.0 accepts these steps. gronx 1.20.17 rejects the first two, and adds Sunday to the third.
func TestScheduleStepsKeepTheirMeaning(t *testing.T) {
	saturday := time.Date(2027, time.January, 9, 12, 0, 0, 0, time.UTC)
	for schedule, want := range map[string]string{
		"0 3 0/2 * *": "2027-01-10 03:00:00",
		"0 0 1 0/3 *": "2027-03-01 00:00:00",
		"0 3 * * 1/2": "2027-01-11 03:00:00",
	} {
		got, err := nextRun(schedule, saturday)
		require.NoError(t, err, schedule)
		require.Equal(t, want, got.Format(time.DateTime), schedule)
	}
}

// testSchedule is a cron schedule with one value per field; -1 stands for "*".
type testSchedule struct{ minute, hour, weekday int }

func (s testSchedule) String() string {
	field := func(v int) string {
		if v < 0 {
			return "*"
		}
		return fmt.Sprint(v)
	}
	return fmt.Sprintf("%d %s * * %s", s.minute, field(s.hour), field(s.weekday))
}

func (s testSchedule) due(wall time.Time) bool {
	return wall.Minute() == s.minute && (s.hour < 0 || wall.Hour() == s.hour) && (s.weekday < 0 || int(wall.Weekday()) == s.weekday)
}

// simulate watches a clock tick by tick, as a cron daemon does, and returns the runs in (from, to].
func (s testSchedule) simulate(from, to time.Time, tick time.Duration) (runs []time.Time) {
	latest := wallClock(from)
	for at := from.Add(tick); !at.After(to); at = at.Add(tick) {
		wall := wallClock(at)
		due := s.hour < 0 && s.due(wall)
		for latest.Before(wall) {
			latest = latest.Add(tick)
			due = due || s.due(latest)
		}
		if due {
			runs = append(runs, at)
		}
	}
	return runs
}

// TestEveryRunHappensOnce compares nextRun with a simulated clock around every clock change of
// several years, both from one run to the next and after a restart at a random time.
//
//tier:long
func TestEveryRunHappensOnce(t *testing.T) {
	const tick, day = 15 * time.Minute, 24 * time.Hour
	rnd := rand.New(rand.NewPCG(1, 2))
	for _, name := range []string{
		"Europe/Berlin", "Europe/Dublin", "Europe/Chisinau", "America/New_York", "America/Santiago", "America/Havana",
		"America/Asuncion", "America/Nuuk", "America/St_Johns", "Atlantic/Azores", "Africa/Cairo", "Africa/Casablanca",
		"Asia/Beirut", "Asia/Gaza", "Australia/Lord_Howe", "Australia/Adelaide", "Pacific/Chatham", "Pacific/Easter", "Antarctica/Troll",
	} {
		zone, err := time.LoadLocation(name)
		require.NoError(t, err)
		changes := 0
		for at := time.Date(2023, 1, 1, 12, 0, 0, 0, zone); at.Year() < 2029; at = at.Add(day) {
			if utcOffset(at) == utcOffset(at.Add(day)) {
				continue
			}
			changes++
			change, _ := at.Add(day).ZoneBounds()
			for range 8 {
				near := wallClock(change).Add(time.Duration(rnd.IntN(13)-8) * tick)
				s := testSchedule{near.Minute(), []int{-1, near.Hour(), near.Hour()}[rnd.IntN(3)], []int{-1, int(near.Weekday())}[rnd.IntN(2)]}
				now := change.Add(-2 * day)
				want := s.simulate(now, change.Add(9*day), tick)
				for _, run := range want[:min(len(want), 60)] {
					now, err = nextRun(s.String(), now)
					require.NoError(t, err, "%s %q", name, s)
					require.True(t, now.Equal(run), "%s %q: got %s, want %s", name, s, now, run)
				}
				restart := change.Add(time.Duration(rnd.Int64N(int64(6*time.Hour))) - 3*time.Hour)
				run := want[slices.IndexFunc(want, restart.Before)]
				got, err := nextRun(s.String(), restart)
				require.NoError(t, err, "%s %q", name, s)
				require.True(t, got.Equal(run), "%s %q after %s: got %s, want %s", name, s, restart, got, run)
			}
		}
		require.NotZero(t, changes, name)
	}
}
