package pushgroups_test

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/relabel"
	"github.com/prometheus/prometheus/promql"
	"github.com/stretchr/testify/require"
	"github.com/valyala/fasthttp"
	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/strandline-db/strandline/engine"
	"github.com/strandline-db/strandline/query"
	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/ingest"
	"github.com/strandline-db/strandline/server/internal/routing"
	"github.com/strandline-db/strandline/server/internal/routing/routingtest"
	"github.com/strandline-db/strandline/server/pushgroups"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/metaowner"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/shard/model/topology"
	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

const interval = 15 * time.Second

// fixture is a standalone server whose clock and repeats the test controls.
type fixture struct {
	*engine.DB
	t       *testing.T
	clock   *clock.Manual
	query   *query.Engine
	ingest  *ingest.Handler
	service *pushgroups.Service

	beforeChange func() // called once, before the next change of the records
	beforeAppend func() // called before each append of the service
	removedTeam  string
	rejectedName string // of a metric that clients cannot write
	scans        int    // calls of AllRecords
}

func newFixture(t *testing.T) *fixture { return newNodeFixture(t, topology.Standalone{}) }

func newNodeFixture(t *testing.T, node topology.Node) *fixture {
	db, err := engine.Open("data", &engine.Options{FS: vfs.NewMem(), Shards: 1})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })

	start := time.Now().Add(-48 * time.Hour).Truncate(time.Minute).Add(time.Second)
	f := &fixture{DB: db, t: t, clock: clock.NewManual(start), service: pushgroups.New()}
	f.query, err = query.New(db, nil)
	require.NoError(t, err)
	f.ingest, err = ingest.New(limitedStore{f}, &ingest.Options{Clock: f.clock, PushGroups: f.service})
	require.NoError(t, err)

	f.service.Open(pushgroups.Options{Records: f, Appender: f, Relabeler: f.ingest, Node: node,
		IsTeamRemoved: func(id string) bool { return id == f.removedTeam },
		Lookback:      5 * time.Minute, Clock: f.clock, Logger: slog.New(slog.DiscardHandler)})
	return f
}

func (f *fixture) ChangeRecords(ctx context.Context, c *model.RecordChange) error {
	if hook := f.beforeChange; hook != nil {
		f.beforeChange = nil
		hook()
	}
	return f.DB.ChangeRecords(ctx, c)
}

func (f *fixture) AllRecords() iter.Seq[model.Record] {
	f.scans++
	return f.DB.AllRecords()
}

func (f *fixture) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	if f.beforeAppend != nil {
		f.beforeAppend()
	}
	return f.DB.Append(ctx, b)
}

// limitedStore rejects a batch that starts with the metric rejectedName.
type limitedStore struct{ f *fixture }

func (s limitedStore) Append(ctx context.Context, b *model.Batch) (model.AppendResult, error) {
	if len(b.Series) > 0 && string(model.KeyValue(b.Series[0].Key, "__name__")) == s.f.rejectedName {
		return model.AppendResult{Rejected: []model.Rejection{{Err: model.ErrSeriesLimit}}}, nil
	}
	return s.f.DB.Append(ctx, b)
}

// sender is the operator if it has no selector.
type sender struct{ team, tenant, selector string }

func (f *fixture) sendAs(by sender, request, body string, headers ...string) (status int, response string) {
	f.t.Helper()
	f.clock.Advance(time.Millisecond)
	method, uri, _ := strings.Cut(request, " ")
	rc := &fasthttp.RequestCtx{}
	rc.Request.Header.SetMethod(method)
	rc.Request.SetRequestURI(uri)
	rc.Request.SetBodyString(body)
	for header := range slices.Chunk(headers, 2) {
		rc.Request.Header.Set(header[0], header[1])
	}

	id := auth.Identity{Role: auth.Admin}
	if by.selector != "" {
		within, err := scope.Parse([]string{by.selector})
		require.NoError(f.t, err)
		id = auth.Identity{Role: auth.Write, Team: by.team, Scope: within}
		rc.SetUserValue(scope.Key{}, within)
		rc.SetUserValue(metaowner.Key{}, metaowner.Client{Team: by.team, Tenants: []string{by.tenant}})
	}
	rc.SetUserValue(auth.IdentityKey{}, id)

	require.True(f.t, routingtest.Serve(rc, f.ingest), request)
	return rc.Response.StatusCode(), string(rc.Response.Body())
}

func (f *fixture) pushAs(by sender, request, body string, headers ...string) {
	f.t.Helper()
	status, response := f.sendAs(by, request, body, headers...)
	require.Equal(f.t, 2, status/100, "%s: %s", request, response)
}

func (f *fixture) push(request, body string) {
	f.t.Helper()
	f.pushAs(sender{}, request, body)
}

// repeatAfter advances the clock without repeats, as during a downtime, and then makes one.
func (f *fixture) repeatAfter(d time.Duration) {
	f.t.Helper()
	f.clock.Advance(d)
	_, err := f.service.Repeat(f.t.Context())
	require.NoError(f.t, err)
}

func (f *fixture) expect(expr string, want ...string) {
	f.t.Helper()
	res, err := f.query.Instant(f.t.Context(), expr, f.clock.Now(), query.QueryOptions{})
	require.NoError(f.t, err)
	defer res.Close()

	var got []string
	for _, s := range res.Value.(promql.Vector) {
		got = append(got, fmt.Sprintf("%s%s %v", s.Metric.Get("__name__"), s.Metric.MatchLabels(false), s.F))
	}
	require.ElementsMatch(f.t, want, got, expr)
}

// expectLasting requires a result now, and after the lookback delta.
func (f *fixture) expectLasting(expr string, want ...string) {
	f.t.Helper()
	f.expect(expr, want...)
	f.repeatAfter(10 * time.Minute)
	f.expect(expr, want...)
}

// TestGroupsEqualALedger compares random requests with the semantics of the Pushgateway.
func TestGroupsEqualALedger(t *testing.T) {
	f := newFixture(t)
	rnd := rand.New(rand.NewPCG(1, 2))
	type seriesID struct{ job, name, x string }
	ledger := map[seriesID]int{}

	for step := range 300 {
		job := fmt.Sprint("j", rnd.IntN(3))
		method := []string{"PUT", "POST", "POST", "DELETE"}[rnd.IntN(4)]
		pushed := map[seriesID]bool{}
		names := map[string]bool{}
		for range rnd.IntN(4) {
			id := seriesID{job, fmt.Sprint("m", rnd.IntN(3)), fmt.Sprint(rnd.IntN(2))}
			pushed[id] = true
			names[id.name] = true
		}

		for id := range ledger {
			if id.job == job && (method != "POST" || names[id.name]) {
				delete(ledger, id)
			}
		}
		var body string
		for id := range pushed {
			if method != "DELETE" {
				body += fmt.Sprintf("%s{x=%q} %d\n", id.name, id.x, step)
				ledger[id] = step
			}
		}
		var want []string
		for id, v := range ledger {
			want = append(want, fmt.Sprintf("%s{job=%q, x=%q} %d", id.name, id.job, id.x, v))
		}

		// Sometimes a slot is repeated after the samples are stored, but before the group has changed.
		if rnd.IntN(3) == 0 {
			f.beforeChange = func() { f.repeatAfter(2 * interval) }
		}
		f.push(method+" /metrics/job/"+job, body)
		f.beforeChange = nil
		f.clock.Advance(time.Millisecond)
		f.expect(`{__name__=~"m."}`, want...)

		f.repeatAfter([]time.Duration{0, time.Second, interval, 6 * time.Minute}[rnd.IntN(4)])
		f.expect(`{__name__=~"m."}`, want...)
	}
}

func TestPushTimeStaysUntilDelete(t *testing.T) {
	f := newFixture(t)
	f.push("PUT /metrics/job/backup", "")
	f.repeatAfter(time.Hour)
	f.expect("round(time() - push_time_seconds) > 420", `{job="backup"} 3600`)
	f.expect("absent(push_time_seconds offset 45s)")

	f.push("DELETE /metrics/job/backup", "")
	f.expectLasting("push_time_seconds")
	require.Empty(t, f.Records("rules/push-groups/"))
}

func TestPostReplacesAWholeFamily(t *testing.T) {
	f := newFixture(t)
	f.push("PUT /metrics/job/a", "# TYPE s summary\ns{quantile=\"0.5\"} 1\ns_sum 1\ns_count 1\nother 1\n")
	f.push("POST /metrics/job/a", "# TYPE s summary\ns_sum 2\ns_count 2\n")
	f.expectLasting(`{__name__=~"s.*|other"}`, `s_sum{job="a"} 2`, `s_count{job="a"} 2`, `other{job="a"} 1`)
}

func TestNativeHistogramStaysAndEnds(t *testing.T) {
	f := newFixture(t)
	push := func(path string, count uint64) {
		h := &dto.Histogram{SampleCount: &count, SampleSum: new(0.0), Schema: new(int32(3)), ZeroThreshold: new(0.001), ZeroCount: &count}
		var body strings.Builder
		_, err := protodelim.MarshalTo(&body, &dto.MetricFamily{Name: new("h"), Type: dto.MetricType_HISTOGRAM.Enum(), Metric: []*dto.Metric{{Histogram: h}}})
		require.NoError(t, err)
		f.pushAs(sender{}, "PUT "+path, body.String(),
			"Content-Type", "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited")
	}

	push("/metrics/job/a", 3)
	f.expectLasting("histogram_count(h)", `{job="a"} 3`)
	push("/metrics/job/a", 5)
	f.expectLasting("histogram_count(h)", `{job="a"} 5`)
	f.push("DELETE /metrics/job/a", "")
	f.expectLasting("histogram_count(h)")
}

func TestRepeatsKeepTheStartTimestamp(t *testing.T) {
	f := newFixture(t)
	at := f.clock.Now().UnixMilli()
	var b model.Batch
	b.Add(labels.FromStrings("__name__", "rows_total", "job", "a"), f.clock.Now(), 7)
	b.ST = []int64{at - 500}
	p := pushgroups.NewPush(pushgroups.ReplaceGroup, pushgroups.Sender{}, map[string]string{"job": "a"}, at)
	p.Add(&b)
	require.NoError(t, f.service.Apply(t.Context(), p))

	stored := &lastBatch{}
	repeater := pushgroups.New()
	repeater.Open(pushgroups.Options{Records: f, Appender: stored, Relabeler: f.ingest, Node: topology.Standalone{},
		Lookback: 5 * time.Minute, Clock: f.clock})
	f.clock.Advance(2 * interval)
	_, err := repeater.Repeat(t.Context())
	require.NoError(t, err)
	require.Equal(t, b.ST, stored.ST)
}

type lastBatch struct{ *model.Batch }

func (l *lastBatch) Append(_ context.Context, b *model.Batch) (model.AppendResult, error) {
	l.Batch = b
	return model.AppendResult{}, nil
}

func TestSamplesThatAreStoredOnce(t *testing.T) {
	f := newFixture(t)
	now := f.clock.Now().UnixMilli()
	f.push("PUT /metrics/job/a", fmt.Sprintf("timed 1 %d\ncurrent 1\n", now-1000))
	f.push(fmt.Sprint("PUT /metrics/job/b?timestamp=", now), "current 1\n")
	f.push("PUT /api/v1/import/prometheus/metrics/job/c", "current 1\n")
	f.expect(`count({__name__=~"timed|current"})`, "{} 4")

	f.repeatAfter(time.Hour)
	f.expect(`{__name__=~"timed|current"}`, `current{job="a"} 1`)
}

func TestFrequentPushesAreNotRepeated(t *testing.T) {
	f := newFixture(t)
	for range 60 {
		f.push("PUT /metrics/job/a", "m 1\n")
		f.repeatAfter(time.Second)
	}
	f.expect("count_over_time(m[1h])", `{job="a"} 60`)
	require.Len(t, f.Records("rules/push-groups/"), 1)
}

func TestFailedPushChangesOnlyValues(t *testing.T) {
	f := newFixture(t)
	by := sender{team: "a", selector: `{env!="prod"}`}
	f.pushAs(by, "PUT /metrics/job/a", "m 1\nother 1\n")
	pushed := fmt.Sprintf(`{job="a"} %v`, pushgroups.TimeValue(f.clock.Now().UnixMilli()))

	for _, c := range []struct{ body, want string }{
		{"m 2\nadded 2\nm{env=\"prod\"} 2\n", "2"},
		{"m 3\nadded{a=\"1\",a=\"2\"} 3\n", "3"},
		{"m 4\n" + numberedSeries("large", 10_000), "4"},
		{"m 5\nm 6\n", "4"}, // stores nothing
	} {
		f.repeatAfter(time.Minute)
		status, response := f.sendAs(by, "PUT /metrics/job/a", c.body)
		require.Equal(t, 400, status, response)

		f.repeatAfter(interval)
		f.expectLasting("m", `m{job="a"} `+c.want)
		f.expect("other", `other{job="a"} 1`)
		f.expect("added or large")
		f.expect("max_over_time(push_time_seconds[1h])", pushed)
	}

	// The group does not continue with the push of another sender.
	f.push("POST /api/v1/import/prometheus/metrics/job/a", "m 7\n")
	status, _ := f.sendAs(sender{team: "b", selector: `{env!="prod"}`}, "PUT /metrics/job/a", "m 8\nm{env=\"prod\"} 8\n")
	require.Equal(t, 400, status)
	f.repeatAfter(interval)
	f.expectLasting("m", `m{job="a"} 4`)
}

// The push is too large to remember the new value, so the group must stop repeating the previous one.
func TestOversizedPushRestoresNoValue(t *testing.T) {
	f := newFixture(t)
	f.push("PUT /metrics/job/a", "m 1\nother 1\n")
	status, _ := f.sendAs(sender{}, "POST /metrics/job/a", numberedSeries("large", 10_010)+"m 2\n")
	require.Equal(t, 400, status)

	f.repeatAfter(2 * interval)
	f.expect("m", `m{job="a"} 2`)
	f.expectLasting("other", `other{job="a"} 1`)
}

func TestPushTimeReplacesThatInTheBody(t *testing.T) {
	f := newFixture(t)
	f.push("PUT /metrics/job/a", "push_time_seconds 1\n")
	f.expectLasting("push_time_seconds > bool 1", `{job="a"} 1`)
}

func TestRejectedPushTimeIsNotRepeated(t *testing.T) {
	f := newFixture(t)
	f.rejectedName = pushgroups.TimeMetric
	status, response := f.sendAs(sender{}, "PUT /metrics/job/a", "m 1\n")
	require.Equal(t, 400, status)
	require.Contains(t, response, "stored without push_time_seconds")
	f.expectLasting(`{job="a"}`, `m{job="a"} 1`)
}

func TestPushTimeHasTheLabelsThatTheScopeRequires(t *testing.T) {
	f := newFixture(t)
	by := sender{team: "shop", selector: `{namespace=~"shop-.*", env!="prod"}`}
	f.pushAs(by, "PUT /metrics/job/a", "m{namespace=\"shop-eu\",env=\"test\",x=\"1\"} 1\n")
	f.expectLasting("sgn(push_time_seconds)", `{job="a", namespace="shop-eu"} 1`)

	const mixed = "m{namespace=\"shop-eu\"} 1\nm{namespace=\"shop-us\"} 1\n"
	for _, body := range []string{mixed, ""} {
		status, response := f.sendAs(by, "PUT /metrics/job/b", body)
		require.Equal(t, 400, status)
		require.Contains(t, response, "add /namespace/<value> to the path")
	}
	f.pushAs(by, "PUT /api/v1/import/prometheus/metrics/job/b", mixed)
	require.Len(t, f.Records("rules/push-groups/"), 1)

	f.pushAs(by, "DELETE /metrics/job/a", "")
	f.expectLasting("push_time_seconds")
}

func TestDeletionRemovesASeriesOnlyWithItsNewestSample(t *testing.T) {
	for name, tc := range map[string]struct {
		age, from, to time.Duration // before the deletion
		isRemoved     bool
	}{
		"ends two minutes ago":      {time.Hour, 2 * time.Hour, 2 * time.Minute, false},
		"ends before the last slot": {time.Hour, 2 * time.Hour, 2 * time.Second, false},
		"starts after it":           {time.Hour, 0, -time.Hour, false},
		"has only the last slot":    {time.Hour, 2 * time.Second, 0, true},
		"has the only sample":       {5 * time.Second, 6 * time.Second, 4 * time.Second, true},
		"ends before that sample":   {5 * time.Second, time.Hour, 6 * time.Second, false},
	} {
		f := newFixture(t)
		f.push("PUT /metrics/job/a", "m 1\n")
		f.repeatAfter(tc.age)

		now := f.clock.Now()
		selectors := [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "job", "a")}}
		require.NoError(t, f.service.RemoveSeries(t.Context(), selectors, now.Add(-tc.from).UnixMilli(), now.Add(-tc.to).UnixMilli()))
		require.Equal(t, tc.isRemoved, len(f.Records("rules/push-groups/")) == 0, name)
	}
}

// upgradingCluster is a cluster whose members the test upgrades.
type upgradingCluster struct {
	topology.Standalone
	all, anyLacks bool
}

func (c *upgradingCluster) NodeName() string                       { return "n1" }
func (c *upgradingCluster) PushGroupSupport() (all, anyLacks bool) { return c.all, c.anyLacks }

func TestGroupsRequireAllMembers(t *testing.T) {
	c := &upgradingCluster{}
	f := newNodeFixture(t, c)

	for _, step := range []struct {
		name                 string
		all, anyLacks, keeps bool
	}{
		{"an old member", false, true, false},
		{"it is down", false, false, false},
		{"it is upgraded", true, false, true},
		{"it is down after its upgrade", false, false, true},
		{"it is rolled back", false, true, false},
		{"it is down after its rollback", false, false, false},
	} {
		t.Log(step.name)
		c.all = step.all
		c.anyLacks = step.anyLacks
		f.repeatAfter(10 * time.Minute)
		if step.anyLacks {
			require.Empty(t, f.Records("rules/push-groups/"))
		}

		job := strings.ReplaceAll(step.name, " ", "_")
		f.push("PUT /metrics/job/"+job, "m 1\n")
		expr := fmt.Sprintf("count(m{job=%q})", job)
		f.expect(expr, "{} 1")
		f.repeatAfter(10 * time.Minute)
		if step.keeps {
			f.expect(expr, "{} 1")
		} else {
			f.expect("m")
		}
	}
}

func TestGroupsOfARemovedTeamStop(t *testing.T) {
	f := newFixture(t)
	f.pushAs(tenant("a", "x"), "PUT /metrics/job/j", "m 1\n")
	f.pushAs(tenant("b", "y"), "PUT /metrics/job/j", "m 2\n")
	f.removedTeam = "a"
	f.repeatAfter(10 * time.Minute)
	f.expect("m", `m{job="j", tenant="y"} 2`)
}

func TestLastPushOfASharedSeriesWins(t *testing.T) {
	f := newFixture(t)
	f.push("PUT /metrics/job/a", "m{x=\"1\"} 1\n")
	f.push("PUT /metrics/job/a/x/1", "m 2\n")
	f.push("POST /metrics/job/a", "other 1\n")
	f.expectLasting("m", `m{job="a", x="1"} 2`)
	f.push("POST /metrics/job/a", "m{x=\"1\"} 3\n")
	f.expectLasting("m", `m{job="a", x="1"} 3`)
}

func TestNewGroupsDoNotReadOtherGroups(t *testing.T) {
	f := newFixture(t)
	for i := range 20 {
		f.push(fmt.Sprint("PUT /metrics/job/", i), "m 1\n")
	}
	require.Equal(t, 1, f.scans)
}

func TestRepeatAndListDoNotRetainDecodedGroups(t *testing.T) {
	const groups, groupBytes = 24, 500 << 10
	f := newFixture(t)
	body := numberedSeries(strings.Repeat("m", 1000), 500)
	for i := range groups {
		f.push(fmt.Sprint("PUT /metrics/job/", i), body)
	}
	memory := func() (m runtime.MemStats) {
		runtime.GC()
		runtime.GC() // The second one empties the pools.
		runtime.ReadMemStats(&m)
		return m
	}

	before := memory()
	listed, err := f.service.Routes()[0].Data(t.Context(), routing.Params{})
	require.NoError(t, err)
	require.Len(t, listed, groups)
	require.Less(t, memory().TotalAlloc-before.TotalAlloc, uint64(groups*groupBytes/4))

	f.beforeAppend = func() {
		f.beforeAppend = nil
		require.Less(t, memory().HeapAlloc, before.HeapAlloc+groups*groupBytes/2)
	}
	f.repeatAfter(time.Minute)
	require.Nil(t, f.beforeAppend)
}

func numberedSeries(name string, n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, "%s{i=\"%d\"} 1\n", name, i)
	}
	return text.String()
}

func TestSendersChangeOnlyTheirOwnGroups(t *testing.T) {
	f := newFixture(t)
	a := sender{team: "a", selector: `{__name__=~"a_.*|shared"}`}
	b := sender{team: "b", selector: `{__name__=~".*"}`}
	f.pushAs(a, "PUT /metrics/job/j", "a_rows 1\n")
	f.pushAs(b, "PUT /metrics/job/j", "b_rows 2\n")
	f.pushAs(b, "DELETE /metrics/job/j", "")
	f.expectLasting(`{__name__=~"._rows"}`, `a_rows{job="j"} 1`)

	status, _ := f.sendAs(a, "PUT /metrics/job/j", "b_rows 3\n")
	require.Equal(t, 400, status)
	f.expectLasting(`{__name__=~"._rows"}`, `a_rows{job="j"} 1`)

	// The group survives a change of its team's scope, and the operator can delete it.
	a.selector = `{__name__=~"a_.*"}`
	f.pushAs(a, "PUT /metrics/job/j", "a_size 4\n")
	f.expectLasting(`{__name__=~"a_.*"}`, `a_size{job="j"} 4`)
	f.push("DELETE /metrics/job/j", "")
	f.expectLasting(`{job="j"}`)

	// A team does not take over series of the operator that are outside its scope.
	f.push("PUT /metrics/job/j", "own 5\n")
	f.pushAs(a, "DELETE /metrics/job/j", "")
	f.expectLasting("own", `own{job="j"} 5`)
}

func tenant(team, name string) sender {
	return sender{team: team, tenant: name, selector: fmt.Sprintf("{tenant=%q}", name)}
}

func TestTenantsHaveTheirOwnGroups(t *testing.T) {
	f := newFixture(t)
	f.pushAs(tenant("", "x"), "PUT /metrics/job/j", "m 1\n")
	f.pushAs(tenant("", "y"), "PUT /metrics/job/j", "m 2\n")
	f.pushAs(tenant("", "y"), "DELETE /metrics/job/j/tenant/x", "")
	f.expectLasting("m", `m{job="j", tenant="x"} 1`, `m{job="j", tenant="y"} 2`)

	f.push("DELETE /metrics/job/j/tenant/x", "")
	f.expectLasting("m", `m{job="j", tenant="y"} 2`)
}

func TestRepeatsFollowRelabelingAndDeletions(t *testing.T) {
	f := newFixture(t)
	f.push("PUT /metrics/job/a", "kept 1\ndropped 1\ndeleted 1\n")
	drop := relabel.DefaultRelabelConfig
	drop.Action = relabel.Drop
	drop.SourceLabels = append(drop.SourceLabels, "__name__")
	drop.Regex = relabel.MustNewRegexp("dropped")
	f.ingest.SetRelabeling([]*relabel.Config{&drop}, 1<<20)

	named := func(name string) [][]*labels.Matcher {
		return [][]*labels.Matcher{{labels.MustNewMatcher(labels.MatchEqual, "__name__", name)}}
	}
	f.clock.Advance(time.Hour)
	require.NoError(t, f.service.RemoveSeries(t.Context(), named("deleted"), math.MinInt64, math.MaxInt64))
	require.NoError(t, f.service.RemoveSeries(t.Context(), named("kept"), math.MinInt64, f.clock.Now().Add(-10*time.Minute).UnixMilli()))

	f.repeatAfter(interval)
	f.expect(`{__name__=~"kept|dropped|deleted"}`, `kept{job="a"} 1`)
}

//tier:long
func TestLimits(t *testing.T) {
	f := newFixture(t)
	rejects := func(by sender, request, body, reason string) {
		t.Helper()
		status, response := f.sendAs(by, request, body)
		require.Equal(t, 400, status)
		require.Contains(t, response, reason)
	}

	first := tenant("a", "x")
	rejects(first, "PUT /metrics/job/0", numberedSeries("m", 10_001), "a group can have 10000 series")
	full := numberedSeries("m", 10_000)
	for i := range 10 {
		f.pushAs(first, fmt.Sprint("PUT /metrics/job/", i), full)
	}
	rejects(first, "PUT /metrics/job/new", "once 1\n", "this sender can have 100000 series")
	f.expect("count(once)", "{} 1")
	f.repeatAfter(0) // recomputes the usage from the records
	rejects(first, "PUT /metrics/job/new", "once 1\n", "this sender can have 100000 series")

	// Existing groups, other tenants and other teams are not affected, and a deletion frees its part.
	f.pushAs(tenant("a", "y"), "PUT /metrics/job/new", "m 1\n")
	f.pushAs(tenant("b", "x"), "PUT /metrics/job/other", "m 1\n")
	f.pushAs(first, "PUT /metrics/job/0", full)
	f.pushAs(first, "DELETE /metrics/job/0", "")
	f.pushAs(first, "PUT /metrics/job/new", "m 1\n")
}
