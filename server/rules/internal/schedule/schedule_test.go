package schedule

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The slots are at multiples of 10 seconds.
var slots = Slots{Origin: at(0), Interval: seconds(10)}

func seconds(n int) time.Duration { return time.Duration(n) * time.Second }

func at(second int) time.Time { return time.Unix(1_700_000_000, 0).Add(seconds(second)) }

func position(next, waited int) Position { return Position{Next: at(next), Waited: seconds(waited)} }

func TestAt(t *testing.T) {
	for second, want := range map[int]int{-11: -20, -10: -10, -1: -10, 0: 0, 9: 0, 10: 10} {
		require.Equal(t, at(want), slots.At(at(second)), second)
	}
}

func TestFirst(t *testing.T) {
	for name, c := range map[string]struct {
		previous  Position
		inputWait int
		want      Position // at second 105
	}{
		"a new group":                       {want: position(110, 0)},
		"a new group with late input":       {inputWait: 26, want: position(80, 26)},
		"a handover before the evaluation":  {previous: position(100, 0), want: position(100, 0)},
		"a handover after the evaluation":   {previous: position(110, 0), want: position(110, 0)},
		"a slow handover":                   {previous: position(50, 0), want: position(100, 0)},
		"the previous owner waited longer":  {previous: position(70, 30), inputWait: 5, want: position(70, 30)},
		"the previous owner waited less":    {previous: position(100, 0), inputWait: 30, want: position(100, 30)},
		"the previous owner's clock is off": {previous: position(900, 0), want: position(110, 0)},
	} {
		require.Equal(t, c.want, slots.First(c.previous, seconds(c.inputWait), at(105)), name)
	}
}

func TestAwait(t *testing.T) {
	for name, c := range map[string]struct {
		conditions Conditions
		now        int
		want       int // when slot 100 is evaluated
	}{
		"prompt input":         {now: 100, want: 100},
		"late input":           {conditions: Conditions{InputWait: seconds(7)}, now: 100, want: 107},
		"a recent outage":      {conditions: Conditions{RecoveredAt: at(95)}, now: 100, want: 105},
		"an earlier outage":    {conditions: Conditions{RecoveredAt: at(50)}, now: 100, want: 100},
		"a slot in an outage":  {conditions: Conditions{RecoveredAt: at(155)}, now: 155, want: 160},
		"a restart":            {conditions: Conditions{InputWait: seconds(57), RestartedAt: at(90)}, now: 100, want: 115},
		"a clock was set back": {conditions: Conditions{InputWait: seconds(7)}, now: 0, want: 0},
	} {
		now := at(c.now)
		for {
			_, sleep := Await(position(100, 0), c.conditions, now)
			if sleep == 0 {
				break
			}
			require.LessOrEqual(t, sleep, checkInterval, name)
			now = now.Add(sleep)
		}
		require.Equal(t, at(c.want), now, name)
	}
}

func TestAdvance(t *testing.T) {
	for name, c := range map[string]struct {
		waited, inputWait int
		now               int // at the end of the evaluation of slot 100
		want              Position
		missed            int
	}{
		"a quick evaluation":         {now: 101, want: position(110, 0)},
		"less than two intervals":    {now: 119, want: position(110, 0)},
		"a slow evaluation":          {now: 135, want: position(130, 0), missed: 2},
		"a wait is not a delay":      {waited: 40, inputWait: 40, now: 141, want: position(110, 40)},
		"slow, with a shorter wait":  {waited: 40, inputWait: 5, now: 165, want: position(160, 5), missed: 5},
		"quick, with a shorter wait": {waited: 40, inputWait: 5, now: 141, want: position(110, 40)},
		"a clock was set back":       {now: 15, want: position(20, 0)},
	} {
		got, missed := slots.Advance(position(100, c.waited), seconds(c.inputWait), at(c.now))
		require.Equal(t, c.want, got, name)
		require.Equal(t, c.missed, missed, name)
	}
}

// Each evaluation takes a second, and the wait falls from a minute to nothing.
func TestShorterWaitMissesNoSlot(t *testing.T) {
	p := position(100, 60)
	now := at(160)
	for !p.Next.After(now) {
		var sleep time.Duration
		p, sleep = Await(p, Conditions{}, now)
		require.Zero(t, sleep)

		now = now.Add(time.Second)
		var missed int
		p, missed = slots.Advance(p, 0, now)
		require.Zero(t, missed)
	}
	require.Equal(t, position(170, 6), p)
}
