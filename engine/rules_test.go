package engine

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"path"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"

	"github.com/strandline-db/strandline/engine/internal/datadir"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

const oneDay = 24 * time.Hour

// keepRule keeps the series whose label s matches a regular expression.
func keepRule(s string, keep time.Duration) model.RetentionRule {
	return model.RetentionRule{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "s", s)}, Keep: keep}
}

func classLabels(s string) labels.Labels { return labels.FromStrings("__name__", "m", "s", s) }

// ruleWorld is an engine in memory with a manual clock. Its background maintenance is stopped, so
// that samples expire only when the test calls maintain.
type ruleWorld struct {
	*fixture
	mem *vfs.MemFS
}

func newRuleWorld(t *testing.T, retention time.Duration, rules ...model.RetentionRule) *ruleWorld {
	w := &ruleWorld{mem: vfs.NewMem(), fixture: &fixture{t: t, dir: "data", clock: clock.NewManual(start)}}
	w.opts = *memOptions(w.mem)
	w.opts.Clock, w.opts.Retention, w.opts.RetentionRules, w.opts.PairLabel = idleClock{w.clock}, retention, rules, "replica"
	w.open()
	t.Cleanup(func() {
		w.close()
		if err := Check(w.dir, &w.opts, func(p string, err error) { t.Errorf("check: %s: %v", p, err) }); err != nil {
			t.Error(err)
		}
	})
	return w
}

// idleClock has timers that never fire.
type idleClock struct{ *clock.Manual }

func (idleClock) After(time.Duration) (<-chan time.Time, func()) { return nil, func() {} }

func (w *ruleWorld) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *ruleWorld) after(d time.Duration) {
	w.t.Helper()
	w.clock.Advance(d)
	w.must(w.Maintain(w.t.Context()))
}

func (w *ruleWorld) set(rules ...model.RetentionRule) {
	w.t.Helper()
	w.opts.RetentionRules = rules
	w.must(w.SetRetentionRules(w.t.Context(), rules))
}

// restart reopens the engine with explicit rules, even if there are none.
func (w *ruleWorld) restart(rules ...model.RetentionRule) {
	w.t.Helper()
	w.close()
	w.opts.RetentionRules = append([]model.RetentionRule{}, rules...)
	w.open()
}

// write stores a sample of some age, and reports whether it was accepted.
func (w *ruleWorld) write(s string, age time.Duration) bool {
	w.t.Helper()
	res := w.append(floats(classLabels(s), []int64{w.clock.Now().Add(-age).UnixMilli()}, []float64{1}))
	if len(res.Rejected) > 0 && !errors.Is(res.Rejected[0].Err, model.ErrTooOld) {
		w.t.Fatal(res.Rejected[0].Err)
	}
	return res.Samples == 1
}

// fill writes one sample per day to the series a, b and c, from 12 hours ago backwards.
func (w *ruleWorld) fill(days int) {
	w.t.Helper()
	for d := range days {
		for _, s := range []string{"a", "b", "c"} {
			w.write(s, time.Duration(d)*oneDay+12*time.Hour)
		}
	}
	w.flush()
}

// has checks the numbers of samples of the series a, b and c.
func (w *ruleWorld) has(want ...int) {
	w.t.Helper()
	all, got := w.read(), make([]int, 3)
	for i, s := range []string{"a", "b", "c"} {
		if c := all[classLabels(s).String()]; c != nil {
			got[i] = len(c.T)
		}
	}
	if !reflect.DeepEqual(got, want) {
		w.t.Fatalf("the series have %v samples, want %v", got, want)
	}
}

// TestRuleChangesWait makes every kind of change that deletes stored data. Each must wait for a confirmation, also
// across a restart.
//
//tier:long
func TestRuleChangesWait(t *testing.T) {
	a, ab := keepRule("a", -1), keepRule("a|b", 40*oneDay)
	for name, c := range map[string]struct {
		rules []model.RetentionRule
		want  []int
	}{
		"added":     {[]model.RetentionRule{a, ab, keepRule("c", 5*oneDay)}, []int{60, 40, 5}},
		"shortened": {[]model.RetentionRule{a, keepRule("a|b", 10*oneDay)}, []int{60, 10, 20}},
		"removed":   {[]model.RetentionRule{a}, []int{60, 20, 20}},
		"reordered": {[]model.RetentionRule{ab, a}, []int{40, 40, 20}},
		"narrowed":  {[]model.RetentionRule{a, keepRule("x", 40*oneDay)}, []int{60, 20, 20}},
		"no rules":  {nil, []int{20, 20, 20}},
	} {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/restart=", restart), func(t *testing.T) {
				w := newRuleWorld(t, 20*oneDay, a, ab)
				change := w.set
				if restart {
					change = w.restart
				}
				w.fill(60)
				change(c.rules...)
				w.after(50 * time.Minute)
				if change(a, ab); restart {
					w.after(time.Minute)
				}
				change(c.rules...)
				w.after(50 * time.Minute)
				w.restart(c.rules...)
				w.after(time.Minute)
				w.has(60, 40, 20)
				lost := int64(120 - c.want[0] - c.want[1] - c.want[2])
				if st := w.Stats(); st.Withheld == nil || st.Withheld.Samples != lost || !st.RulesPending {
					t.Fatalf("withheld %+v, want %d samples; pending %t", st.Withheld, lost, st.RulesPending)
				}
				w.confirm()
				w.has(c.want...)
				if st := w.Stats(); st.Withheld != nil || st.RulesPending {
					t.Errorf("withheld %+v, pending %t", st.Withheld, st.RulesPending)
				}
				change(a, ab)
				w.has(c.want...) // expired samples do not reappear
				w.flush()
				w.after(time.Minute)
				if got := w.Stats().BlockSamples; got[0]+got[1]+got[2] != 120-lost {
					t.Errorf("%v samples are on disk, want %d", got, 120-lost)
				}
			})
		}
	}
}

// TestEarlierConfirmationDoesNotCount removes the rules after the same retention was confirmed.
func TestEarlierConfirmationDoesNotCount(t *testing.T) {
	w := newRuleWorld(t, -1)
	w.fill(30)
	w.opts.Retention = 10 * oneDay
	w.restart()
	w.confirm()
	w.set(keepRule("a", -1))
	w.fill(30)
	w.restart()
	w.after(time.Minute)
	if c := w.read()[classLabels("a").String()]; len(c.T) != 40 {
		t.Errorf("%d samples are left, want 40", len(c.T))
	}
}

// TestRulesLimitWrites adds rules that delete nothing, which apply immediately.
func TestRulesLimitWrites(t *testing.T) {
	w := newRuleWorld(t, 20*oneDay)
	w.after(time.Minute)
	if w.write("a", 21*oneDay) {
		t.Fatal("a write before the retention was accepted")
	}
	w.set(keepRule("a", 100*oneDay), keepRule("b", oneDay), model.RetentionRule{DownsampleAfter: oneDay})
	for _, c := range []struct {
		series string
		keep   time.Duration
	}{{"a", 100 * oneDay}, {"b", oneDay}, {"c", 20 * oneDay}} {
		if !w.write(c.series, c.keep) || w.write(c.series, c.keep+time.Millisecond) {
			t.Errorf("series %s does not accept writes up to an age of exactly %s", c.series, c.keep)
		}
	}
	w.has(1, 1, 1)
}

// TestRulesAndClockJumps checks that a wrong clock neither expires samples nor blocks writes.
func TestRulesAndClockJumps(t *testing.T) {
	rules := []model.RetentionRule{keepRule("a", 5*oneDay)}
	w := newRuleWorld(t, -1, rules...)
	w.fill(10)
	jump := func(d time.Duration) {
		w.close()
		w.clock = clock.NewManual(w.clock.Now().Add(d))
		w.opts.Clock = idleClock{w.clock}
		w.open()
		for range 3 {
			w.after(time.Hour)
		}
	}
	jump(365 * oneDay)
	w.has(5, 10, 10)
	jump(-365 * oneDay)
	w.has(5, 10, 10)
	jump(-30 * oneDay)
	if !w.write("a", 0) {
		t.Fatal("a write was rejected after the clock was set back")
	}
	jump(30 * oneDay)
	w.has(6, 10, 10)
}

func TestInvalidRules(t *testing.T) {
	w := newRuleWorld(t, -1, keepRule("a", oneDay))
	w.opts.PairLabel = "" // the directory still has it
	w.restart(keepRule("a", oneDay))
	replica := model.RetentionRule{Matchers: matcher("replica", "1")[0], Keep: oneDay}
	for want, rule := range map[string]model.RetentionRule{
		"replica label":    replica,
		"never apply":      keepRule("b", time.Hour),
		"less than keep":   {Keep: oneDay, DownsampleAfter: oneDay},
		"not valid UTF-8":  {Matchers: matcher("s", "\xff")[0]},
		"maximum of 4096":  keepRule(strings.Repeat("x", 4096), oneDay),
		"must not be nega": {DownsampleAfter: -1},
	} {
		err := w.SetRetentionRules(t.Context(), []model.RetentionRule{keepRule("b", oneDay), rule})
		if err == nil || !strings.Contains(err.Error(), "rule 2: ") || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if w.write("a", 2*oneDay) || !w.write("b", 2*oneDay) {
		t.Error("an invalid list changed the rules")
	}
	w.close()
	w.opts.RetentionRules = []model.RetentionRule{replica}
	if _, err := Open(w.dir, &w.opts); err == nil || !strings.Contains(err.Error(), "replica label") {
		t.Errorf("Open returned %v", err)
	}
}

// TestPassiveKeepsRules opens a directory as a tool does, without the server's settings.
func TestPassiveKeepsRules(t *testing.T) {
	w := newRuleWorld(t, -1, keepRule("a", 5*oneDay))
	w.fill(10)
	applied := w.Stats().Applied
	w.opts.Passive, w.opts.Retention = true, time.Hour
	w.restart()
	w.after(time.Minute)
	w.after(2 * time.Hour)
	w.has(5, 10, 10)
	if got := w.Stats().Applied; got != applied {
		t.Errorf("%d entries were added to the log", got-applied)
	}
}

// TestRuleFreesFullDisk adds the first rule in read-only mode.
func TestRuleFreesFullDisk(t *testing.T) {
	w := newRuleWorld(t, -1)
	w.fill(10)
	w.opts.MinFreeBytes = roomWanted
	w.mem.SetFree(roomWanted / 2)
	w.restart()
	w.set(keepRule("a|b", oneDay))
	w.must(w.ConfirmRetention(t.Context()))
	w.must(w.flushDue(t.Context(), []time.Time{start, start}))
	w.after(time.Minute)
	w.has(1, 1, 10)
	if st := w.Stats(); !st.ReadOnly || st.BlockSamples != [3]int64{12} {
		t.Errorf("read-only: %t; %v samples are on disk, want 12", st.ReadOnly, st.BlockSamples)
	}
}

// TestRulesAfterRebuild loses the manifests. Their blocks must be readable, and the rules apply again.
func TestRulesAfterRebuild(t *testing.T) {
	w := newRuleWorld(t, 20*oneDay, keepRule("a", -1), keepRule("b", 10*oneDay))
	w.fill(60)
	w.after(3 * oneDay)
	w.close()
	for i := range w.shards() {
		w.must(w.mem.Remove(path.Join(w.dir, datadir.ShardPath(i), "MANIFEST")))
	}
	_, err := Recover(t.Context(), w.dir, &w.opts, func([]Finding) bool { return true })
	w.must(err)
	w.open()
	w.after(time.Hour)
	w.has(60, 7, 17)
}

func TestPreviewRetention(t *testing.T) {
	w := newRuleWorld(t, -1)
	w.fill(30)
	rules := []model.RetentionRule{keepRule("a", -1), keepRule("a|b", 10*oneDay), keepRule("x", 0)}
	effects, err := w.PreviewRetention(t.Context(), w.Reader(), 25*oneDay, rules)
	w.must(err)
	var got []string
	for _, e := range effects {
		got = append(got, fmt.Sprint(int(e.Rule.Keep/oneDay), e.Matched, e.Series, e.Samples, e.Bytes > 0))
	}
	if want := "0 1 0 0 false, 10 1 1 20 true, 25 0 0 0 false, 25 1 1 5 true"; strings.Join(got, ", ") != want {
		t.Errorf("got %q, want %q", got, want)
	}
	w.has(30, 30, 30)
}

// TestRulesInFeed checks that a feed reports the regular advance of the rules, without a reset.
func TestRulesInFeed(t *testing.T) {
	w := newRuleWorld(t, -1, keepRule("a", oneDay))
	feed, err := w.Subscribe(t.Context(), &model.FeedRequest{})
	w.must(err)
	defer feed.Close()
	w.after(time.Hour)
	var b model.FeedBatch
	w.must(feed.Poll(&b))
	if want := w.clock.Now().Add(-oneDay).Truncate(time.Hour).UnixMilli(); b.Expired != want || b.Reset {
		t.Errorf("got %+v, want Expired %d", b, want)
	}
}

// ruleModel is what an engine with retention rules must contain.
type ruleModel struct {
	*ruleWorld
	rng  *rand.Rand
	want map[string]map[int64]uint64
}

// keepOf returns the configured retention of a series.
func (m *ruleModel) keepOf(s string) time.Duration {
	for _, r := range m.opts.RetentionRules {
		if r.Matchers[0].Matches(s) {
			return r.Keep
		}
	}
	return m.opts.Retention
}

// pass advances the clock, confirms any reduction, and expires the samples of the model.
func (m *ruleModel) pass(d time.Duration) {
	if m.after(d); m.Stats().Withheld != nil {
		m.must(m.ConfirmRetention(m.t.Context()))
	}
	for _, s := range "abcd" {
		key := classLabels(string(s)).String()
		if keep := m.keepOf(string(s)); keep > 0 {
			cutoff := m.clock.Now().Add(-keep).Truncate(time.Hour).UnixMilli()
			maps.DeleteFunc(m.want[key], func(at int64, _ uint64) bool { return at < cutoff })
		}
		if len(m.want[key]) == 0 {
			delete(m.want, key)
		}
	}
}

func (m *ruleModel) step() {
	switch k := m.rng.IntN(12); k {
	case 0:
		rules := []model.RetentionRule{keepRule("a", 0), keepRule("a|b", 0), keepRule("b|c", 0)}
		for i := range rules {
			rules[i].Keep = []time.Duration{-1, 7 * oneDay, 200 * oneDay, 730 * oneDay}[m.rng.IntN(4)]
		}
		m.rng.Shuffle(len(rules), reflect.Swapper(rules))
		m.set(rules[:1+m.rng.IntN(3)]...)
		m.pass(0)
	case 1:
		m.restart(m.opts.RetentionRules...)
		m.pass(0)
	case 2, 3:
		m.flush()
	case 4, 5, 6:
		m.pass(time.Duration(m.rng.Int64N(120*24)) * time.Hour)
	default:
		for range 8 {
			s, age := string("abcd"[m.rng.IntN(4)]), time.Duration(m.rng.Int64N(1<<m.rng.IntN(15)))*time.Hour
			accepted := m.write(s, age)
			if keep := m.keepOf(s); accepted != (keep < 0 || age <= keep) {
				m.t.Fatalf("series %s with retention %s: a write of age %s was accepted: %t", s, keep, age, accepted)
			}
			if accepted {
				note(m.want, floats(classLabels(s), []int64{m.clock.Now().Add(-age).UnixMilli()}, []float64{1}))
			}
		}
	}
}

// verify checks a copy of the engine against the model.
func (m *ruleModel) verify(fsys vfs.FS, dir string) {
	m.t.Helper()
	f := &fixture{t: m.t, dir: dir, opts: m.opts}
	f.opts.FS = fsys
	f.open()
	defer f.close()
	compare(m.t, f.read(), m.want)
}

// TestRulesModel runs random writes and changes of the rules through about four years, and compares
// the engine, its state after a power cut and a restored backup with a model.
//
//tier:long
func TestRulesModel(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newRuleWorld(t, []time.Duration{90 * oneDay, -1}[seed%2], keepRule("a", 730*oneDay))
			m := &ruleModel{w, rand.New(rand.NewPCG(seed, 29)), map[string]map[int64]uint64{}}
			for range 100 {
				m.step()
				compare(t, m.read(), m.want)
				if m.rng.IntN(3) == 0 {
					m.verify(m.mem.CrashClone(m.rng, m.rng.IntN(101)), m.dir)
				}
			}
			_, err := m.Backup(t.Context(), "last", backupOptions("backups"))
			m.must(err)
			_, err = Restore(t.Context(), m.mem, "backups/last", "restored")
			m.must(err)
			m.verify(m.mem, "restored")
		})
	}
}

// TestRulesStateIsBounded applies an entry per hour for two years.
//
//tier:long
func TestRulesStateIsBounded(t *testing.T) {
	w := newRuleWorld(t, 90*oneDay, keepRule("a", -1), keepRule("b", 7*oneDay))
	for day := range 730 {
		for range 24 {
			w.clock.Advance(time.Hour)
			w.must(w.proposeUpkeep(t.Context()))
		}
		if day%10 == 9 {
			w.fill(1)
			w.after(0)
		}
	}
	w.has(73, 1, 9)
	for _, s := range w.shards() {
		if m := s.Manifest(); m.Retention.Index != 1 || len(m.Retention.Former)+len(m.Keeps)+len(m.Deletes) > 0 || m.Cut != math.MinInt64 {
			t.Errorf("manifest %+v with rules %+v", m, m.Retention)
		}
	}
	if got := w.Stats().BlockSamples; got[0]+got[1]+got[2] > 73+1+9+2 { // a cold block has up to 3 samples of c
		t.Errorf("%v samples are on disk", got)
	}
}

func ruleList(rules ...model.RetentionRule) []model.RetentionRule {
	return append([]model.RetentionRule{}, rules...)
}

func TestAppliedRulesOutlastTheRules(t *testing.T) {
	w := newRuleWorld(t, 30*oneDay)
	removedBefore := func(series string) int64 {
		cutoff := int64(math.MinInt64)
		for _, rules := range w.AppliedRetentionRules() {
			cutoff = max(cutoff, rules.Of(model.AppendKey(nil, classLabels(series))))
		}
		return cutoff
	}
	w.fill(10)
	w.set(keepRule("a", 5*oneDay))
	w.confirm()
	w.has(5, 10, 10)
	want := w.clock.Now().Add(-5 * oneDay).Truncate(time.Hour).UnixMilli()

	for name, rules := range map[string][]model.RetentionRule{"lengthened": {keepRule("a", 20*oneDay)}, "removed": nil} {
		w.set(rules...)
		w.flush()
		w.after(time.Hour)
		w.restart(rules...)
		if a, b := removedBefore("a"), removedBefore("b"); a != want || b != math.MinInt64 {
			t.Errorf("rule %s: samples were removed before %d and %d, want %d and none", name, a, b, want)
		}
	}
}
