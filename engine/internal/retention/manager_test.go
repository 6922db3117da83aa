package retention

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/engine/internal/timing"
	"github.com/strandline-db/strandline/shard"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

const oneDay, year = 24 * time.Hour, 365 * 24 * time.Hour

var start = time.UnixMilli(1_700_000_000_000)

func ruleList(rules ...model.RetentionRule) []model.RetentionRule {
	return append([]model.RetentionRule{}, rules...)
}

// keepRule keeps the series whose label s matches a regular expression.
func keepRule(s string, keep time.Duration) model.RetentionRule {
	return model.RetentionRule{Matchers: []*labels.Matcher{labels.MustNewMatcher(labels.MatchRegexp, "s", s)}, Keep: keep}
}

func downsampleRule(s string, keep, after time.Duration) model.RetentionRule {
	r := keepRule(s, keep)
	r.DownsampleAfter = after
	return r
}

func classLabels(s string) labels.Labels { return labels.FromStrings("__name__", "m", "s", s) }

func never() bool { return false }

// fakeNode is a standalone node with one empty shard, and records in memory.
type fakeNode struct {
	model.Reader // not used without samples or rules
	shard        *shard.Shard
	records      map[string]model.Record
}

func (n *fakeNode) All() []*shard.Shard                             { return []*shard.Shard{n.shard} }
func (n *fakeNode) Holds(int) bool                                  { return true }
func (n *fakeNode) LocalReader(int) model.Reader                    { return n }
func (n *fakeNode) DedupLabel() string                              { return "" }
func (n *fakeNode) Record(key string) model.Record                  { return n.records[key] }
func (n *fakeNode) SetAge(*timing.Age) error                        { return nil }
func (n *fakeNode) Leads(int) bool                                  { return true }
func (n *fakeNode) Time(_ context.Context, now time.Time) time.Time { return now }
func (n *fakeNode) Peers() Peers                                    { return fakePeers(nil) }

func (n *fakeNode) Records(prefix string) []model.Record {
	return slices.DeleteFunc(slices.Collect(maps.Values(n.records)), func(r model.Record) bool { return !strings.HasPrefix(r.Key, prefix) })
}

func (n *fakeNode) ChangeUrgently(_ context.Context, c *model.RecordChange) error {
	for _, x := range c.Changes {
		n.records[x.Key] = model.Record{Key: x.Key, Value: x.Value, Rev: n.records[x.Key].Rev + 1}
	}
	return nil
}

// newFakeEnv returns the environment of a fakeNode, and its shard.
func newFakeEnv(t *testing.T) (*Env, *shard.Shard) {
	s, err := shard.Open(shard.Options{Dir: "s", FS: vfs.NewMem()})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	n := &fakeNode{shard: s, records: map[string]model.Record{}}
	env := &Env{Clock: clock.NewManual(start), Ages: timing.NewAgeClock(nil, start), Logger: slog.New(slog.DiscardHandler),
		Shards: n, Records: n, Holds: n.Holds, LocalReader: n.LocalReader, ChangeUrgently: n.ChangeUrgently, Leads: n.Leads, Time: n.Time, Peers: n.Peers,
		ReadOnly: never, Failed: never, BackupKeepUnknown: never}
	return env, s
}

func TestOpsFollowRecordedPolicy(t *testing.T) {
	env, s := newFakeEnv(t)
	check := func(m *Manager, keep time.Duration) {
		t.Helper()
		now, err := m.Now(t.Context())
		require.NoError(t, err)
		expire, _, _ := m.Ops(t.Context(), now)
		_, err = s.Apply(s.Applied()+1, append(shard.PayloadHeader(nil), expire[0]...))
		require.NoError(t, err)
		require.Equal(t, start.Add(-keep).Truncate(time.Hour).UnixMilli(), s.Stats().Cut)
		var lim shard.Limits
		m.LimitWrites(&lim, start)
		require.Equal(t, start.Add(-keep).UnixMilli(), lim.MinT)
	}
	check(New(env, Settings{Retention: 10 * oneDay}, true), 10*oneDay)

	restarted := New(env, Settings{}, false)
	check(restarted, 10*oneDay)
	require.Contains(t, strings.Join(restarted.Warnings().Unset, ""), "retention is not set")

	require.True(t, restarted.SetSettings(Settings{Retention: 20 * oneDay}))
	check(restarted, 20*oneDay)
	require.Empty(t, restarted.Warnings().All())
}
