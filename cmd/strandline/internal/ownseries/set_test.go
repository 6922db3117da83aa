package ownseries

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/promql/parser"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/cluster/placement"
	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server"
	"github.com/strandline-db/strandline/server/api"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

func openStore(t *testing.T) *engine.DB {
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Retention: -1, MinFreeBytes: -1})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}

func startNode(db *engine.DB, instance, node string) *Set {
	s := &Set{}
	s.Start(Options{Interval: time.Second, Target: labels.FromStrings("job", job, "instance", instance, "node", node),
		Store: db, Reader: query.Scoped(db), StoredKey: func(key []byte) []byte { return key },
		Clock: clock.Real{}, Logger: slog.New(slog.DiscardHandler)})
	return s
}

func parse(t *testing.T, series string) labels.Labels {
	ls, err := parser.NewParser(parser.Options{}).ParseMetric(series)
	require.NoError(t, err)
	return ls
}

// write stores a sample from a minute ago for each series.
func write(t *testing.T, to server.Appender, v float64, series ...string) {
	var b model.Batch
	for _, text := range series {
		b.Add(parse(t, text), time.Now().Add(-time.Minute), v)
	}

	res, err := to.Append(t.Context(), &b)
	require.NoError(t, err)
	require.NoError(t, res.Err())
}

func requireOwn(t *testing.T, s *Set, want map[string]bool) {
	t.Helper()
	for series, isOwn := range want {
		require.Equal(t, isOwn, s.Scope().Matches(parse(t, series)), series)
	}
}

func matchersOf(ctx context.Context, t *testing.T, s *Set) string {
	s.add()
	list, err := s.serveMatchers(scope.Unrestricted(ctx), api.Params{})
	require.NoError(t, err)
	return fmt.Sprint(list)
}

func TestOnlyTheSelfScrapeAddsSeries(t *testing.T) {
	db := openStore(t)
	s := startNode(db, "a", "n1")
	write(t, s.Observing(db), 0, `strandline_new{job="strandline",instance="a",node="n1",team="x"}`, `up{job="strandline",instance="b",node="n2"}`)
	write(t, s.Observing(db), math.Float64frombits(value.StaleNaN), `up{job="strandline",instance="c",node="n2"}`)
	want := map[string]bool{
		`up{job="strandline",instance="a",node="n1"}`:                      true,
		`up{job="strandline",instance="b",node="n2"}`:                      true,
		`strandline_new{job="strandline",instance="b",node="n2",team="y"}`: true,
		`up{job="strandline"}`:                                             false,
		`up{job="app",instance="a",node="n1"}`:                             false,
		`up{job="strandline",instance="a"}`:                                false,
		`up{job="strandline",instance="a",node="n2"}`:                      false,
		`up{job="strandline",instance="c",node="n2"}`:                      false,
		`up{job="strandline",instance="a",node="n1",team="x"}`:             false,
	}
	requireOwn(t, s, want)

	// Another node, a restarted server and a promoted standby all have only the record.
	require.NoError(t, s.save(t.Context()))
	requireOwn(t, startNode(db, "z", "n9"), want)

	saved := table.Get(db, recordKey).Rev
	require.NoError(t, s.save(t.Context()))
	require.Equal(t, saved, table.Get(db, recordKey).Rev, "an unchanged set was written again")
}

func TestNodeThatRecordsNothing(t *testing.T) {
	db := openStore(t)
	var change model.RecordChange
	require.NoError(t, placement.Put(&change, placement.NodePrefix+"n2", 0, placement.NodeRecord{Name: "n2", HTTP: "b", State: placement.StateMember}))
	require.NoError(t, db.ChangeRecords(t.Context(), &change))

	requireOwn(t, startNode(db, "a", "n1"), map[string]bool{
		`up{job="strandline",instance="b",node="n2"}`:                                                    true,
		`strandline_kubernetes_object_invalid{job="strandline",instance="b",node="n2",namespace="shop"}`: true,
		`up{job="strandline",instance="b",node="n2",namespace="shop"}`:                                   false,
	})
}

func TestNewestTargetsAreKept(t *testing.T) {
	var v inventory
	for i := range maxTargets + 1 {
		v.addTarget(target{Instance: fmt.Sprint(i)})
	}
	require.Len(t, v.Targets, maxTargets)
	require.Equal(t, "1", v.Targets[0].Instance)
}

func TestMatchersIncludeEarlierHistory(t *testing.T) {
	db := openStore(t)
	write(t, db, 1,
		`strandline_head_series{job="strandline",instance="old:1"}`,
		`strandline_head_series{job="strandline",instance="forwarded",cluster="test"}`,
		`strandline_head_series{job="strandline",instance="scraped"}`,
		`scrape_duration_seconds{job="strandline",instance="scraped"}`)
	s := startNode(db, "10.0.0.1:1", "n1")
	require.Equal(t, "[]", matchersOf(t.Context(), t, s), "the history is hidden before the search")

	require.NoError(t, s.search(t.Context()))
	require.Equal(t, `[{job = strandline} {instance =~ 10\.0\.0\.1:1|old:1} {node =~ |n1}]`, matchersOf(t.Context(), t, s))
	requireOwn(t, s, map[string]bool{`up{job="strandline",instance="old:1"}`: false})
}

func TestMatchersExcludeTheLabelsOfOtherSenders(t *testing.T) {
	db := openStore(t)
	s := startNode(db, "a", "n1")
	require.NoError(t, s.search(t.Context()))
	write(t, s.Observing(db), 1, `strandline_block_bytes{job="strandline",instance="a",node="n1",tier="hot"}`)
	write(t, db, 1, `strandline_block_bytes{job="strandline",instance="a",node="n1",tier="hot",namespace="shop"}`)
	require.Equal(t, `[{job = strandline} {instance =~ a} {node =~ n1} {namespace = }]`, matchersOf(t.Context(), t, s))

	bank := scope.With(t.Context(), scope.New([]*labels.Matcher{equal("namespace", "bank")}))
	require.Equal(t, `[{job = strandline} {instance !~ .*} {node !~ .*}]`, matchersOf(bank, t, s))
}

func TestNoRestrictionWithoutSelfScrape(t *testing.T) {
	db := openStore(t)
	s := startNode(db, "a", "n1")
	require.NoError(t, s.search(t.Context()))

	s.o.Interval = 0
	require.Nil(t, s.Scope())
	require.Equal(t, "[]", matchersOf(t.Context(), t, s))
}
