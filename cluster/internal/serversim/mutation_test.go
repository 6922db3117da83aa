package serversim

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	// maxMissRate is the share of the mutations over all seeds from which the judge is too lenient.
	maxMissRate = 1.0 / 50
	// maxSeedMissRate replaces it for a single seed, which has only about 200 mutations of each kind.
	maxSeedMissRate = 1.0 / 20
	// minSeedsForMissRate is the number of seeds from which maxMissRate applies.
	minSeedsForMissRate = 10
)

// mutationScore measures the judge by the wrong histories that it accepts.
type mutationScore struct {
	Removals    missCount // one firing episode is removed
	Resolutions missCount // one firing episode is interrupted for an interval
}

type missCount struct{ Missed, Total int }

func (s *mutationScore) add(other mutationScore) {
	s.Removals.add(other.Removals)
	s.Resolutions.add(other.Resolutions)
}

func (c *missCount) add(other missCount) {
	c.Missed += other.Missed
	c.Total += other.Total
}

// mutate applies each kind of mutation to each firing episode of an alert that has passed the judge.
func mutate(t *testing.T, j *judge, got signal, want referenceAlert) (score mutationScore) {
	remove := func(count *missCount, p period, what string) {
		count.Total++
		if j.check(got.without(signal{p}), want) == nil {
			count.Missed++
			t.Logf("the judge accepts %s of %v during %v", what, want.labels, p)
		}
	}

	// The history ends too early to decide about an alert that starts in its last moments.
	recorded := j.checked.extended(-j.lead - j.delay)
	for _, episode := range j.episodes(got) {
		if !episode.overlaps(recorded) {
			continue
		}
		remove(&score.Removals, episode, "the removal")

		// A resolution is false only while the reference fires.
		for _, p := range want.firing().within(episode).within(recorded) {
			middle := p.from.Add(p.duration() / 2)
			remove(&score.Resolutions, period{middle, middle.Add(interval)}, "a false resolution")
		}
	}
	return score
}

// check fails the test unless the judge has missed less than a share of each kind of mutation.
func (s mutationScore) check(t *testing.T, maxRate float64) {
	checkKind := func(c missCount, kind string) {
		t.Logf("the judge misses %d of %d %s", c.Missed, c.Total, kind)
		if c.Missed > 0 && float64(c.Missed) >= maxRate*float64(c.Total) {
			t.Errorf("the judge must miss less than %.0f%% of the %s", 100*maxRate, kind)
		}
	}
	checkKind(s.Removals, "removed alerts")
	checkKind(s.Resolutions, "false resolutions")
}

func (s mutationScore) save(t *testing.T, file string) {
	data, err := json.Marshal(s)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, data, 0o600))
}

func loadScore(t *testing.T, file string) (s mutationScore) {
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(data, &s))
	return s
}
