package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	policyDay     = 24 * time.Hour
	policyMinFree = 64 << 20
)

// policyWorld is a cluster whose nodes have random retention settings. trio.acked has the samples that no
// agreed policy has expired.
type policyWorld struct {
	*trio
	rng      *rand.Rand
	clock    *clock.Manual
	ruleSets [][]model.RetentionRule
	settings map[string]engine.RetentionSettings // of every member
	disks    memDisks
	// allowed has the last policy that was seen in effect, and those that may have been recorded since.
	allowed []engine.RetentionSettings
}

func newPolicyWorld(t *testing.T, seed uint64) *policyWorld {
	rule := func(s string, keep time.Duration) model.RetentionRule {
		return model.RetentionRule{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchEqual, "s", s)}, Keep: keep}
	}
	w := &policyWorld{rng: rand.New(rand.NewPCG(seed, 40)), clock: clock.NewManual(time.Date(2026, 1, 2, 12, 10, 0, 0, time.UTC)),
		ruleSets: [][]model.RetentionRule{{}, {rule("0", -1)}, {rule("1", 50*policyDay)}, {rule("0", 2000*policyDay), rule("2", 70*policyDay)}}}
	downsample := rule("3", 0)
	downsample.DownsampleAfter = 40 * policyDay
	w.ruleSets = append(w.ruleSets, []model.RetentionRule{rule("0", -1), downsample})
	w.trio = emptyTrio(t, Options{CommitTimeout: 2 * time.Second}, w.disks.of)
	w.engine = func(name string, o *engine.Options) {
		s := w.settings[name]
		o.Clock, o.Retention, o.RetentionRules, o.RetentionBytes = w.clock, s.Retention, s.Rules, s.Bytes
		o.SegmentBytes, o.MinFreeBytes = 64<<10, policyMinFree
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

// configure notes the settings of a member that is running or about to start.
func (w *policyWorld) configure(name string, s engine.RetentionSettings) {
	w.settings[name] = s
	w.allow(name)
}

// allow adds the policies that the members may record next. Any member may make a policy keep more. Any other
// change requires that all members run, and that their settings result in the same whole policy.
func (w *policyWorld) allow(starting string) {
	add := func(p engine.RetentionSettings) {
		if !slices.ContainsFunc(w.allowed, func(q engine.RetentionSettings) bool { return fmt.Sprint(p) == fmt.Sprint(q) }) {
			w.allowed = append(w.allowed, p)
		}
	}
	for i := 0; i < len(w.allowed); i++ {
		p, agreed := w.allowed[i], true
		for name, s := range w.settings {
			for _, part := range []engine.RetentionSettings{{Retention: s.Retention}, {Rules: s.Rules}, {Bytes: s.Bytes}} {
				if next := overlay(p, part); keepsAllOf(next, p) {
					add(next)
				}
			}
			agreed = agreed && (w.nodes[name] != nil || name == starting) && fmt.Sprint(overlay(p, s)) == fmt.Sprint(overlay(p, w.settings["n1"]))
		}
		if agreed {
			add(overlay(p, w.settings["n1"]))
		}
	}
	w.expire()
}

// observe checks that the recorded policy was allowed, and continues from it.
func (w *policyWorld) observe(name string) {
	_, _, err := w.nodes[name].node.Sync(w.t.Context(), Wanted{Level: Linearizable, Metadata: true})
	require.NoError(w.t, err)
	recorded := w.nodes[name].db.Retention()
	require.Contains(w.t, fmt.Sprint(w.allowed), fmt.Sprint(recorded))
	w.allowed = []engine.RetentionSettings{recorded}
	w.allow("")
}

// overlay returns p with the settings that are not absent from s.
func overlay(p, s engine.RetentionSettings) engine.RetentionSettings {
	if p.Retention, p.Bytes = cmp.Or(s.Retention, p.Retention), cmp.Or(s.Bytes, p.Bytes); s.Rules != nil {
		p.Rules = s.Rules
	}
	return p
}

// limits returns how long a policy keeps the samples of a series, and how long it keeps all of them.
func limits(p engine.RetentionSettings, series int) (keep, raw time.Duration) {
	const forever = 100 * 365 * policyDay
	keep, raw = p.Retention, forever
	if i := slices.IndexFunc(p.Rules, func(r model.RetentionRule) bool { return r.Matchers[0].Matches(fmt.Sprint(series)) }); i >= 0 {
		keep, raw = cmp.Or(p.Rules[i].Keep, keep), cmp.Or(p.Rules[i].DownsampleAfter, raw)
	}
	if keep < 0 {
		keep = forever
	}
	return keep, min(keep, raw)
}

func keepsAllOf(p, old engine.RetentionSettings) bool {
	for s := range 10 {
		keep, raw := limits(p, s)
		if oldKeep, oldRaw := limits(old, s); keep < oldKeep || raw < oldRaw {
			return false
		}
	}
	return p.Bytes < 0 || old.Bytes > 0
}

func policySeries(s int) labels.Labels {
	return labels.FromStrings("__name__", "m", "s", fmt.Sprint(s))
}

// dropOlder removes the samples of a series that are older than an age.
func (w *policyWorld) dropOlder(in map[string]map[int64]uint64, series int, age time.Duration) {
	maps.DeleteFunc(in[policySeries(series).String()], func(at int64, _ uint64) bool { return at < w.clock.Now().Add(-age).UnixMilli() })
}

func (w *policyWorld) expire() {
	for _, p := range w.allowed {
		for s := range 10 {
			_, raw := limits(p, s)
			if p.Bytes > 0 {
				raw = 0
			}
			w.dropOlder(w.acked, s, raw)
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

// importHistory writes samples of random ages, and notes those that are accepted. They are dense enough
// for downsampling to drop some.
func (w *policyWorld) importHistory() {
	for s := range 10 {
		b := &model.Batch{}
		at := w.clock.Now().Add(-time.Duration(w.rng.IntN(700)) * policyDay)
		for i := range 10 {
			b.Add(policySeries(s), at.Add(time.Duration(i-10)*time.Second), 1)
		}
		w.note(w.sent, b)
		if res, err := w.nodes[w.pick(w.running())].db.Append(w.t.Context(), b); err == nil && res.Samples == len(b.T) {
			w.note(w.acked, b)
		}
	}
	w.expire()
}

// passHour lets an hour pass, and tries to confirm any deletion that waits.
func (w *policyWorld) passHour() {
	time.Sleep(3 * time.Second) // virtual time, for elections and leadership transfers
	w.upkeep()
	w.clock.Advance(61 * time.Minute)
	_ = w.nodes[w.running()[0]].db.ConfirmRetention(w.t.Context()) // It must fail unless the members agree.
	w.upkeep()
	w.expire()
}

func (w *policyWorld) step() {
	members := slices.Sorted(maps.Keys(w.settings))
	down := slices.DeleteFunc(slices.Clone(members), func(name string) bool { return w.nodes[name] != nil })
	switch k := w.rng.IntN(9); {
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
	case k == 4: // a full disk must not replace agreement
		name := w.pick(members)
		disk := w.disks.of(name).(*vfs.MemFS)
		disk.SetFree(policyMinFree / 2)
		w.change(name, w.random())
		w.passHour()
		require.True(w.t, w.nodes[name].db.Stats().ReadOnly)
		disk.SetFree(1 << 40)
		w.clock.Advance(time.Second)
		w.passHour()
	default:
		w.change(w.pick(members), w.random())
	}
	w.importHistory()
	w.flush(w.pick(w.running()))
	w.passHour()
	w.checkRead(w.pick(w.running()), Wanted{Level: Linearizable})
	w.observe(w.pick(w.running()))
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
	w.allowed = []engine.RetentionSettings{s}
	for series := range 10 { // a node that was down distrusts the clock, so its cutoffs can be a day behind
		keep, _ := limits(s, series)
		w.dropOlder(w.sent, series, keep+2*policyDay)
	}
	w.checkRead(w.pick(w.running()), Wanted{Level: Linearizable})
}

// TestOnlyAgreedPolicyDeletes starts, restarts, reloads and joins nodes with random missing or differing
// settings, some on a full disk. No sample may be deleted or downsampled that the agreed policy keeps, and
// an agreed policy must take effect.
//
//tier:long
func TestOnlyAgreedPolicyDeletes(t *testing.T) {
	for seed := range uint64(8) {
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
