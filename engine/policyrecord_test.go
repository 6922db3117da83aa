package engine

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/retention"
	"github.com/strandline-db/strandline/shard/model"
)

func (w *ruleWorld) restartWith(s RetentionSettings) {
	w.t.Helper()
	w.close()
	w.opts.Retention, w.opts.RetentionRules, w.opts.RetentionBytes = s.Retention, s.Rules, s.Bytes
	w.open()
}

// confirm runs maintenance, and confirms any deletion that waits.
func (w *ruleWorld) confirm() {
	w.t.Helper()
	w.after(time.Minute)
	w.must(w.ConfirmRetention(w.t.Context()))
	w.after(time.Minute)
}

func (w *ruleWorld) warnings() string { return strings.Join(w.RetentionWarnings(), "\n") }

func TestAbsentSettingsKeepRecordedPolicy(t *testing.T) {
	for _, full := range []bool{false, true} {
		t.Run(fmt.Sprint("full=", full), func(t *testing.T) {
			w := newRuleWorld(t, 0)
			w.restartWith(RetentionSettings{Retention: 410 * oneDay, Rules: ruleList(keepRule("a", 5*year)), Bytes: 1 << 30})
			w.fill(420)
			if full {
				w.opts.MinFreeBytes = roomWanted
				w.mem.SetFree(roomWanted / 2)
			}
			w.restartWith(RetentionSettings{})
			w.confirm()
			w.has(420, 410, 410)
			for _, want := range []string{"recorded value, 410d,", "`retention-rules: []`", "recorded limit, 1GiB,"} {
				require.Contains(t, w.warnings(), want)
			}
			require.EqualValues(t, 1<<30, w.retention.Policy().MaxBytes())
			require.Positive(t, w.retention.RetainedBytes())
			require.True(t, full || w.write("a", 4*year) && w.write("b", 400*oneDay) && !w.write("b", 411*oneDay))

			w.restartWith(RetentionSettings{Retention: 10 * oneDay, Rules: ruleList(), Bytes: -1})
			w.confirm()
			w.has(10, 10, 10)
			require.Empty(t, w.warnings())
		})
	}
}

func TestRemovingSettingCancelsReduction(t *testing.T) {
	w := newRuleWorld(t, 0)
	w.fill(30)
	w.restartWith(RetentionSettings{Retention: 6 * time.Minute})
	w.after(50 * time.Minute)
	w.restartWith(RetentionSettings{})
	w.confirm()
	w.has(30, 30, 30)
	require.Nil(t, w.Stats().Withheld)
}

// TestStoreWithoutRecord starts without settings on a directory like those of earlier versions.
//
//tier:long
func TestStoreWithoutRecord(t *testing.T) {
	for name, c := range map[string]struct {
		before RetentionSettings
		want   []int
	}{
		"default":   {RetentionSettings{}, []int{385, 385, 385}},
		"forever":   {RetentionSettings{Retention: -1}, []int{420, 420, 420}},
		"five year": {RetentionSettings{Retention: 5 * year}, []int{420, 420, 420}},
		"rule":      {RetentionSettings{Rules: ruleList(keepRule("a", 5*year))}, []int{420, 385, 385}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newRuleWorld(t, 0)
			w.restartWith(c.before)
			w.fill(420)
			w.after(time.Minute)
			w.must(w.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{{Key: retention.PolicyKey, Delete: true}}}))
			w.clock.Advance(100 * time.Minute)
			w.restartWith(RetentionSettings{})
			w.after(10 * oneDay)
			w.confirm()
			w.has(c.want...)
			require.Equal(t, name == "default", w.warnings() == "", w.warnings())
		})
	}
}

func TestBackupContainsPolicy(t *testing.T) {
	w := newRuleWorld(t, 5*year, keepRule("a", -1))
	w.fill(1)
	want := fmt.Sprint(w.Retention())
	_, err := w.Backup(t.Context(), "b", backupOptions("backups"))
	w.must(err)
	_, err = Restore(t.Context(), w.mem, "backups/b", "restored")
	w.must(err)
	w.dir = "restored"
	w.restartWith(RetentionSettings{})
	require.Equal(t, want, fmt.Sprint(w.Retention()))
}

//tier:long
func TestLargestPolicyIsRecorded(t *testing.T) {
	var rules []model.RetentionRule
	for i := range model.MaxRetentionRules {
		rules = append(rules, model.RetentionRule{Matchers: matcher("s", fmt.Sprint(i, strings.Repeat("<", 4000)))[0], Keep: -1})
	}
	w := newRuleWorld(t, oneDay, rules...)
	w.restartWith(RetentionSettings{})
	require.Len(t, w.Retention().Rules, len(rules))
	for _, r := range w.Records(retention.PolicyPrefix) {
		require.LessOrEqual(t, len(r.Value), model.MaxRecordValue)
	}
	w.set()
	require.Len(t, w.Records(retention.PolicyPrefix), 1)
	require.Equal(t, RetentionSettings{Retention: oneDay, Rules: ruleList(), Bytes: -1}, w.Retention())
}

// staleRecords cannot confirm that the records of this node are current.
type staleRecords struct{ Peers }

func (staleRecords) RetentionReports(context.Context, bool) (map[string]*RetentionReport, error) {
	return nil, model.ErrUnavailable
}

func TestStaleLeaderDeletesNothing(t *testing.T) {
	w := newRuleWorld(t, 10*oneDay, keepRule("a", 5*oneDay))
	w.fill(10)
	local := w.committer
	w.committer = withPeers{local, staleRecords{local.Peers()}}
	w.after(13 * time.Hour)
	w.has(5, 10, 10)
	w.committer = local
	w.confirm()
	w.has(4, 9, 9)
}

// TestRetentionAndRulesChangeTogether replaces a rule by a retention that is as long.
func TestRetentionAndRulesChangeTogether(t *testing.T) {
	w := newRuleWorld(t, 30*oneDay, keepRule("a", 5*year))
	w.fill(60)
	next := RetentionSettings{Retention: 5 * year, Rules: ruleList(keepRule("b", 10*oneDay))}
	effects, _, err := w.PreviewRetentionSettings(t.Context(), w.Reader(), next)
	w.must(err)
	require.Equal(t, []int64{20, 0}, []int64{effects[0].Samples, effects[1].Samples})
	w.must(w.SetRetention(t.Context(), next))
	w.confirm()
	w.has(60, 10, 30)
}

func TestPreviewOfSizeLimit(t *testing.T) {
	w := newRuleWorld(t, -1)
	w.fill(60)
	w.must(w.Maintain(t.Context())) // The limit applies to merged blocks.
	next := RetentionSettings{Bytes: w.retention.RetainedBytes() / 2}
	effects, warnings, err := w.PreviewRetentionSettings(t.Context(), w.Reader(), next)
	w.must(err)
	require.Len(t, warnings, 2) // retention is absent too
	require.Positive(t, effects[0].Samples)
	w.must(w.SetRetention(t.Context(), next))
	w.confirm()
	left := 60 - int(effects[0].Samples)/3
	w.has(left, left, left)
}

// TestReaddedDownsamplingWaits imports history while a rule is removed.
func TestReaddedDownsamplingWaits(t *testing.T) {
	rule := downsampleRule("a", 0, 30*oneDay)
	w := newRuleWorld(t, -1)
	w.scrapeHour(start.Add(-100 * oneDay))
	w.set(rule)
	w.confirm()
	w.has(8, 60, 60)
	w.set()
	w.scrapeHour(start.Add(-200 * oneDay))
	w.flush()
	w.set(rule)
	w.after(59 * time.Minute)
	w.has(68, 120, 120)
	require.EqualValues(t, 60, w.Stats().Withheld.Downsampled)
	w.confirm()
	w.has(16, 120, 120)
}

func TestDeletionsAreLoggedAndCounted(t *testing.T) {
	var log bytes.Buffer
	reg := prometheus.NewRegistry()
	w := newRuleWorld(t, -1)
	w.opts.Logger, w.opts.Registerer = slog.New(slog.NewTextHandler(&log, nil)), reg
	w.restart()
	check := func(reason, logged string, samples float64) {
		t.Helper()
		require.Contains(t, log.String(), fmt.Sprintf(`policy" reason=%s %s `, reason, logged))
		families, err := reg.Gather()
		w.must(err)
		got := map[string]float64{}
		for _, f := range families {
			for _, m := range f.Metric {
				if len(m.Label) == 1 && m.Label[0].GetValue() == reason {
					got[f.GetName()] = m.GetCounter().GetValue()
				}
			}
		}
		require.Positive(t, got["strandline_retention_deletions_total"], reason)
		require.Equal(t, samples, got["strandline_retention_deleted_samples_total"], reason)
	}
	w.fill(30)
	w.after(time.Hour)
	require.NotContains(t, log.String(), "deleting samples")
	w.must(w.SetRetention(t.Context(), RetentionSettings{Retention: 25 * oneDay, Rules: ruleList(keepRule("a", 10*oneDay), downsampleRule("b", -1, 10*oneDay))}))
	w.confirm()
	w.has(10, 30, 25)
	check("retention", "samples=5", 5)
	check("retention-rules", "samples=20", 20)
	check("downsampling", "samples=unknown", 0)

	w.write("a", -10*year)
	w.flush()
	w.must(w.SetRetention(t.Context(), RetentionSettings{Bytes: 1}))
	w.confirm()
	w.after(time.Minute) // The previous run has advanced the cutoffs of the rules.
	w.has(0, 0, 0)
	check("retention-bytes", "samples=65", 65)
	check("future", "samples=1", 1)
}

// TestFirstPolicyAfterFullDisk: a full disk does not record the time, so the clock is distrusted after the upgrade.
func TestFirstPolicyAfterFullDisk(t *testing.T) {
	w := newRuleWorld(t, 0)
	w.fill(394)
	w.after(time.Minute)
	w.opts.MinFreeBytes = roomWanted
	w.mem.SetFree(roomWanted / 2)
	w.restartWith(RetentionSettings{})
	for range 5 {
		w.after(time.Hour)
	}
	w.must(w.committer.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{{Key: retention.PolicyKey, Delete: true}}}))
	w.restartWith(RetentionSettings{})
	w.after(time.Minute)
	require.Equal(t, retention.Default, w.Retention().Retention)
}

// onePeer gives an engine one other member.
type onePeer struct {
	Peers
	report *RetentionReport // nil: it is down
}

func (p *onePeer) RetentionReports(context.Context, bool) (map[string]*RetentionReport, error) {
	return map[string]*RetentionReport{"n2": p.report}, nil
}

func (p *onePeer) SizeCutoffs(context.Context, int64) map[string]*int64 {
	return map[string]*int64{"n2": nil}
}

// TestFirstPolicyWhileNodeIsDown has a member that goes down after the bootstrap, and returns as it was.
func TestFirstPolicyWhileNodeIsDown(t *testing.T) {
	for _, c := range []struct {
		set, age, recorded time.Duration
		samples            int
	}{{0, 390 * oneDay, retention.Default, 1}, {0, 1000 * oneDay, -1, 1}, {30 * oneDay, 1000 * oneDay, 30 * oneDay, 0}} {
		w := newRuleWorld(t, c.set)
		id := retention.New(nil, w.retention.Settings(), true).Report().Settings
		peer := &onePeer{Peers: w.committer.Peers()}
		w.must(w.committer.ChangeRecords(t.Context(), &model.RecordChange{Changes: []model.Change{{Key: retention.PolicyKey, Delete: true}}}))
		w.committer = withPeers{w.committer, peer}
		*w.retention.Report() = RetentionReport{Settings: id, New: true}
		w.after(time.Minute)
		require.Regexp(t, "^No retention policy is recorded yet.*: n2.$", w.warnings())
		require.True(t, w.write("a", c.age))

		peer.report = &RetentionReport{Settings: id, New: true}
		w.confirm()
		require.Equal(t, c.recorded, w.Retention().Retention)
		require.NotContains(t, w.warnings(), "No retention policy")
		w.has(c.samples, 0, 0)
	}
}

// TestReductionWhileNodeIsDown checks that a change stays announced but cannot be confirmed, and that the recorded policy applies.
func TestReductionWhileNodeIsDown(t *testing.T) {
	w := newRuleWorld(t, 30*oneDay)
	w.fill(30)
	next := RetentionSettings{Retention: 10 * oneDay}
	peer := &onePeer{w.committer.Peers(), retention.New(nil, next, false).Report()}
	w.committer = withPeers{w.committer, peer}
	w.must(w.SetRetention(t.Context(), next))
	want := &Withheld{Samples: 60}
	require.Equal(t, want, w.Stats().Withheld)

	report := peer.report
	peer.report = nil
	for range 13 {
		w.after(time.Hour)
		require.Equal(t, want, w.Stats().Withheld)
	}
	require.ErrorIs(t, w.ConfirmRetention(t.Context()), ErrRetentionNotAgreed)
	w.has(29, 29, 29)

	peer.report = report
	w.confirm()
	w.has(9, 9, 9)
	require.Nil(t, w.Stats().Withheld)
}

func TestWithheldCountsSizeLimit(t *testing.T) {
	w := newRuleWorld(t, -1)
	w.fill(60)
	w.must(w.SetRetention(t.Context(), RetentionSettings{Retention: 50 * oneDay, Bytes: 1}))
	require.Equal(t, &Withheld{Samples: 180, OverLimit: true}, w.Stats().Withheld)
	w.has(60, 60, 60)
	w.confirm()
	w.has(0, 0, 0)
}

// TestLongerRetentionAcceptsOlderWrites lengthens the retention while expired samples are still in blocks
// and in the head.
func TestLongerRetentionAcceptsOlderWrites(t *testing.T) {
	for _, next := range []RetentionSettings{{Retention: 100 * oneDay}, {Retention: -1}, {Retention: 100 * oneDay, Bytes: 1 << 30}} {
		for _, restart := range []bool{false, true} {
			w := newRuleWorld(t, -1)
			w.fill(60)
			w.write("c", 41*oneDay)
			w.must(w.SetRetention(t.Context(), RetentionSettings{Retention: 40 * oneDay}))
			w.must(w.ConfirmRetention(t.Context())) // without a compaction
			require.False(t, w.write("a", 50*oneDay))
			if restart {
				w.restartWith(next)
			} else {
				w.opts.Retention = 0
				w.must(w.SetRetention(t.Context(), next))
			}
			w.has(40, 40, 40)
			require.True(t, w.write("a", 41*oneDay) && w.write("a", 99*oneDay))
			require.Equal(t, next.Retention < 0, w.write("b", 101*oneDay))
			want := []int{42, 40, 40}
			if next.Retention < 0 {
				want[1]++
			}
			for _, step := range []func(){func() {}, func() { w.restartWith(next) }, w.flush, func() { w.after(time.Minute) }} {
				step()
				w.has(want...)
			}
		}
	}
}

// TestCutoffStaysWithoutLongerRetention covers the other states in which the cutoff is later than necessary.
func TestCutoffStaysWithoutLongerRetention(t *testing.T) {
	w := newRuleWorld(t, 100*oneDay)
	w.fill(100)
	w.after(time.Minute)
	w.must(w.SetRetention(t.Context(), RetentionSettings{Retention: oneDay}))
	w.after(time.Minute)
	require.False(t, w.write("a", 101*oneDay), "while a reduction waits")
	w.must(w.SetRetention(t.Context(), RetentionSettings{Retention: 200 * oneDay, Bytes: w.retention.RetainedBytes()}))
	w.after(time.Minute)
	require.False(t, w.write("a", 101*oneDay), "at the size limit")
}

func TestDownsamplingOfNoSeriesIsNotLogged(t *testing.T) {
	var log bytes.Buffer
	w := newRuleWorld(t, -1)
	w.opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
	w.restart()
	w.fill(30)
	w.write("x", 0)
	w.set(downsampleRule("x", -1, 10*oneDay))
	w.confirm()
	require.NotEmpty(t, w.shards()[0].DownsamplingRules())
	require.NotContains(t, log.String(), "deleting samples")
	totals := w.retention.Totals()
	require.Zero(t, totals[slices.IndexFunc(totals, func(x retention.Total) bool { return x.Reason == "downsampling" })].Deletions)
}

func TestExpiryInTierIsLogged(t *testing.T) {
	var log bytes.Buffer
	x := newOldSamples(t, 1, 1)
	x.opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
	x.restart()
	expire := func(s RetentionSettings) {
		x.must(x.db.SetRetention(t.Context(), s))
		x.must(x.db.ConfirmRetention(t.Context()))
		x.must(x.db.Maintain(t.Context()))
	}
	expire(RetentionSettings{Rules: ruleList(keepRule("none", oneDay))})
	require.NotEmpty(t, x.db.shards()[0].RetentionRules())
	require.NotContains(t, log.String(), "deleting samples")
	expire(RetentionSettings{Retention: 140 * oneDay})
	require.Contains(t, log.String(), "reason=retention samples=unknown ")
}

// TestUnknownBackupKeepWarns has a replica that does not report backup.keep, as those of older versions.
func TestUnknownBackupKeepWarns(t *testing.T) {
	h := newHistory(t, 3, ObjectOptions{BackupKeep: time.Hour})
	h.workForADay()
	replicas := &replicaUses{Peers: h.db.committer.Peers()}
	h.db.committer = withPeers{h.db.committer, replicas}
	for _, other := range []time.Duration{0, time.Hour} {
		replicas.uses = keeps(time.Hour, other)
		h.nextDay()
		h.must(h.db.Maintain(t.Context()))
		require.Equal(t, other == 0, strings.Contains(fmt.Sprint(h.db.RetentionWarnings()), "expired no backups"))
	}
}

// replaying is a member whose only peer has the same settings. Until replay has run, its replicas lack
// committed samples.
type replaying struct {
	Committer
	w        *ruleWorld
	replayed bool
	missing  error // returned by Holds
}

func newReplaying(w *ruleWorld) *replaying {
	r := &replaying{Committer: w.committer, w: w}
	w.committer = r
	return r
}

func (r *replaying) replay() {
	r.replayed = true
	require.True(r.w.t, r.w.write("b", 20*oneDay))
}

func (r *replaying) Holds(int) error { return r.missing }

func (r *replaying) Peers() Peers { return replayingPeers{&onePeer{Peers: r.Committer.Peers()}, r} }

type replayingPeers struct {
	*onePeer
	member *replaying
}

func (p replayingPeers) RetentionReports(_ context.Context, shards bool) (map[string]*RetentionReport, error) {
	if shards && !p.member.replayed {
		return nil, model.ErrUnavailable
	}
	return map[string]*RetentionReport{"n2": p.member.w.retention.Report()}, nil
}

func TestWithheldCountsReplayedSamples(t *testing.T) {
	w := newRuleWorld(t, 30*oneDay)
	require.True(t, w.write("a", 20*oneDay))
	r := newReplaying(w)
	w.must(w.SetRetention(t.Context(), RetentionSettings{Retention: oneDay}))
	require.EqualValues(t, 1, w.Stats().Withheld.Samples)

	r.replay()
	w.after(time.Minute)
	require.EqualValues(t, 2, w.Stats().Withheld.Samples)
}

func TestWithheldCountsNewReplicas(t *testing.T) {
	w := newRuleWorld(t, 30*oneDay)
	r := newReplaying(w)
	r.replay()
	r.missing = model.ErrUnavailable
	w.must(w.SetRetention(t.Context(), RetentionSettings{Retention: oneDay}))
	require.EqualValues(t, 1, w.Stats().Withheld.Samples)

	require.True(t, w.write("a", 20*oneDay))
	r.missing = nil
	w.after(time.Minute)
	require.EqualValues(t, 2, w.Stats().Withheld.Samples)
}

func TestShorterRetentionWaitsForReplay(t *testing.T) {
	w := newRuleWorld(t, 30*oneDay)
	r := newReplaying(w)
	w.must(w.SetRetention(t.Context(), RetentionSettings{Retention: oneDay}))
	w.after(time.Minute)
	require.Equal(t, 30*oneDay, w.Retention().Retention)
	require.Contains(t, w.warnings(), "replicas are up to date")

	r.replay()
	w.after(time.Minute)
	require.Empty(t, w.warnings())
	w.has(0, 1, 0)
	w.confirm()
	w.has(0, 0, 0)
}

func TestSizeLimitDoesNotWaitForReplay(t *testing.T) {
	w := newRuleWorld(t, 30*oneDay)
	newReplaying(w)
	w.must(w.SetRetention(t.Context(), RetentionSettings{Bytes: 1 << 30}))
	w.after(time.Minute)
	require.EqualValues(t, 1<<30, w.Retention().Bytes)
}
