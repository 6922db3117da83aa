package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// selectFaults returns the faults in a comma-separated list, or all faults if the list is empty.
func selectFaults(list string) ([]rehearsalFault, error) {
	all := rehearsalFaults()
	if list == "" {
		return all, nil
	}
	names := strings.Split(list, ",")
	for _, name := range names {
		if !slices.Contains(faultNames(all), name) {
			return nil, fmt.Errorf("unknown fault %q; use %s", name, strings.Join(faultNames(all), ", "))
		}
	}
	return slices.DeleteFunc(all, func(f rehearsalFault) bool { return !slices.Contains(names, f.name) }), nil
}

func faultNames(faults []rehearsalFault) (names []string) {
	for _, f := range faults {
		names = append(names, f.name)
	}
	return names
}

// scheduleFaults returns scenes in random order, which together contain each fault once. A scene lists overlapping
// faults in the order of their injection.
func scheduleFaults(rng *rand.Rand, faults []rehearsalFault) (scenes [][]rehearsalFault) {
	shuffle := func() { rng.Shuffle(len(scenes), func(i, k int) { scenes[i], scenes[k] = scenes[k], scenes[i] }) }
	for _, f := range faults {
		shuffle()
		if i := slices.IndexFunc(scenes, f.canJoin); i >= 0 {
			scenes[i] = append(scenes[i], f)
		} else {
			scenes = append(scenes, []rehearsalFault{f})
		}
	}
	shuffle()
	return scenes
}

func (f rehearsalFault) canJoin(scene []rehearsalFault) bool {
	slotTaken := f.slot != "" && slices.ContainsFunc(scene, func(other rehearsalFault) bool { return other.slot == f.slot })
	return slices.Contains(f.joins, scene[0].name) && !slotTaken
}

func TestScheduleHasEveryFault(t *testing.T) {
	t.Parallel()
	all := rehearsalFaults()
	for seed := range uint64(20) {
		scenes := scheduleFaults(rand.New(rand.NewPCG(seed, 0)), all)
		require.ElementsMatch(t, faultNames(all), faultNames(slices.Concat(scenes...)))
		for _, scene := range scenes {
			require.Nil(t, scene[0].joins, "%s does not overlap with another fault", scene[0].name)
		}
	}
}
