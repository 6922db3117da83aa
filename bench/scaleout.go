package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline-db/strandline/bench/peers"
)

// clusterSize is a column of the scale-out report.
type clusterSize struct{ nodes, shards int }

// scaleOutBench measures how the cost of the same work changes with the number of nodes.
func scaleOutBench(ctx context.Context, out *report, args []string) error {
	fs := out.flags()
	binary := fs.String("strandline", "bin/strandline", "path of the Strandline binary")
	serveArgs := fs.String("serve-args", "", "additional space-separated arguments for strandline serve")
	sizeList := fs.String("sizes", "1x8,3x8,6x32,12x64", "comma-separated clusters, each as NODESxSHARDS")
	podList := fs.String("pods", "1150,11500", "comma-separated numbers of running pods, each with 16 series")
	rounds := fs.Int("rounds", 20, "number of measured scrapes and rule evaluations")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if *rounds < 1 {
		return fmt.Errorf("--rounds must be positive, got %d", *rounds)
	}
	path, err := peers.Find(*binary)
	if err != nil {
		return err
	}
	sizes, err := parseClusterSizes(*sizeList)
	if err != nil {
		return err
	}
	out.begin("The same work on more nodes")
	out.printf("\nAll nodes share one machine, so the figures are CPU time and bytes, net of the idle cost. The clusters have default\n"+
		"settings and are rebalanced once. They hold an hour of Kubernetes data. In each of %d rounds, %d senders write one scrape,\n"+
		"each of the %d rules of the day benchmark runs as an instant query on a fixed node, and each of %d viewers refreshes its dashboard.\n"+
		"The fitted columns are least-squares lines through the clusters with at least three nodes. They are extrapolations.\n"+
		"CPU times can vary by a factor of two or three between runs, and twelve nodes can overload the machine.\n"+
		"The idle traffic varies by a few kB, so a smaller figure can be negative.\n",
		*rounds, scaleOutSenders, len(dayRules()), scaleOutViewers)
	for text := range strings.SplitSeq(*podList, ",") {
		run := scaleOutRun{binary: path, args: strings.Fields(*serveArgs), rounds: *rounds}
		if _, err := fmt.Sscan(text, &run.pods); err != nil || run.pods < 500 {
			return fmt.Errorf("invalid --pods %q: use numbers of at least 500", text)
		}
		var results []*scaleOutResult
		for _, size := range sizes {
			result, err := run.measure(ctx, size)
			if err != nil {
				return fmt.Errorf("%d nodes: %w", size.nodes, err)
			}
			results = append(results, result)
		}
		out.printf("\n## %d series\n", 16*run.pods)
		reportScaleOut(out, results)
	}
	return nil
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

func reportScaleOut(out *report, results []*scaleOutResult) {
	fittedSizes := []float64{30, 100}
	columns := []string{"Nodes × shards"}
	for _, r := range results {
		columns = append(columns, fmt.Sprintf("%d × %d", r.nodes, r.shards))
	}
	for _, nodes := range fittedSizes {
		columns = append(columns, fmt.Sprintf("%.0f nodes, fitted", nodes))
	}
	out.table(columns...)
	// The share of one node does not change linearly, and the bytes of single queries are too small to be fitted.
	row := func(name string, fitted bool, value func(*scaleOutResult) float64) {
		out.printf("| %s |", name)
		var points []observation
		for _, r := range results {
			out.printf(" %.1f |", value(r))
			if r.nodes >= 3 {
				points = append(points, observation{x: float64(r.nodes), y: value(r)})
			}
		}
		intercept, slope, ok := fitLine(points)
		for _, nodes := range fittedSizes {
			if fitted && ok {
				out.printf(" %.0f", intercept+slope*nodes)
			}
			out.printf(" |")
		}
		out.printf("\n")
	}
	row("A round of rules: CPU ms of all nodes", true, func(r *scaleOutResult) float64 { return r.rules.totalCPU() * 1e3 })
	row("The same, of the busiest node", false, func(r *scaleOutResult) float64 { return slices.Max(r.rules.cpu) * 1e3 })
	row("The same, kB between nodes", true, func(r *scaleOutResult) float64 { return r.rules.bytes / 1e3 })
	row("kB for `x > 4e9` with no result", false, func(r *scaleOutResult) float64 { return r.filter.bytes / 1e3 })
	row("kB for `absent(x)`", false, func(r *scaleOutResult) float64 { return r.absent.bytes / 1e3 })
	row("A written sample: CPU µs of all nodes", true, func(r *scaleOutResult) float64 { return r.sample.totalCPU() * 1e6 })
	row("The same, of the busiest node", false, func(r *scaleOutResult) float64 { return slices.Max(r.sample.cpu) * 1e6 })
	row("The same, bytes between nodes", true, func(r *scaleOutResult) float64 { return r.sample.bytes })
	row("The same, bytes from the sender", false, func(r *scaleOutResult) float64 { return r.senderBytes })
	row("Read CPU time: busiest node, percent of the mean", false, func(r *scaleOutResult) float64 {
		return 100 * slices.Max(r.reads.cpu) / r.reads.totalCPU() * float64(r.nodes)
	})
	row("Idle, per node: percent of a core", true, func(r *scaleOutResult) float64 { return 100 * r.idle.totalCPU() / float64(r.nodes) })
	row("Idle, per node: kB sent per second", true, func(r *scaleOutResult) float64 { return r.idle.bytes / 1e3 / float64(r.nodes) })
}

type observation struct{ x, y float64 }

// fitLine returns the least-squares line. ok is false unless the points have two different values of x.
func fitLine(points []observation) (intercept, slope float64, ok bool) {
	var mean observation
	for _, p := range points {
		mean.x += p.x / float64(len(points))
		mean.y += p.y / float64(len(points))
	}
	var covariance, variance float64
	for _, p := range points {
		covariance += (p.x - mean.x) * (p.y - mean.y)
		variance += (p.x - mean.x) * (p.x - mean.x)
	}
	if variance == 0 {
		return 0, 0, false
	}
	slope = covariance / variance
	return mean.y - slope*mean.x, slope, true
}
