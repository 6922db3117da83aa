package scrapeloop

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/discovery"
	"github.com/prometheus/prometheus/discovery/targetgroup"
	"github.com/prometheus/prometheus/model/histogram"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/prometheus/prometheus/scrape"
	"github.com/prometheus/prometheus/tsdb"
	"github.com/prometheus/prometheus/tsdb/chunkenc"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/scrapepage"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/temporality"
)

var seeds = flag.Uint64("seeds", 50, "number of scenarios of TestSameAsPrometheus")

const (
	interval = 10 * time.Second
	rounds   = 30 // intervals of a scenario
	// calmRounds is the number of intervals after a reload in which the target exposes the same series. Prometheus writes its
	// stale markers only after them, and its storage rejects those of the series that have returned.
	calmRounds = 3
	stale      = "stale"
)

// contents is what a storage has.
type contents struct {
	samples   map[string]map[int64]string // by series and time
	exemplars map[string]bool
}

func newContents() contents {
	return contents{samples: map[string]map[int64]string{}, exemplars: map[string]bool{}}
}

func (c contents) add(series labels.Labels, t, start int64, v float64, h *histogram.FloatHistogram) {
	text := fmt.Sprintf("%v (%x)", v, math.Float64bits(v))
	if h != nil {
		v = h.Sum
		text = fmt.Sprint(h.Schema, h.Copy().Compact(0))
	}
	if start != 0 {
		text += fmt.Sprint(" since ", start)
	}
	if value.IsStaleNaN(v) {
		text = stale
	}
	if c.samples[series.String()] == nil {
		c.samples[series.String()] = map[int64]string{}
	}
	c.samples[series.String()][t] = text
}

func (c contents) addExemplar(series, exemplar labels.Labels, t int64, v float64) {
	c.exemplars[fmt.Sprint(series, exemplar, t, v)] = true
}

// lines returns one sorted line per sample.
func (c contents) lines() (lines []string) {
	for series, samples := range c.samples {
		for t, v := range samples {
			lines = append(lines, fmt.Sprintf("%d %.300s %s", t, series, v))
		}
	}
	slices.Sort(lines)
	return lines
}

// memoryStorage stores the scrapes of one target. As in Strandline, the last write of a timestamp wins.
type memoryStorage struct {
	sync.Mutex // orders the scrapes and the checks between them
	contents
	pages  *scrapepage.Pool
	table  *scrapepage.Table
	list   scrapepage.List
	due    time.Time
	err    error   // of the last scrape
	tooNew []int64 // times of the scrapes that have dropped samples from the future
}

func (s *memoryStorage) Begin(_ *Target, due time.Time) Transaction {
	s.Lock()
	defer s.Unlock()
	s.due = due
	return s
}

func (s *memoryStorage) Time() time.Time     { return s.due }
func (s *memoryStorage) Reserve(int64) error { return nil }

func (s *memoryStorage) Skip(*scrapepage.Result) bool { return false }

func (s *memoryStorage) Commit(r *scrapepage.Result) {
	s.Lock()
	defer s.Unlock()
	s.err = r.Err
	if r.TooNew > 0 {
		s.tooNew = append(s.tooNew, r.Time)
	}
	b := s.pages.NewBatch(r.Samples())
	defer b.Release()
	s.table.Resolve(&s.list, r, b)
	for _, entry := range b.Series {
		series := model.KeyLabels(entry.Key)
		for i := entry.From; i < entry.To; i++ {
			s.add(series, b.T[i], temporality.Start(b.StartAt(i)), b.V[i], nil)
		}
		for _, h := range b.Hist[entry.HFrom:entry.HTo] {
			if h.H != nil {
				h.FH = h.H.ToFloat(nil)
			}
			s.add(series, h.T, temporality.Start(h.ST), 0, h.FH)
		}
		for _, e := range b.Exemplars[entry.EFrom:entry.ETo] {
			s.addExemplar(series, model.KeyLabels(e.Labels), e.T, e.Value)
		}
	}
	s.table.Stored(&s.list, b)
}

// byInstance gives the target with the instance "main" a memoryStorage, and discards the scrapes of the others.
type byInstance struct{ main *memoryStorage }

func (byInstance) Missed(*Target, int) {}

func (b byInstance) Begin(target *Target, due time.Time) Transaction {
	if target.GetValue("instance") == "main" {
		return b.main.Begin(target, due)
	}
	return &memoryStorage{contents: newContents(), pages: b.main.pages, table: scrapepage.NewTable(), due: due}
}

// pipeListener is a network in memory, with which virtual time works.
type pipeListener struct {
	net.Listener
	connections chan net.Conn
}

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l.connections; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error {
	close(l.connections)
	return nil
}

func (l pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	l.connections <- server
	return client, nil
}

// scenario runs Prometheus' scrape manager with its own storage and a Manager, on the same responses and in virtual time.
type scenario struct {
	t       *testing.T
	seed    uint64
	theirs  *scrape.Manager
	updates chan map[string][]*targetgroup.Group
	head    *tsdb.Head
	ours    *Manager
	storage *memoryStorage
	client  *http.Client

	mu struct {
		sync.Mutex
		round    int
		reloaded []int               // the rounds that start with a reload
		requests map[string][]string // by user agent
	}
}

func startScenario(t *testing.T, seed uint64) *scenario {
	s := &scenario{t: t, seed: seed, updates: make(chan map[string][]*targetgroup.Group)}
	s.mu.requests = map[string][]string{}
	listener := pipeListener{connections: make(chan net.Conn)}
	server := &http.Server{Handler: s}
	go func() { _ = server.Serve(listener) }() // returns when the server is closed
	dial := commonconfig.WithDialContextFunc(listener.dial)

	var err error
	headOptions := tsdb.DefaultHeadOptions()
	headOptions.ChunkDirRoot = t.TempDir()
	headOptions.StripeSize = 16
	headOptions.EnableExemplarStorage = true
	headOptions.MaxExemplars.Store(5000)
	headOptions.EnableSTStorage.Store(true)
	headOptions.EnableHistogramSTEncoding.Store(true)
	headOptions.FloatChunkEncoding.Store(uint32(chunkenc.EncXOR2))
	s.head, err = tsdb.NewHead(nil, nil, nil, nil, headOptions, nil)
	require.NoError(t, err)
	require.NoError(t, s.head.Init(0))
	options := &scrape.Options{DiscoveryReloadOnStartup: true, ParseST: true, HTTPClientOptions: []commonconfig.HTTPClientOption{dial}}
	*(*string)(reflect.ValueOf(options).Elem().FieldByName("fqdn").Addr().UnsafePointer()) = "host"
	s.theirs, err = scrape.NewManager(options, nil, nil, nil, s.head, prometheus.NewRegistry())
	require.NoError(t, err)
	go func() { _ = s.theirs.Run(s.updates) }() // never fails

	s.storage = &memoryStorage{contents: newContents(), pages: scrapepage.NewPool(math.MaxInt64), table: scrapepage.NewTable()}
	s.client, err = commonconfig.NewClientFromConfig(commonconfig.DefaultHTTPClientConfig, "test", dial)
	require.NoError(t, err)
	s.ours, err = New(t.Context(), Options{Storage: byInstance{s.storage}, Pages: s.storage.pages, UserAgent: "ours", Host: "host",
		Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry()})
	require.NoError(t, err)
	t.Cleanup(func() {
		s.ours.Wait()
		s.theirs.Stop()
		require.NoError(t, server.Close())
		require.NoError(t, s.head.Close())
	})
	return s
}

// ServeHTTP generates a response from the seed and the time, so that both scrapers receive the same one.
func (s *scenario) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Host != "main" {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	s.mu.Lock()
	agent := r.UserAgent()
	r.Header.Del("User-Agent")
	s.mu.requests[agent] = append(s.mu.requests[agent], fmt.Sprint(time.Now(), r.URL, r.Header))
	variant := s.mu.round
	reloaded := s.mu.reloaded[len(s.mu.reloaded)-1]
	calm := variant < reloaded+calmRounds
	s.mu.Unlock()
	if calm {
		variant = reloaded
	}
	page{generator{rand.New(rand.NewPCG(s.seed, uint64(variant)))}, time.Now(), calm}.serve(w, r)
}

// apply gives both scrapers a job with the given options.
func (s *scenario) apply(options string) {
	load := func(rules string) (*config.Config, map[string][]*targetgroup.Group) {
		c, err := config.Load(`
global: {external_labels: {cluster: a}}
scrape_configs:
- job_name: "a job"
  scrape_interval: 10s
  scrape_timeout: 1ms
  params: {module: [a, b]}
  static_configs: [{targets: [main, main, other, dropped], labels: {zone: z}}]
  relabel_configs: [{source_labels: [__address__], regex: dropped, action: drop}`+rules+"]"+options, slog.New(slog.DiscardHandler))
		require.NoError(s.t, err, options)
		return c, map[string][]*targetgroup.Group{"a job": c.ScrapeConfigs[0].ServiceDiscoveryConfigs[0].(discovery.StaticConfig)}
	}
	c, groups := load("")
	client := func(string) (*http.Client, error) { return s.client, nil }
	s.ours.Apply(map[string]Job{"a job": {Config: c.ScrapeConfigs[0], Client: client}}, c.GlobalConfig.ExternalLabels)
	s.ours.Sync(groups)

	// Earlier releases ran Prometheus' manager with these labels, so this also compares the schedule with theirs.
	rules := ", {target_label: __strandline_job__, replacement: a+job}"
	if c.ScrapeConfigs[0].TrackTimestampsStaleness {
		rules += `, {target_label: __track_timestamps_staleness__, replacement: "true"}`
	}
	c, groups = load(rules)
	require.NoError(s.t, s.theirs.ApplyConfig(c))
	s.updates <- groups
}

// compareTargets compares what the targets API reports.
func (s *scenario) compareTargets(reloaded bool) {
	s.storage.Lock()
	defer s.storage.Unlock()
	t := s.t
	t.Logf("%d: %v of %v lines are new; error: %.100v", s.storage.due.UnixMilli(), s.lastSample("scrape_series_added"),
		s.lastSample("scrape_samples_scraped"), s.storage.err)
	require.Equal(t, s.theirs.TargetsDroppedCounts(), s.ours.DroppedCounts())
	theirs, ours := s.theirs.TargetsActive()["a job"], s.ours.Active()["a job"]
	require.Len(t, ours, len(theirs))
	for _, got := range ours {
		want := theirs[slices.IndexFunc(theirs, func(target *scrape.Target) bool { return target.String() == got.String() })]
		withoutRemedy, _, _ := strings.Cut(fmt.Sprint(got.LastError()), "; raise ")
		require.Equal(t, fmt.Sprintf("%.*v", MaxErrorLength, want.LastError()), withoutRemedy)
		require.Equal(t, want.Health(), got.Health())
		require.Equal(t, want.LastScrape().UnixNano(), got.LastScrape().UnixNano())
		switch {
		case want.Health() != scrape.HealthGood || s.lastSample("scrape_samples_scraped") == 0: // Prometheus expires no metadata then
		case reloaded: // Prometheus discards the metadata after more kinds of changes
			for _, m := range want.ListMetadata() {
				same, _ := got.GetMetadata(m.MetricFamily)
				require.True(t, m.Help == "" || m.Help == same.Help, m)
				require.True(t, m.Type == "unknown" || m.Type == same.Type, m)
			}
		default:
			require.ElementsMatch(t, want.ListMetadata(), got.ListMetadata())
			require.Equal(t, want.SizeMetadata(), got.SizeMetadata())
		}
	}
}

func reportSeries(name string) string {
	return labels.FromStrings("__name__", name, "instance", "main", "job", "a job", "zone", "z").String()
}

// reportValue returns a value of one of the series that describe a scrape.
func (s *scenario) reportValue(name string, t int64) (v float64) {
	_, _ = fmt.Sscan(s.storage.samples[reportSeries(name)][t], &v) // 0 if there is no sample
	return v
}

func (s *scenario) lastSample(name string) float64 {
	return s.reportValue(name, s.storage.due.UnixMilli())
}

// theirContents returns what Prometheus has stored for the main target.
func (s *scenario) theirContents() contents {
	t, c := s.t, newContents()
	matcher := labels.MustNewMatcher(labels.MatchNotEqual, "__name__", "")
	isMain := func(ls labels.Labels) bool { return ls.Get("instance") != "other" || ls.Has("id") }
	querier, err := tsdb.NewBlockQuerier(s.head, math.MinInt64, math.MaxInt64)
	require.NoError(t, err)
	defer querier.Close()
	set := querier.Select(t.Context(), false, nil, matcher)
	for set.Next() {
		it := set.At().Iterator(nil)
		for kind := it.Next(); kind != chunkenc.ValNone && isMain(set.At().Labels()); kind = it.Next() {
			if kind == chunkenc.ValFloat {
				at, v := it.At()
				c.add(set.At().Labels(), at, it.AtST(), v, nil)
			} else {
				at, h := it.AtFloatHistogram(nil)
				c.add(set.At().Labels(), at, it.AtST(), 0, h)
			}
		}
	}
	require.NoError(t, set.Err())
	exemplars, err := s.head.ExemplarQuerier(t.Context())
	require.NoError(t, err)
	results, err := exemplars.Select(math.MinInt64, math.MaxInt64, []*labels.Matcher{matcher})
	require.NoError(t, err)
	for _, r := range results {
		for _, e := range r.Exemplars {
			c.addExemplar(r.SeriesLabels, e.Labels, e.Ts, e.Value)
		}
	}
	return c
}

// removeKnownDifferences checks and removes the differences that the documentation of package scrapepage lists.
func (s *scenario) removeKnownDifferences(theirs contents) {
	ours, step := s.storage.contents, interval.Milliseconds()
	var failedWhileParsing, skipped []int64
	linesDiffer := false
	for round, t := range slices.Sorted(maps.Keys(ours.samples[reportSeries("scrape_samples_scraped")])) {
		if round > 0 && slices.Contains(s.mu.reloaded, round) {
			linesDiffer = true // Prometheus forgets its lines after more kinds of changes
			removeOvertakenMarkers(ours, theirs, t)
		}
		if linesDiffer {
			skipped = append(skipped, t)
		}
		if s.reportValue("scrape_samples_scraped", t) > 0 {
			failed := s.reportValue("up", t) == 0
			linesDiffer = failed || linesDiffer && slices.Contains(s.storage.tooNew, t) // such samples keep a line, but add none
			if failed {
				failedWhileParsing = append(failedWhileParsing, t)
			}
		}
	}
	for _, t := range skipped {
		delete(ours.samples[reportSeries("scrape_series_added")], t)
		delete(theirs.samples[reportSeries("scrape_series_added")], t)
	}
	for _, t := range failedWhileParsing {
		for series, samples := range ours.samples {
			isReport := strings.Contains(series, `"scrape_`) || series == reportSeries("up")
			previous := samples[t-step]
			require.True(s.t, isReport || samples[t] == "" || samples[t] == stale, "a failed scrape has stored %s", series)
			if samples[t] == stale {
				require.NotEqual(s.t, stale, previous, series)
				delete(samples, t)
			} else {
				require.NotEqual(s.t, stale, theirs.samples[series][t], "%s has no stale marker", series)
			}
		}
		for _, samples := range theirs.samples {
			maps.DeleteFunc(samples, func(at int64, v string) bool { return v == stale && (at == t || at == t+step) })
		}
	}
}

// removeOvertakenMarkers removes the stale markers of the first scrape after a reload that Prometheus writes too late. They
// are for series that continue with timestamps.
func removeOvertakenMarkers(ours, theirs contents, t int64) {
	for series, samples := range ours.samples {
		if samples[t] == stale && theirs.samples[series][t] == "" && samples[t-time.Second.Milliseconds()] != "" {
			delete(samples, t)
		}
	}
}

// TestSameAsPrometheus compares the requests, samples, starts, stale markers, exemplars, metadata and errors of both scrapers.
//
//tier:long
func TestSameAsPrometheus(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runScenario(t, seed) })
		})
	}
}

func runScenario(t *testing.T, seed uint64) {
	s, g := startScenario(t, seed), generator{rand.New(rand.NewPCG(seed, math.MaxUint64))}
	fixed := g.fixedOptions()
	for round := range rounds {
		reload := round == 0 || round%10 == 0 && g.oneIn(2)
		s.mu.Lock()
		s.mu.round = round
		if reload {
			s.mu.reloaded = append(s.mu.reloaded, round)
		}
		s.mu.Unlock()
		if reload {
			options := fixed + g.reloadedOptions()
			t.Log(round, options)
			s.apply(options)
		}
		time.Sleep(interval)
		synctest.Wait()
		s.compareTargets(len(s.mu.reloaded) > 1)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.storage.Lock()
	defer s.storage.Unlock()
	require.Equal(t, s.mu.requests[scrape.UserAgent], s.mu.requests["ours"])
	theirs := s.theirContents()
	s.removeKnownDifferences(theirs)
	requireSameLines(t, theirs.lines(), s.storage.lines())
	requireSameLines(t, slices.Sorted(maps.Keys(theirs.exemplars)), slices.Sorted(maps.Keys(s.storage.exemplars)))
}

// requireSameLines compares sorted lists, and prints only their differences.
func requireSameLines(t *testing.T, theirs, ours []string) {
	t.Helper()
	missingIn := func(list, other []string) string {
		missing := slices.DeleteFunc(slices.Clone(other), func(line string) bool {
			_, found := slices.BinarySearch(list, line)
			return found
		})
		return strings.Join(missing[:min(len(missing), 5)], "\n")
	}
	if !slices.Equal(theirs, ours) {
		t.Fatalf("only in Prometheus:\n%s\nonly here:\n%s", missingIn(ours, theirs), missingIn(theirs, ours))
	}
}
