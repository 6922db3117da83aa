package health

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const propertySeeds = 300

// randomNames returns the names of three to nine nodes.
func randomNames(rng *rand.Rand) (names []string) {
	for i := range 3 + rng.IntN(7) {
		names = append(names, fmt.Sprint("n", i+1))
	}
	return names
}

// play runs commands of world.run on a new cluster, until each problem is confirmed.
func play(t *testing.T, names, commands []string) *world {
	w := &world{t: t}
	w.run("nodes", slices.Sorted(slices.Values(names)))
	for _, command := range commands {
		words := strings.Fields(command)
		w.run(words[0], words[1:])
	}
	w.step()
	w.now = w.now.Add(time.Minute)
	w.step()
	return w
}

// randomFaults returns commands whose choice of nodes depends on their positions, and not on their names.
func randomFaults(rng *rand.Rand, names []string) (commands []string) {
	for range 1 + rng.IntN(2*len(names)) {
		a := names[rng.IntN(len(names))]
		b := names[rng.IntN(len(names))]
		link := []string{a + ">" + b, a + ">*", "*>" + a}[rng.IntN(3)]
		condition := []string{"starting", "disk", "critical", "alertmanager", "discovery", "targets"}[rng.IntN(6)]
		choices := []string{
			"stop " + a, "block " + link, "block " + link, fmt.Sprint("flap ", rng.IntN(9), " ", link), "flap 3 " + link,
			fmt.Sprintf("delay %s %dms", a, rng.IntN(500)), fmt.Sprintf("clock %s %ds", a, rng.IntN(13)-6), "report " + condition + " " + a,
			fmt.Sprintf("fsync %dms %[1]dms %s", 1+rng.IntN(500), a),
		}
		commands = append(commands, choices[rng.IntN(len(choices))])
	}
	return commands
}

// verdict returns the causes of a record, and its penalty for each duty.
func verdict(r Record) (causes []Cause, penalties []int) {
	for _, p := range r.Problems {
		causes = append(causes, p.Cause)
	}
	for duty := DutyLead; duty <= DutyRules; duty++ {
		penalties = append(penalties, r.Penalty(duty))
	}
	return causes, penalties
}

//tier:long
func TestNamesDoNotAffectBlame(t *testing.T) {
	seen := map[Cause]bool{}
	for seed := range uint64(propertySeeds) {
		rng := rand.New(rand.NewPCG(seed, 0))
		names := randomNames(rng)
		renamed := slices.Clone(names)
		rng.Shuffle(len(renamed), func(i, j int) { renamed[i], renamed[j] = renamed[j], renamed[i] })
		faults := randomFaults(rand.New(rand.NewPCG(seed, 1)), names)
		before := play(t, names, faults)
		after := play(t, renamed, randomFaults(rand.New(rand.NewPCG(seed, 1)), renamed))
		for observer := range names {
			for node := range names {
				wantCauses, wantPenalties := verdict(before.records[names[observer]][names[node]])
				causes, penalties := verdict(after.records[renamed[observer]][renamed[node]])
				require.Equal(t, wantCauses, causes, "seed %d: %s as seen by %s with %q", seed, names[node], names[observer], faults)
				require.Equal(t, wantPenalties, penalties, "seed %d", seed)
				for _, cause := range causes {
					seen[cause] = true
				}
			}
		}
	}
	require.Len(t, seen, 13, "the faults must produce every cause, but produce %v", slices.Sorted(maps.Keys(seen)))
}

// sharedFaults returns faults that affect all nodes, to a similar degree.
func sharedFaults(rng *rand.Rand, names []string) (commands []string) {
	outages := 1 + rng.IntN(20)
	delay := 1 + rng.IntN(400)
	offset := rng.IntN(1200) - 600
	kinds := []func(node string) string{
		func(node string) string { return fmt.Sprintf("flap %d *>%s", outages+rng.IntN(outages+2), node) },
		func(node string) string { return fmt.Sprintf("delay %s %dms", node, delay+rng.IntN(delay)) },
		func(node string) string { return fmt.Sprintf("clock %s %dms", node, 1000*offset+rng.IntN(2000)) },
		func(node string) string { return fmt.Sprintf("fsync %dms %[1]dms %s", delay+rng.IntN(2*delay), node) },
		func(node string) string { return "report alertmanager " + node },
		func(node string) string { return "report discovery " + node },
		func(node string) string { return "report targets " + node },
		func(node string) string { return "report disk " + node },
	}
	for _, kind := range rng.Perm(len(kinds))[:1+rng.IntN(3)] {
		for _, node := range names {
			commands = append(commands, kinds[kind](node))
		}
	}
	return commands
}

// A full disk is a fact about a node, so it is still reported. It must not rank the nodes.
func TestSharedFaultBlamesNobody(t *testing.T) {
	for seed := range uint64(propertySeeds) {
		rng := rand.New(rand.NewPCG(seed, 0))
		names := randomNames(rng)
		faults := sharedFaults(rng, names)
		for _, records := range play(t, names, faults).records {
			_, want := verdict(records[names[0]])
			for node, r := range records {
				causes, penalties := verdict(r)
				require.Subset(t, []Cause{CauseDisk}, causes, "seed %d: %s with %q", seed, node, faults)
				require.Equal(t, want, penalties, "seed %d: %s with %q", seed, node, faults)
			}
		}
	}
}

// unstableAfterPauses returns the nodes that are blamed after each has responded late the given number of times.
func unstableAfterPauses(pauses map[string]int) (blamed []string) {
	var now time.Time
	links := map[string]Link{}
	for node, count := range pauses {
		var p peer
		p.recordResponse(time.Millisecond, minInterval, now)
		for range count {
			p.recordResponse(2*minInterval, minInterval, now)
			p.recordResponse(time.Millisecond, minInterval, now)
		}
		links[node], _ = p.link(now)
	}
	s := snapshot{members: slices.Sorted(maps.Keys(pauses)), reports: map[string]Report{}}
	s.self = s.members[0]
	s.clocks = map[string]time.Duration{s.self: 0}
	for node := range pauses {
		s.reports[node] = Report{Links: links}
	}
	for node, r := range diagnose(s) {
		if r.Has(CauseUnstable) {
			blamed = append(blamed, node)
		}
	}
	return blamed
}

// Each pause hits a random node. No threshold can exclude every coincidence.
func TestRandomPausesRarelyBlameANode(t *testing.T) {
	require.Equal(t, []string{"n2"}, unstableAfterPauses(map[string]int{"n1": 0, "n2": 6, "n3": 0}))
	const windows = 2000
	rng := rand.New(rand.NewPCG(1, 0))
	blamed := 0
	for range windows {
		names := randomNames(rng)
		pauses := map[string]int{}
		for _, node := range names {
			pauses[node] = 0
		}
		for range rng.IntN(4 * len(names)) {
			pauses[names[rng.IntN(len(names))]]++
		}
		blamed += len(unstableAfterPauses(pauses))
	}
	t.Logf("%d nodes were blamed in %d windows", blamed, windows)
	require.Less(t, blamed, windows/200)
}
