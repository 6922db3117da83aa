package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
)

const policyDay = 24 * time.Hour

// policyWorld is a cluster whose nodes have random retention settings. trio.acked has the samples that no
// agreed policy has expired.
type policyWorld struct {
	*trio
	rng      *rand.Rand
	clock    *clock.Manual
	ruleSets [][]model.RetentionRule
	settings map[string]engine.RetentionSettings // of every member
	// agreed has the last policy that was seen in effect, and those on which the members have agreed since.
	agreed []engine.RetentionSettings
}

func newPolicyWorld(t *testing.T, seed uint64) *policyWorld {
	rule := func(s string, keep time.Duration) model.RetentionRule {
		return model.RetentionRule{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "s", s)}, Keep: keep}
	}
	w := &policyWorld{rng: rand.New(rand.NewPCG(seed, 40)), clock: clock.NewManual(time.Date(2026, 1, 2, 12, 10, 0, 0, time.UTC)),
		ruleSets: [][]model.RetentionRule{{}, {rule("0", -1)}, {rule("1", 50*policyDay)}, {rule("0", 2000*policyDay), rule("2", 70*policyDay)}}}
	w.trio = emptyTrio(t, Options{CommitTimeout: 2 * time.Second}, new(memDisks).of)
	w.engine = func(name string, o *engine.Options) {
		s := w.settings[name]
		o.Clock, o.Retention, o.RetentionRules, o.RetentionBytes = w.clock, s.Retention, s.Rules, s.Bytes
		o.SegmentBytes, o.MinFreeBytes = 64<<10, -1
	}
	first := engine.RetentionSettings{Retention: 600 * policyDay, Rules: w.ruleSets[1], Bytes: -1}
	w.settings = map[string]engine.RetentionSettings{"n1": first, "n2": first, "n3": first}
	w.startAll()
	w.converge(first)
	return w
}

// complete returns settings in which nothing is absent.
func (w *policyWorld) complete() engine.RetentionSettings {
	return engine.RetentionSettings{Retention: []time.Duration{100, 300, 500, 600}[w.rng.IntN(4)] * policyDay, Rules: w.ruleSets[w.rng.IntN(len(w.ruleSets))], Bytes: -1}
}

// random returns settings of which any may be absent, and sometimes a size limit that deletes everything.
func (w *policyWorld) random() (s engine.RetentionSettings) {
	all := w.complete()
	if w.rng.IntN(3) > 0 {
		s.Retention = all.Retention
	}
	if w.rng.IntN(2) > 0 {
		s.Rules = all.Rules
	}
	s.Bytes = []int64{0, 0, 0, -1, -1, 1}[w.rng.IntN(6)]
	return s
}

// configure notes the settings of a member. If all members then have the same value for a setting, they have
// agreed on it.
func (w *policyWorld) configure(name string, s engine.RetentionSettings) {
	w.settings[name] = s
	for _, other := range w.settings {
		if other.Retention != s.Retention {
			s.Retention = 0
		}
		if !reflect.DeepEqual(other.Rules, s.Rules) {
			s.Rules = nil
		}
		if other.Bytes != s.Bytes {
			s.Bytes = 0
		}
	}
	for _, p := range w.agreed {
		if p.Retention, p.Bytes = cmp.Or(s.Retention, p.Retention), cmp.Or(s.Bytes, p.Bytes); s.Rules != nil {
			p.Rules = s.Rules
		}
		if !slices.ContainsFunc(w.agreed, func(q engine.RetentionSettings) bool { return reflect.DeepEqual(p, q) }) {
			w.agreed = append(w.agreed, p)
		}
	}
	w.expire()
}

func policySeries(s int) labels.Labels {
	return labels.FromStrings("__name__", "m", "s", fmt.Sprint(s))
}

// expired reports whether a policy has allowed the deletion of a sample for at least the margin.
func (w *policyWorld) expired(p engine.RetentionSettings, series int, at int64, margin time.Duration) bool {
	keep := p.Retention
	if i := slices.IndexFunc(p.Rules, func(r model.RetentionRule) bool { return r.Matchers[0].Matches(fmt.Sprint(series)) }); i >= 0 {
		keep = p.Rules[i].Keep
	}
	return p.Bytes > 0 || keep > 0 && at < w.clock.Now().Add(-keep-margin).UnixMilli()
}

func (w *policyWorld) expire() {
	for _, p := range w.agreed {
		for s := range 10 {
			maps.DeleteFunc(w.acked[policySeries(s).String()], func(at int64, _ uint64) bool { return w.expired(p, s, at, 0) })
		}
	}
}

func (w *policyWorld) pick(names []string) string { return names[w.rng.IntN(len(names))] }
func (w *policyWorld) running() []string          { return slices.Sorted(maps.Keys(w.nodes)) }

// change gives a member other settings, by a reload or a restart.
func (w *policyWorld) change(name string, s engine.RetentionSettings) {
	w.t.Logf("%s: %+v", name, s)
	if m := w.nodes[name]; m != nil && w.rng.IntN(2) == 0 {
		w.configure(name, s)
		require.NoError(w.t, m.db.SetRetention(w.t.Context(), s))
		return
	}
	w.stop(name)
	w.configure(name, s)
	w.start(name)
}

// importHistory writes samples of random ages, and notes those that are accepted.
func (w *policyWorld) importHistory() {
	for s := range 10 {
		b := &model.Batch{}
		b.Add(policySeries(s), w.clock.Now().Add(-time.Duration(w.rng.IntN(700))*policyDay), 1)
		w.note(w.sent, b)
		if res, err := w.nodes[w.pick(w.running())].db.Append(w.t.Context(), b); err == nil && res.Samples == 1 {
			w.note(w.acked, b)
		}
	}
	w.expire()
}

// passHour lets an hour pass, which ends a grace period.
func (w *policyWorld) passHour() {
	time.Sleep(3 * time.Second) // virtual time, for elections and leadership transfers
	w.upkeep()
	w.clock.Advance(61 * time.Minute)
	w.upkeep()
	w.expire()
}

func (w *policyWorld) step() {
	members := slices.Sorted(maps.Keys(w.settings))
	down := slices.DeleteFunc(slices.Clone(members), func(name string) bool { return w.nodes[name] != nil })
	switch k := w.rng.IntN(8); {
	case len(down) > 0:
		for _, name := range w.running() { // all but the one that is down agree
			w.configure(name, w.settings[w.running()[0]])
			require.NoError(w.t, w.nodes[name].db.SetRetention(w.t.Context(), w.settings[name]))
		}
		w.passHour()
		w.change(down[0], w.random())
	case k == 0 && len(members) < 5:
		name := fmt.Sprint("n", len(members)+1)
		w.configure(name, w.random())
		w.join(name, w.pick(members))
	case k == 1:
		w.stop(w.pick(members))
	case k == 2: // a rolling change that may miss a node
		s := w.random()
		for _, i := range w.rng.Perm(len(members))[w.rng.IntN(2):] {
			w.change(members[i], s)
		}
	case k == 3:
		w.change(w.pick(members), engine.RetentionSettings{})
	default:
		w.change(w.pick(members), w.random())
	}
	w.importHistory()
	w.flush(w.pick(w.running()))
	w.passHour()
	w.checkRead(w.pick(w.running()), Wanted{Level: Linearizable})
}

// converge gives all members the same settings, and checks that these then delete what they must.
func (w *policyWorld) converge(s engine.RetentionSettings) {
	for _, name := range slices.Sorted(maps.Keys(w.settings)) {
		w.change(name, s)
	}
	for range 3 {
		w.passHour()
	}
	for name, m := range w.nodes {
		got := m.db.Retention()
		require.Equal(w.t, fmt.Sprint(s), fmt.Sprint(got), "%s: %q", name, m.db.RetentionWarnings())
	}
	w.agreed = []engine.RetentionSettings{s}
	for series := range 10 { // a node that was down distrusts the clock, so its cutoffs can be a day behind
		maps.DeleteFunc(w.sent[policySeries(series).String()], func(at int64, _ uint64) bool { return w.expired(s, series, at, 2*policyDay) })
	}
	w.checkRead(w.pick(w.running()), Wanted{Level: Linearizable})
}

// TestOnlyAgreedPolicyDeletes starts, restarts, reloads and joins nodes with random missing or differing
// settings. No sample may be deleted that the agreed policy keeps, and an agreed policy must take effect.
func TestOnlyAgreedPolicyDeletes(t *testing.T) {
	seeds := uint64(8)
	if testing.Short() {
		seeds = 2
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				w := newPolicyWorld(t, seed)
				for range 2 {
					for range 5 {
						w.importHistory()
					}
					for range 10 {
						w.step()
					}
					w.converge(w.complete())
				}
			})
		})
	}
}
