package senders

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/model/value"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/rules"
	"github.com/strandline-db/strandline/shard/model"
	"github.com/strandline-db/strandline/shard/model/scope"
	"github.com/strandline-db/strandline/wal/clock"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the results in testdata")

// TestScenarios runs the files in testdata on one node and on three, which must report the same senders within 20 seconds of each
// other. A line is a comment, a command, or a change of the reported senders during the preceding command, which starts with ">".
// The commands are:
//
//	reset                       start with no senders and no records
//	start NAME [OPTION...]      start or replace an agent; see world.start
//	stop|end NAME               stop it without or with stale markers
//	cut|reconnect NAME          make it keep its samples, or send them at twice their rate
//	run D                       let the time pass
//	churn D COUNT LABEL         replace the oldest of some agents that differ in a label every minute
//	outage D | restart D        make the storage unavailable, or stop all nodes
//	dismiss                     dismiss all silent senders
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)

	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			want, err := os.ReadFile(file)
			require.NoError(t, err)

			got, standalone := play(t, string(want), 1)
			if *rewrite {
				require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
				return
			}
			require.Equal(t, string(want), got)

			text, clustered := play(t, string(want), 3)
			require.Len(t, clustered, len(standalone), text)
			for i, c := range clustered {
				require.Equal(t, standalone[i].senders, c.senders)
				require.LessOrEqual(t, (c.at - standalone[i].at).Abs(), 20*time.Second, text)
			}
		})
	}
}

// change is a new list of reported senders.
type change struct {
	at      time.Duration
	senders string
}

func play(t *testing.T, text string, nodes int) (_ string, all []change) {
	var out strings.Builder
	var w *world
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, ">") {
			continue
		}
		out.WriteString(line)

		switch words := strings.Fields(line); {
		case len(words) == 0 || words[0] == "#":
		case words[0] == "reset":
			w = newWorld(t, nodes)
		default:
			w.do(words)
			for _, c := range w.changes {
				fmt.Fprintf(&out, "> %v %s\n", c.at, cmp.Or(c.senders, "none"))
			}
			all = append(all, w.changes...)
			w.changes = nil
		}
	}
	return out.String(), all
}

// memoryRecords implements model.RecordStore.
type memoryRecords struct {
	byKey map[string]model.Record
	rev   uint64
}

func (m *memoryRecords) ChangeRecords(_ context.Context, c *model.RecordChange) error {
	if err := c.Validate(); err != nil {
		return err
	}
	if slices.ContainsFunc(c.Guards, func(g model.Guard) bool { return m.byKey[g.Key].Rev != g.Rev }) {
		return model.ErrConflict
	}

	m.rev++
	for _, change := range c.Changes {
		m.byKey[change.Key] = model.Record{Key: change.Key, Value: change.Value, Rev: m.rev}
		if change.Delete {
			delete(m.byKey, change.Key)
		}
	}
	return nil
}

func (m *memoryRecords) Records(prefix string) (list []model.Record) {
	for _, key := range slices.Sorted(maps.Keys(m.byKey)) {
		if strings.HasPrefix(key, prefix) {
			list = append(list, m.byKey[key])
		}
	}
	return list
}

const (
	replicaLabel = "__replica__"
	// readWindow is the age of the oldest samples that the rules read from the series up, by default.
	readWindow = 16 * time.Minute
)

// world has some nodes with shared storage, and the agents that write to them in turn.
type world struct {
	t       *testing.T
	clock   *clock.Manual
	began   time.Time
	records *memoryRecords
	stored  map[uint64]rules.Target

	nodes       []*Service
	watches     []watch
	isDown      bool
	recoveredAt time.Time

	agents   map[string]*agent
	requests int
	started  uint64 // agents
	reported string
	changes  []change
}

type agent struct {
	client        client
	scope         *scope.Scope
	targets       []labels.Labels
	interval, lag time.Duration
	next          time.Time // the first scrape that it has not sent
	perRequest    int       // targets
	connection    uint64
	isCut         bool
	isUnobserved  bool
}

func newWorld(t *testing.T, nodes int) *world {
	began := time.Unix(1e9, 0)
	w := &world{t: t, clock: clock.NewManual(began), began: began, records: &memoryRecords{byKey: map[string]model.Record{}}}
	w.stored = map[uint64]rules.Target{}
	w.agents = map[string]*agent{}
	w.startNodes(nodes)
	return w
}

func (w *world) startNodes(count int) {
	w.nodes = nil
	w.watches = nil
	for range count {
		s := New(replicaLabel, w.clock, slog.New(slog.DiscardHandler))
		s.Open(Storage{
			Records:     w.records,
			Targets:     func() (Targets, bool) { return w, !w.isDown },
			RecoveredAt: func(time.Time) time.Time { return w.recoveredAt },
		})
		w.nodes = append(w.nodes, s)
		w.watches = append(w.watches, watch{since: w.clock.Now()})
	}
}

// Lookup implements Targets.
func (w *world) Lookup(id uint64) (rules.Target, bool) {
	t, ok := w.stored[id]
	age := w.clock.Now().Sub(t.Last)
	if !ok || age > readWindow {
		return rules.Target{}, false
	}

	isLate := t.Labels.Has("late")
	t.Silent = !t.Ended && !isLate && age > 2*t.Interval && age < 10*time.Minute
	return t, true
}

// All implements Targets.
func (w *world) All() iter.Seq[rules.Target] {
	return func(yield func(rules.Target) bool) {
		for id := range w.stored {
			if t, ok := w.Lookup(id); ok && !yield(t) {
				return
			}
		}
	}
}

func (w *world) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	require.NoError(w.t, err)
	return d
}

func (w *world) number(text string) int {
	n, err := strconv.Atoi(text)
	require.NoError(w.t, err)
	return n
}

func (w *world) do(words []string) {
	switch words[0] {
	case "start":
		w.start(words[1], words[2:]...)
	case "end":
		w.send(w.agents[words[1]], w.clock.Now(), math.Float64frombits(value.StaleNaN))
		fallthrough
	case "stop":
		delete(w.agents, words[1])
	case "cut", "reconnect":
		w.agents[words[1]].isCut = words[0] == "cut"
	case "run":
		w.run(w.duration(words[1]))
	case "churn":
		w.churn(w.duration(words[1]), w.number(words[2]), words[3])
	case "outage", "restart":
		w.isDown = true
		w.run(w.duration(words[1]))
		w.isDown = false
		w.recoveredAt = w.clock.Now()
		if words[0] == "restart" {
			w.startNodes(len(w.nodes))
		}
	case "dismiss":
		for _, r := range w.nodes[0].reported() {
			require.NoError(w.t, w.nodes[0].dismissFor(w.t.Context(), w.t.Context(), strings.TrimPrefix(r.Key, keyPrefix)))
		}
	default:
		w.t.Fatalf("unknown command %q", words)
	}
}

// start accepts external labels as NAME:VALUE, and these options as NAME=VALUE: jobs, targets (per job), host (the prefix of their
// instances), own (a label with another value for each), batch (targets per request), interval, lag, credential, team, scope, proxy (it
// shares one connection with others), and unobserved (it uses the import route, or a node of an earlier release).
func (w *world) start(name string, words ...string) {
	options := map[string]string{"jobs": "node", "targets": "2", "host": "h", "batch": "100", "interval": "15s", "lag": "0s"}
	external := labels.NewBuilder(labels.FromStrings("__name__", upMetric))
	for _, word := range words {
		if key, v, isOption := strings.Cut(word, "="); isOption {
			options[key] = v
		} else {
			key, v, _ = strings.Cut(word, ":")
			external.Set(key, v)
		}
	}

	a := &agent{client: client{Team: options["team"], Credential: options["credential"]}, isUnobserved: options["unobserved"] != ""}
	a.interval = w.duration(options["interval"])
	a.lag = w.duration(options["lag"])
	a.next = w.clock.Now().Add(-a.lag)
	a.perRequest = w.number(options["batch"])

	w.started++
	if options["proxy"] == "" {
		a.connection = w.started
	}

	var err error
	a.scope, err = scope.FromString(options["scope"])
	require.NoError(w.t, err)

	for job := range strings.SplitSeq(options["jobs"], ",") {
		for i := range w.number(options["targets"]) {
			external.Set("job", job).Set("instance", fmt.Sprint(options["host"], i))
			if options["own"] != "" {
				external.Set(options["own"], fmt.Sprint(i))
			}
			a.targets = append(a.targets, external.Labels())
		}
	}
	w.agents[name] = a
}

func (w *world) churn(d time.Duration, count int, label string) {
	for i := range int(d.Minutes()) {
		w.start(fmt.Sprint("churn", i%count), fmt.Sprint(label, ":p", i), "jobs=app", "targets=1")
		w.run(time.Minute)
	}
}

func (w *world) run(d time.Duration) {
	for end := w.clock.Now().Add(d); w.clock.Now().Before(end); {
		for _, name := range slices.Sorted(maps.Keys(w.agents)) {
			w.sendDue(w.agents[name])
		}
		w.clock.Advance(reviewInterval)

		for i, node := range w.nodes {
			require.NoError(w.t, node.review(w.t.Context(), &w.watches[i]))
		}
		w.noteChange()
	}
}

// sendDue sends at most one scrape, so that a backlog takes half as long as it has grown.
func (w *world) sendDue(a *agent) {
	if !a.isCut && !w.isDown && !w.clock.Now().Before(a.next.Add(a.lag)) {
		w.send(a, a.next, 1)
		a.next = a.next.Add(a.interval)
	}
}

func (w *world) send(a *agent, at time.Time, v float64) {
	for targets := range slices.Chunk(a.targets, a.perRequest) {
		b := &model.Batch{}
		for _, ls := range targets {
			b.Add(ls, at, v)
			merged := labels.NewBuilder(ls).Del(replicaLabel).Labels()
			if !at.Before(w.stored[merged.Hash()].Last) {
				w.stored[merged.Hash()] = rules.Target{Labels: merged, Last: at, Interval: a.interval, Ended: value.IsStaleNaN(v)}
			}
		}

		w.requests++
		if !a.isUnobserved {
			w.nodes[w.requests%len(w.nodes)].Observe(a.client.Team, a.client.Credential, a.scope, a.connection, b, nil)
		}
	}
}

func (w *world) noteChange() {
	var list []string
	for _, row := range w.nodes[0].reported() {
		r := row.Value
		list = append(list, fmt.Sprintf("%s%s targets=%d", r.Credential, r.Labels, r.Silence.Targets))
	}
	slices.Sort(list)

	if text := strings.Join(list, "; "); text != w.reported {
		w.reported = text
		w.changes = append(w.changes, change{at: w.clock.Now().Sub(w.began), senders: text})
	}
}
