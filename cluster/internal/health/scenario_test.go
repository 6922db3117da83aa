package health

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the results in testdata")

// TestScenarios runs the files in testdata. Each line is a comment, a command of world.run, or the result of
// the preceding command, which starts with ">".
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			want, err := os.ReadFile(file)
			require.NoError(t, err)
			var got strings.Builder
			w := &world{t: t}
			for line := range strings.Lines(string(want)) {
				if strings.HasPrefix(line, ">") {
					continue
				}
				got.WriteString(line)
				if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
					for _, result := range w.run(words[0], words[1:]) {
						got.WriteString("> " + result + "\n")
					}
				}
			}
			if *rewrite {
				require.NoError(t, os.WriteFile(file, []byte(got.String()), 0o644))
				return
			}
			require.Equal(t, string(want), got.String())
		})
	}
}

// world is a cluster with faults, and the decisions of each of its nodes.
type world struct {
	t         *testing.T
	now       time.Time
	nodes     []string
	faults    faults
	histories map[string]history
	records   map[string]map[string]Record // by observer
}

type faults struct {
	stopped map[string]bool
	local   map[string]Report
	clocks  map[string]time.Duration
	delays  map[string]time.Duration
	blocked map[edge]bool
	outages map[edge]int
}

func (w *world) heal() {
	w.faults = faults{stopped: map[string]bool{}, local: map[string]Report{}, clocks: map[string]time.Duration{},
		delays: map[string]time.Duration{}, blocked: map[edge]bool{}, outages: map[edge]int{}}
}

func (w *world) run(command string, args []string) []string {
	switch command {
	case "nodes": // NAME...: starts a healthy cluster
		w.nodes = args
		w.histories = map[string]history{}
		w.records = map[string]map[string]Record{}
		w.heal()
	case "heal":
		w.heal()
	case "stop": // NODE...
		for _, node := range args {
			w.faults.stopped[node] = true
		}
	case "block": // FROM>TO...: connections fail; either end can be *
		for _, e := range w.match(args) {
			w.faults.blocked[e] = true
		}
	case "flap": // COUNT FROM>TO...: the links have had that many recent outages
		count, err := strconv.Atoi(args[0])
		require.NoError(w.t, err)
		for _, e := range w.match(args[1:]) {
			w.faults.outages[e] = count
		}
	case "delay": // NODE DURATION: adds to the round trips from and to the node
		w.faults.delays[args[0]] = w.duration(args[1])
	case "fsync": // LOW HIGH NODE...: the quartiles of the fsync time
		for _, node := range args[2:] {
			r := w.faults.local[node]
			r.Fsync = FsyncTime{Low: w.duration(args[0]), High: w.duration(args[1])}
			w.faults.local[node] = r
		}
	case "clock": // NODE OFFSET
		w.faults.clocks[args[0]] = w.duration(args[1])
	case "report": // CONDITION NODE...
		for _, node := range args[1:] {
			w.faults.local[node] = w.withCondition(w.faults.local[node], args[0])
		}
	case "wait": // DURATION
		for range w.duration(args[0]) / minInterval {
			w.step()
		}
	case "show": // [NODE]: the problems as one node sees them, or as all running nodes agree
		return w.show(args)
	case "fittest": // OBSERVER: the nodes with the lowest penalty for each duty
		return w.fittest(args[0])
	default:
		w.t.Fatalf("unknown command %q", command)
	}
	return nil
}

func (w *world) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	require.NoError(w.t, err)
	return d
}

func (w *world) withCondition(r Report, condition string) Report {
	switch condition {
	case "starting":
		r.Starting = true
	case "recent":
		r.Recent = true
	case "disk":
		r.DiskFull = true
	case "critical":
		r.DiskFull = true
		r.DiskCritical = true
	case "targets":
		r.Targets = "2 targets"
	case "alertmanager":
		r.Alertmanager = "timeout"
	case "discovery":
		r.Discovery = "pods"
	default:
		w.t.Fatalf("unknown condition %q", condition)
	}
	return r
}

func (w *world) match(patterns []string) (edges []edge) {
	for _, pattern := range patterns {
		for _, from := range w.nodes {
			for _, to := range w.nodes {
				if matched, _ := filepath.Match(pattern, from+">"+to); matched {
					edges = append(edges, edge{from, to})
				}
			}
		}
	}
	return edges
}

func (w *world) connects(from, to string) bool {
	return from == to || !w.faults.stopped[from] && !w.faults.stopped[to] && !w.faults.blocked[edge{from, to}]
}

func (w *world) report(node string) Report {
	r := w.faults.local[node]
	r.Links = map[string]Link{}
	for _, to := range w.nodes {
		if to != node {
			outages := w.faults.outages[edge{node, to}]
			r.Links[to] = Link{Failing: !w.connects(node, to), Flapping: outages >= flappingOutages, Outages: outages * failureWeight,
				RoundTrip: time.Millisecond + w.faults.delays[node] + w.faults.delays[to]}
		}
	}
	return r
}

func (w *world) step() {
	w.now = w.now.Add(minInterval)
	for _, self := range w.nodes {
		s := snapshot{self: self, members: w.nodes, reports: map[string]Report{}, clocks: map[string]time.Duration{}}
		for _, node := range w.nodes {
			if w.connects(self, node) || w.connects(node, self) {
				s.reports[node] = w.report(node)
			}
			if w.connects(self, node) {
				s.clocks[node] = w.faults.clocks[node] - w.faults.clocks[self]
			}
		}
		w.histories[self], w.records[self] = confirm(w.histories[self], diagnose(s), w.now)
	}
}

func (w *world) show(observers []string) []string {
	if len(observers) == 0 {
		observers = slices.DeleteFunc(slices.Clone(w.nodes), func(node string) bool { return w.faults.stopped[node] })
	}
	lines := w.problems(observers[0])
	for _, observer := range observers[1:] {
		require.Equal(w.t, lines, w.problems(observer), "%s and %s disagree", observers[0], observer)
	}
	return lines
}

func (w *world) problems(observer string) (lines []string) {
	records := w.records[observer]
	for _, node := range slices.Sorted(maps.Keys(records)) {
		for _, p := range records[node].Problems {
			lines = append(lines, fmt.Sprintf("%s: %s %s", p.Cause, node, p.Detail))
		}
	}
	if len(lines) == 0 {
		return []string{"all healthy"}
	}
	return lines
}

func (w *world) fittest(observer string) (lines []string) {
	for duty, name := range []string{"lead", "coordinate", "serve", "scrape", "rules"} {
		byPenalty := map[int][]string{}
		for _, node := range w.nodes {
			penalty := w.records[observer][node].Penalty(Duty(duty))
			byPenalty[penalty] = append(byPenalty[penalty], node)
		}
		lowest := slices.Min(slices.Collect(maps.Keys(byPenalty)))
		lines = append(lines, name+": "+strings.Join(byPenalty[lowest], " "))
	}
	return []string{strings.Join(lines, "; ")}
}
