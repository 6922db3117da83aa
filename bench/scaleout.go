package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
)

// clusterSize is a column of the scale-out report.
type clusterSize struct{ nodes, shards int }

func (s clusterSize) String() string { return fmt.Sprintf("%d × %d", s.nodes, s.shards) }

// sharedMachineArgs slows the heartbeats down in proportion to the number of nodes that share the machine.
func (s clusterSize) sharedMachineArgs() []string {
	return []string{"--cluster-heartbeat", fmt.Sprintf("%dms", 250*s.nodes)}
}

// scaleOut has the flags of the scale-out benchmark.
type scaleOut struct {
	out                   *report
	binary, baseline      string
	serveArgs, profileDir string
	sizes                 []clusterSize
	requestSizes, senders []int
	warmUp, duration      time.Duration
	seriesPerNode, runs   int
	pods, rounds, kills   int
}

// scaleOutBench measures how costs change with the number of nodes, and compares two binaries on three nodes.
func scaleOutBench(ctx context.Context, out *report, args []string) error {
	const allParts = "writes,senders,overload,idle,failover,reads"
	b := &scaleOut{out: out}
	fs := out.flags()
	fs.StringVar(&b.binary, "strandline", "bin/strandline", "path of the Strandline binary")
	fs.StringVar(&b.baseline, "baseline", "", "path of a Strandline binary to compare with in the parts senders, overload, idle and failover")
	fs.StringVar(&b.serveArgs, "serve-args", "", "additional space-separated arguments for strandline serve")
	fs.StringVar(&b.profileDir, "cpu-profiles", "", "existing directory in which to save a CPU profile of the first node for each write or idle measurement")
	fs.DurationVar(&b.warmUp, "warm-up", 5*time.Second, "duration of the warm-up before each write or idle measurement")
	fs.DurationVar(&b.duration, "duration", 15*time.Second, "duration of each write or idle measurement")
	fs.IntVar(&b.seriesPerNode, "series-per-node", 8000, "number of series that each node receives in the part writes")
	fs.IntVar(&b.runs, "runs", 3, "number of times to measure each cluster in the part writes")
	fs.IntVar(&b.pods, "pods", 2300, "number of running pods in the part reads, each with 16 series")
	fs.IntVar(&b.rounds, "rounds", 12, "number of rule evaluations in the part reads; use a multiple of each number of nodes")
	fs.IntVar(&b.kills, "kills", 9, "number of times to kill a node in the part failover")
	only := fs.String("only", allParts, "comma-separated parts to run")
	sizes := fs.String("sizes", "3x8,6x32,12x64", "comma-separated clusters for the parts writes and reads, each as NODESxSHARDS")
	requestSizes := fs.String("request-samples", "2000,500", "comma-separated numbers of samples per request in the part writes")
	senders := fs.String("senders", "1,4,12", "comma-separated numbers of senders in the part senders")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if err := b.configure(*sizes, *requestSizes, *senders); err != nil {
		return err
	}
	parts := map[string]func(context.Context) error{
		"writes": b.writes, "senders": b.throughput, "overload": b.overload, "idle": b.idle, "failover": b.failover, "reads": b.reads,
	}
	for name := range strings.SplitSeq(*only, ",") {
		if parts[name] == nil {
			return fmt.Errorf("invalid --only %q: use any of %s", name, allParts)
		}
	}
	out.begin("Scaling out")
	out.printf("\nAll nodes and the load generator share one machine. Writes and idling are measured for %v after a warm-up of %v.\n", b.duration, b.warmUp)
	for name := range strings.SplitSeq(*only, ",") {
		if err := parts[name](ctx); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// configure validates the flags, parses those that are lists, and locates the binaries.
func (b *scaleOut) configure(sizes, requestSizes, senders string) (err error) {
	if b.runs < 1 || b.rounds < 1 || b.kills < 1 || b.pods < 500 || b.duration < time.Second {
		return errors.New("--runs, --rounds and --kills must be at least 1, --pods at least 500, and --duration at least 1s")
	}
	b.sizes, err = parseClusterSizes(sizes)
	if err != nil {
		return err
	}
	b.requestSizes, err = parseCounts("request-samples", requestSizes, b.seriesPerNode)
	if err != nil {
		return err
	}
	b.senders, err = parseCounts("senders", senders, 1000)
	if err != nil {
		return err
	}
	b.binary, err = peers.Find(b.binary)
	if err != nil || b.baseline == "" {
		return err
	}
	b.baseline, err = peers.Find(b.baseline)
	return err
}

func parseClusterSizes(list string) (sizes []clusterSize, _ error) {
	for text := range strings.SplitSeq(list, ",") {
		var size clusterSize
		if _, err := fmt.Sscanf(text, "%dx%d", &size.nodes, &size.shards); err != nil || size.nodes < 1 {
			return nil, fmt.Errorf("invalid --sizes %q: use NODESxSHARDS, such as 6x32", text)
		}
		sizes = append(sizes, size)
	}
	return sizes, nil
}

func parseCounts(flag, list string, maximum int) (counts []int, _ error) {
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > maximum {
			return nil, fmt.Errorf("invalid --%s %q: use numbers from 1 to %d", flag, text, maximum)
		}
		counts = append(counts, n)
	}
	return counts, nil
}

// withCluster runs fn on a new, balanced cluster, and then deletes the cluster.
func (b *scaleOut) withCluster(ctx context.Context, binary string, size clusterSize, args []string, fn func(*processCluster) error) (err error) {
	dir, err := os.MkdirTemp("", "strandline-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	args = append([]string{"--shards", strconv.Itoa(size.shards)}, args...)
	c, err := newProcessCluster(binary, dir, size.nodes, 0, append(args, strings.Fields(b.serveArgs)...))
	if err != nil {
		return err
	}
	var all []int
	for i := range size.nodes {
		all = append(all, i)
	}
	defer func() { err = errors.Join(err, c.kill(all...)) }()
	if err := c.start(ctx, all...); err != nil {
		return err
	}
	if err := c.balance(ctx); err != nil {
		return err
	}
	return fn(c)
}

// sizeTable starts a table with one column per cluster size.
func (b *scaleOut) sizeTable() {
	columns := []string{"Nodes × shards"}
	for _, size := range b.sizes {
		columns = append(columns, size.String())
	}
	b.out.table(columns...)
}

// printRow adds a row with one value per result to a table.
func printRow[R any](out *report, name string, decimals int, results []R, value func(R) float64) {
	out.printf("| %s |", name)
	for _, r := range results {
		out.printf(" %.*f |", decimals, value(r))
	}
	out.printf("\n")
}
