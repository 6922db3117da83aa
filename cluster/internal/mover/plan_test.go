package mover

import (
	"cmp"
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

	"github.com/strandline-db/strandline/cluster/internal/wire"
	"github.com/strandline-db/strandline/cluster/placement"
)

func TestFirstMisfit(t *testing.T) {
	ab, ba, bc := placement.Move{From: "a", To: "b"}, placement.Move{Shard: 1, From: "b", To: "a"}, placement.Move{Shard: 1, From: "b", To: "c"}
	misfit := func(moves ...placement.Move) *placement.Move {
		return firstMisfit(moves, map[int]int64{0: 4, 1: 4}, map[string]int64{"a": 7, "b": 7, "c": 6}, 10)
	}
	require.Equal(t, &ab, misfit(ab, ba), "an exchange between full nodes")
	require.Nil(t, misfit(ab, bc), "a later move frees the space")
	require.Nil(t, misfit(ab, placement.Move{Shard: 1, From: "b"}), "a removal frees the space")
}

var rewrite = flag.Bool("rewrite", false, "regenerate the results in testdata")

// TestScenarios runs the files in testdata. Scenarios are separated by blank lines. Each has directives,
// a line "----", and the expected decision. The directives are:
//
//	nodes NAME[/ZONE]...           the members
//	shards A,B,C...                the replicas of each shard, whose size is 100 bytes
//	plan STATE WHY...              the last plan
//	waited-for NODE                why the coordinator cancelled that plan
//	move SHARD FROM TO PHASE...    a move of the plan; "-" is no node
//	restores                       the last move restores redundancy
//	draining NODE
//	failing, behind                the last move has recorded an error, or waits for its destination
//	worker SHARD AGE [blocked]     the shard's move is running
//	down NODE DURATION             the node has been unreachable for that long
//	healed DURATION                a healing plan was last seen that long ago
//	spare NODE BYTES               the node's free disk space
//	memory NODE BYTES              the node's free memory for series, of which each shard uses 80 bytes
//	silent NODE                    the node does not respond to the hello
//	retention-bytes BYTES
//	returned, paused, initial, auto-add
//
// The last directive is "decide moves", "decide healing", "decide rebalance" for the automatic one, or an operator's
// command: "run rebalance", "run add NODE", "run drain NODE" or "run replace OLD NEW". cluster-heal-after is 10m.
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			var results []string
			for block := range strings.SplitSeq(string(text), "\n\n") {
				input, _, _ := strings.Cut(block, "\n----")
				results = append(results, input+"\n----\n"+runScenario(t, input))
			}
			got := strings.Join(results, "\n\n") + "\n"
			if *rewrite {
				require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
				return
			}
			require.Equal(t, string(text), got)
		})
	}
}

type scenario struct {
	snapshot
	t       *testing.T
	running map[int]runningMove
}

func runScenario(t *testing.T, input string) string {
	s := &scenario{t: t, running: map[int]runningMove{}, snapshot: snapshot{
		m:      &placement.Map{Seeded: true, Nodes: map[string]placement.NodeRecord{}, Topology: map[string]placement.Topology{}},
		survey: &Survey{Nodes: map[string]NodeReport{}}, now: time.Unix(1e9, 0), healAfter: 10 * time.Minute, down: map[string]time.Time{},
	}}
	for line := range strings.Lines(input) {
		switch words := strings.Fields(line); words[0] {
		case "#":
		case "decide":
			return s.decide(words[1])
		case "run":
			return s.run(words[1], words[2:])
		default:
			s.describeMap(words[0], words[1:])
		}
	}
	return "no decision was requested"
}

func (s *scenario) describeMap(directive string, args []string) {
	switch m := s.m; directive {
	case "nodes":
		for _, arg := range args {
			name, zone, _ := strings.Cut(arg, "/")
			m.Nodes[name] = placement.NodeRecord{Name: name, State: placement.StateMember}
			if zone != "" {
				m.Topology[name] = placement.Topology{Zone: zone}
			}
			s.survey.Nodes[name] = NodeReport{Responds: true, Running: true, Placement: &PlacementReport{Topology: m.Topology[name], Spare: 1 << 30, SeriesBytes: map[int]int64{}}}
		}
	case "shards":
		for i, arg := range args {
			m.Shards = append(m.Shards, placement.ShardRecord{Replicas: strings.Split(arg, ",")})
			for k, name := range m.Shards[i].Replicas {
				node := s.survey.Nodes[name]
				node.Replicas = append(node.Replicas, ReplicaReport{Group: wire.GroupName(uint64(i)), Leads: k == 0, Bytes: 100})
				node.Placement.SeriesBytes[i] = 80
				s.survey.Nodes[name] = node
			}
		}
	case "plan":
		m.Plan = &placement.Plan{State: placement.PlanState(args[0]), Why: strings.Join(args[1:], " ")}
	case "waited-for":
		m.Plan.WaitedFor = args[0]
	case "move":
		m.Moves = append(m.Moves, placement.Move{Shard: s.number(args[0]), From: strings.Trim(args[1], "-"), To: strings.Trim(args[2], "-"),
			Phase: placement.Phase(strings.Join(args[3:], " "))})
	case "restores":
		m.Moves[len(m.Moves)-1].Restores = true
	case "draining":
		s.m = withState(m, args[0], placement.StateDraining)
	case "failing":
		m.Moves[len(m.Moves)-1].Error = "no quorum"
	case "behind":
		m.Moves[len(m.Moves)-1].Error = wire.ErrBehind.Error()
	case "paused":
		m.Automation.Paused = true
	case "initial":
		m.Automation.Initial = true
	default:
		s.describeNodes(directive, args)
	}
}

func (s *scenario) describeNodes(directive string, args []string) {
	switch directive {
	case "worker":
		s.running[s.number(args[0])] = runningMove{age: s.duration(args[1]), blocked: slices.Contains(args, "blocked")}
	case "down":
		s.down[args[0]] = s.now.Add(-s.duration(args[1]))
		s.survey.Nodes[args[0]] = NodeReport{}
	case "healed":
		s.healed = s.now.Add(-s.duration(args[0]))
	case "spare":
		s.survey.Nodes[args[0]].Placement.Spare = int64(s.number(args[1]))
	case "memory":
		node := s.survey.Nodes[args[0]]
		node.FreeSeriesBytes = new(int64(s.number(args[1])))
		s.survey.Nodes[args[0]] = node
	case "silent":
		s.survey.Nodes[args[0]] = NodeReport{Running: true}
	case "retention-bytes":
		s.survey.Limit = int64(s.number(args[0]))
	case "returned":
		s.returned = true
	case "auto-add":
		s.autoAdd = true
	default:
		s.t.Fatalf("unknown directive %q", directive)
	}
}

func (s *scenario) number(text string) int {
	n, err := strconv.Atoi(text)
	require.NoError(s.t, err)
	return n
}

func (s *scenario) duration(text string) time.Duration {
	d, err := time.ParseDuration(text)
	require.NoError(s.t, err)
	return d
}

func (s *scenario) decide(what string) string {
	var text string
	var moves []placement.Move
	switch what {
	case "moves":
		start, finished := planMoves(s.m, s.running)
		text = map[bool]string{false: fmt.Sprint("start ", len(start)), true: "finished"}[finished]
		for _, i := range start {
			moves = append(moves, s.m.Moves[i])
		}
	case "healing":
		d := planHealing(&s.snapshot)
		text, moves = map[healAction]string{
			noAction: cmp.Or(d.status, "nothing"), startHealing: "heal ", cancelHealing: "cancel, returned: ", cancelBlocked: "cancel, blocked by ",
		}[d.action]+d.node, d.moves
	case "rebalance":
		if text = rebalanceReason(s.m, s.autoAdd); text == "" {
			return "not due"
		}
		p, ready, err := planRebalance(s.m, s.survey, text)
		require.NoError(s.t, err)
		if p == nil {
			return text + map[bool]string{false: ": not ready", true: ": skipped"}[ready]
		}
		moves = p.Moves
	}
	for _, x := range moves {
		text += "\n" + x.String()
	}
	return text
}

func (s *scenario) run(command string, args []string) string {
	var c change
	switch command {
	case "add":
		c = change{node: args[0], state: placement.StateMember}
	case "drain":
		c = change{node: args[0], state: placement.StateDraining}
	case "replace":
		c = change{node: args[0], state: placement.StateDraining, successor: args[1]}
	}
	if err := c.check(s.m); err != nil {
		return err.Error()
	}
	nodes := availability{down: slices.Sorted(maps.Keys(s.down)), survey: s.survey}
	p, err := planChange(s.m, c, nodes)
	if err == nil {
		err = checkDestinations(s.m, p, nodes.down)
	}
	if err != nil {
		return err.Error()
	}
	lines := []string{fmt.Sprint(len(p.Moves), " moves")}
	for _, x := range p.Moves {
		if x.Restores {
			lines = append(lines, x.String()+" (restores)")
		} else {
			lines = append(lines, x.String())
		}
	}
	return strings.Join(append(lines, p.Warnings...), "\n")
}
