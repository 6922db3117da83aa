package arrival

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/strandline-db/strandline/shard/model"
)

// The times of a scenario are seconds since its start.
const (
	incidentStart = 300
	scenarioEnd   = 1500
)

// sender delivers one sample per interval, in order.
type sender struct {
	interval int
	// deliveredAt returns when the sample with a timestamp arrives.
	deliveredAt func(t int) int
}

func steadySender(interval, lag int) sender {
	return sender{interval: interval, deliveredAt: func(t int) int { return t + lag }}
}

// pausedAt returns a sender that stops for a time, and then sends its backlog at a multiple of the normal speed.
func (s sender) pausedAt(start, length int, speed float64) sender {
	return sender{interval: s.interval, deliveredAt: func(t int) int {
		due := s.deliveredAt(t)
		if due < start {
			return due
		}
		return max(due, start+length+int(float64(due-start)/speed))
	}}
}

// waitsOf returns the wait of a group at each second. Its own node and another one receive the senders' writes alternately.
func waitsOf(senders ...sender) (waits [scenarioEnd]time.Duration) {
	c := newClock()
	start := c.Now()
	nodes := []*Tracker{New("", c), New("", c)}
	for _, n := range nodes {
		n.Watch([]Group{groupOf(1, nil)})
	}

	next := make([]int, len(senders))
	writes := 0
	for now := range scenarioEnd {
		for i, s := range senders {
			for ; s.deliveredAt(next[i]) <= now; next[i] += s.interval {
				var b model.Batch
				b.Add(labels.FromStrings("__name__", "up", "instance", fmt.Sprint(i)), start.Add(time.Duration(next[i])*time.Second), 1)
				nodes[writes%2].Observe(&b, nil, Source{}, time.Time{})
				writes++
			}
		}

		if now%4 == 0 {
			nodes[0].Expire()
			nodes[1].Expire()
			nodes[0].Merge([]Report{nodes[1].Report(nodes[0].Cursors())})
		}
		waits[now] = nodes[0].Wait(1)
		c.Advance(time.Second)
	}
	return waits
}

//tier:long
func TestAnotherSenderAddsLittleWait(t *testing.T) {
	prompt := steadySender(5, 0)
	cases := map[string][]sender{
		"always five minutes late": {steadySender(15, 300)},
		"always 65 seconds late":   {steadySender(15, 65)},
		"paused repeatedly":        {prompt.pausedAt(incidentStart, 120, 100).pausedAt(incidentStart+150, 120, 100)},
		"two that resume in turn":  {prompt.pausedAt(incidentStart, 120, 100), prompt.pausedAt(incidentStart, 165, 100)},
		"writes every two minutes": {{interval: 15, deliveredAt: func(t int) int { return max(incidentStart, t-t%120+120) }}},
	}
	for _, length := range []int{20, 50, 120, 360} {
		for _, speed := range []float64{1.5, 2, 5, 1000} {
			cases[fmt.Sprintf("paused for %d s, then at speed %v", length, speed)] = []sender{prompt.pausedAt(incidentStart, length, speed)}
		}
	}
	cases["a slow recovery"] = []sender{prompt.pausedAt(incidentStart, 120, 1.2)}

	for _, lag := range []int{0, 5, 20} {
		healthy := steadySender(15, lag)
		without := waitsOf(healthy)
		for name, others := range cases {
			with := waitsOf(append(others, healthy)...)
			for now := incidentStart; now < scenarioEnd; now++ {
				if added := with[now] - without[now]; added < 0 || added > 8*time.Second {
					t.Errorf("%s: at %d s, the wait for a lag of %d s is %v instead of %v", name, now, lag, with[now], without[now])
					break
				}
			}
		}
	}
}

func TestSteadyLagIsCovered(t *testing.T) {
	for _, lag := range []int{8, 20, 45} {
		jitter := func(t int) int { return rand.New(rand.NewPCG(uint64(t), 1)).IntN(lag / 5) }
		becomesLate := func(t int) int {
			if t < incidentStart {
				return t
			}
			return t + lag
		}

		for name, c := range map[string]struct {
			sender sender
			from   int
		}{
			"from the first sample":   {sender: steadySender(15, lag), from: lag + 4},
			"once per minute":         {sender: steadySender(60, lag), from: lag + 128},
			"with jitter":             {sender: sender{interval: 60, deliveredAt: func(t int) int { return t + lag - jitter(t) }}, from: lag + 128},
			"after a prompt start":    {sender: sender{interval: 15, deliveredAt: becomesLate}, from: incidentStart + lag + 100},
			"immediately on resuming": {sender: steadySender(15, lag).pausedAt(incidentStart, 360, 1000), from: incidentStart + 365},
		} {
			waits := waitsOf(c.sender, steadySender(15, 300))
			for now := c.from; now < scenarioEnd; now++ {
				if waits[now] < time.Duration(lag)*time.Second {
					t.Errorf("%s: at %d s, the wait for a lag of %d s is %v", name, now, lag, waits[now])
					break
				}
			}
		}
	}
}
