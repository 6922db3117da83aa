package e2e

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var (
	rehearsalSeed   = flag.Uint64("rehearsal-seed", 1, "seed of the schedule of TestRehearsal")
	rehearsalSubset = flag.String("rehearsal-faults", "", "comma-separated faults that TestRehearsal injects; the default is all")
)

// rehearsal is a production deployment, together with the ledgers that observe it from the outside.
type rehearsal struct {
	*deployment
	samples *sampleLedger
	deltas  *deltaLedger
}

// TestRehearsal is fault 24. It runs Strandline as a company would, on an aged store, and injects faults on a seeded schedule.
// No acknowledged sample may be lost, no scraped counter may decrease, every alert must be in Alertmanager for
// as long as its condition holds, and every lasting fault must raise a built-in alert that names the node.
// No user's alert may fire without its condition. The same applies while the cluster is lost, its standby is promoted, and the cluster takes over again.
// increase() must return the exact total of the deltas that an OpenTelemetry SDK sends. The timing of alerts is
// checked in virtual time, by cluster/internal/serversim.
//
//tier:rehearsal
func TestRehearsal(t *testing.T) {
	t.Parallel()
	faults, err := selectFaults(*rehearsalSubset)
	require.NoError(t, err)
	d := deploy(t)
	r := &rehearsal{deployment: d, samples: startSampleLedger(d), deltas: startDeltaLedger(d)}
	r.awaitService(r.nodes, 0)

	// The choice of nodes depends on the cluster's state, so it has its own source, and cannot change the schedule.
	order := rand.New(rand.NewPCG(*rehearsalSeed, 0))
	aim := rand.New(rand.NewPCG(*rehearsalSeed, 1))
	for {
		for i, overlapping := range scheduleFaults(order, faults) {
			r.standby.unreachable.Store(i%3 == 1)
			r.downstream.unreachable.Store(i%3 == 2)
			r.play(aim, overlapping)
		}
		if !*soak || time.Since(r.started) > time.Hour {
			break
		}
	}

	r.standby.unreachable.Store(false)
	r.downstream.unreachable.Store(false)
	r.awaitService(r.nodes, 0)
	r.failOverAndBack()

	r.logf("checking the ledgers")
	r.alerts.endConditions()
	r.deltas.stop()
	r.samples.stopWriting()
	r.await("the SLO's error ratio", func() error {
		return expectSeries(t, r.ingress.url(paymentsTeam), "slo:sli_error:ratio_rate5m == 0", 1)
	})
	r.logf("reading all samples")
	r.samples.checkCluster()
	r.samples.checkBackup()
	r.samples.checkStandby()
	r.samples.checkDownstream()
	r.deltas.check()
	r.await("the resolution of all alerts", r.alerts.allResolved)
	for _, n := range r.nodes {
		r.stop(n)
	}
	r.restorePrimary()
}

// play injects overlapping faults, waits until the cluster has coped with them, and heals them.
func (r *rehearsal) play(rng *rand.Rand, faults []rehearsalFault) {
	s := &scene{rehearsal: r, rng: rng, roles: r.awaitRoles(), serving: slices.Clone(r.nodes)}
	if slices.ContainsFunc(faults, func(f rehearsalFault) bool { return !f.routine }) {
		defer r.targets.suspendSpikes()()
	}
	var heals []func()
	for _, f := range faults {
		r.logf("injecting %s", f.name)
		heals = append(heals, f.inject(s))
	}
	injected := time.Now()
	if len(s.serving) > 0 {
		r.awaitService(s.serving, s.failed)
	}
	for _, want := range s.expected {
		r.await(fmt.Sprint("the built-in alert ", want), func() error { return r.alerts.hasBuiltIn(want) })
	}
	for _, n := range s.idle {
		r.awaitNoGroups(n)
	}
	time.Sleep(s.minDuration - time.Since(injected))
	for _, n := range s.busy {
		r.awaitTargets(n)
	}

	r.logf("healing")
	for _, heal := range slices.Backward(heals) {
		heal()
	}
	r.awaitRecovery()
	if s.rollout {
		r.rollOut()
		r.restartStandby() // It would otherwise report that its settings differ.
		r.awaitRecovery()
	}
}

// awaitService waits until the given nodes accept writes and return them, and until new conditions are alerted on.
// failed is the number of nodes that cannot scrape.
func (r *rehearsal) awaitService(nodes []*rehearsalNode, failed int) {
	episode := r.alerts.nextEpisode()
	r.samples.awaitWritesAndReads(nodes)
	r.await(fmt.Sprint("the alerts of episode ", episode), r.alerts.allArrived)
	for _, series := range []string{`ALERTS{alertstate="firing",episode="%d"}`, `condition:count{episode="%d"}`} {
		expr := fmt.Sprintf(series, episode)
		r.await(expr, func() error { return expectSeries(r.t, nodes[0].base, expr, conditionGroups) })
	}
	r.awaitBallast(nodes[0], failed)
	r.logf("episode %d is complete; serving: %s", episode, strings.Trim(fmt.Sprint(nodes), "[]"))
}

// expectSeries returns an error unless an expression currently returns the given number of series.
func expectSeries(t *testing.T, base, expr string, want int) error {
	got, err := instant(t.Context(), base, expr, time.Now().UnixMilli())
	if err == nil && len(got) != want {
		return fmt.Errorf("got %d series, want %d: %v", len(got), want, got)
	}
	return err
}
