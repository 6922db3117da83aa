package serversim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// plan is a scene that has not been played yet.
type plan struct {
	fault fault
	// nodes is a random order of the indexes of all nodes. The fault takes its victims from the start.
	nodes    []int
	duration time.Duration
	// pause is the time between the recovery and the next scene. It exceeds the delay that the fault allows, because the
	// judge would otherwise excuse both scenes as one.
	pause time.Duration
}

// scene is the record of a fault.
type scene struct {
	fault    fault
	victims  []string
	began    time.Time
	injected time.Time // when all steps of the fault were done
	healed   time.Time // when the recovery began
	ended    time.Time // when all servers were ready again
}

// schedule plans the scenes of a seed. It does not depend on the state of the cluster.
type schedule struct {
	rng       *rand.Rand
	remaining []fault
}

// newSchedule starts consecutive seeds with different faults, so that each fault is certain to be played.
func newSchedule(rng *rand.Rand, seed uint64) *schedule {
	s := &schedule{rng: rng, remaining: faults()}
	first := int(seed % uint64(len(s.remaining)))
	s.remaining[0], s.remaining[first] = s.remaining[first], s.remaining[0]
	s.shuffle(s.remaining[1:])
	return s
}

func (s *schedule) shuffle(list []fault) {
	s.rng.Shuffle(len(list), func(i, k int) { list[i], list[k] = list[k], list[i] })
}

func (s *schedule) next() plan {
	if len(s.remaining) == 0 {
		s.remaining = faults()
		s.shuffle(s.remaining)
	}
	f := s.remaining[0]
	s.remaining = s.remaining[1:]
	return plan{
		fault:    f,
		nodes:    s.rng.Perm(nodeCount),
		duration: between(s.rng, f.minDuration, cmp.Or(f.maxDuration, 2*f.minDuration)),
		pause:    f.impact.alertDelay() + maxDelay + between(s.rng, 65*time.Second, 125*time.Second),
	}
}

// playScene injects a fault, heals it, and waits until the next scene is due.
func (d *deployment) playScene(p plan) scene {
	s := scene{fault: p.fault, began: time.Now()}
	var victims []*server
	for _, i := range p.nodes[:p.fault.victims] {
		victims = append(victims, d.nodes[i])
		s.victims = append(s.victims, d.nodes[i].name)
	}
	d.logf("injecting %s; victims: %v", p.fault.name, victims)
	heal := p.fault.inject(d, victims)
	s.injected = time.Now()
	time.Sleep(p.duration)

	d.logf("healing")
	s.healed = time.Now()
	heal()
	d.awaitStandby(d.standby)
	s.ended = time.Now()
	d.logf("recovered")
	time.Sleep(p.pause)
	return s
}

func TestConsecutiveSeedsStartWithEveryFault(t *testing.T) {
	missing := faults()
	for seed := range uint64(len(missing)) {
		first := newSchedule(rand.New(rand.NewPCG(seed, 0)), seed).next().fault
		missing = slices.DeleteFunc(missing, func(f fault) bool { return f.name == first.name })
	}
	require.Empty(t, missing)
}
