package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	benchmarks := map[string]func(context.Context, *report, []string) error{
		"ingest": ingest, "replay": replay, "series": seriesBench, "query": queryBench, "cluster": clusterBench,
		"live": liveBench, "pair": pairBench, "flood": floodBench, "import": importBench, "months": monthsBench,
		"histograms": histogramsBench, "objects": runObjectsBench, "scaling": runScalingBench, "write-path": writePathBench,
		"scrape": scrapeBench, "files": filesBench, "split": runSplitBench, "kubernetes": kubernetesBench, "capacity": capacityBench,
		"changes": changesBench, "otlp": otlpBench, "day": dayBench, "import-history": importHistoryBench, "forward": forwardBench,
		"aging": agingBench, "aged-store": writeAgedStore, "scale-out": scaleOutBench, "copy": copyBench, "embed": embedBench,
		"disk": diskBench, "late-sender": lateSenderBench, "breadth": breadthBench,
	}
	if len(args) > 0 && args[0] == "hops" { // a child process of the cluster benchmark
		return runHops(args[1:])
	}
	if len(args) > 0 && args[0] == "embed-idle" { // a child process of the embed benchmark
		return runIdleStore(ctx, args[1:])
	}
	if len(args) == 0 || benchmarks[args[0]] == nil {
		return fmt.Errorf("specify a subcommand: %s", strings.Join(slices.Sorted(maps.Keys(benchmarks)), ", "))
	}
	out := &report{args: args}
	if err := benchmarks[args[0]](ctx, out, args[1:]); err != nil {
		return err
	}
	return out.save()
}
