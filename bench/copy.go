package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/load"
	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

const (
	copyInterval    = 15 * time.Second
	copyConnections = 20
)

// copyBench measures strandline copy with verification, for a short history and for one that is ten times as long.
func copyBench(ctx context.Context, out *report, args []string) (err error) {
	var servers serverFlags
	fs := out.flags()
	servers.register(fs, "strandline,victoria-metrics")
	series := fs.Int("series", 200_000, "number of series")
	ticks := fs.Int("samples", 40, "samples per series in the short history, one per 15 seconds")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if *series < copyConnections || *ticks < 1 || servers.only != "strandline,victoria-metrics" && servers.only != "strandline,strandline" {
		return fmt.Errorf("--series must be at least %d, --samples at least 1, and --only strandline,victoria-metrics or strandline,strandline", copyConnections)
	}
	specs, dir, err := servers.prepare()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	run := copyRun{source: specs[0], destination: specs[1], series: *series, ticks: *ticks}
	short, err := run.measure(ctx, filepath.Join(dir, "short"))
	if err != nil {
		return err
	}
	run.ticks *= 10
	long, err := run.measure(ctx, filepath.Join(dir, "long"))
	if err != nil {
		return err
	}
	out.begin("Copying to another database")
	out.printf("- Workload: %d series with one sample per %v, copied to %s and verified\n", *series, copyInterval, specs[1].Name)
	out.table("Samples", "Ingestion, CPU s", "Command, CPU s", "Source, CPU s", "Command, peak MiB", "Source before, MiB", "Source, peak MiB", "Duration, s")
	for _, r := range []copyResult{short, long} {
		out.printf("| %d | %.1f | %.1f | %.1f | %d | %d | %d | %.0f |\n", r.samples, r.ingestCPU.Seconds(), r.commandCPU.Seconds(), r.sourceCPU.Seconds(),
			r.commandPeak>>20, r.sourceBefore>>20, r.sourcePeak>>20, r.duration.Seconds())
	}
	out.table("Measurement", "Result")
	out.result("CPU time of the command and the source, compared with ingesting the samples", "%.2f", short.cpuSeconds()/short.ingestCPU.Seconds())
	out.result("Their CPU time per sample with ten times the history, compared with the short one", "%.2f", long.cpuSeconds()/10/short.cpuSeconds())
	out.result("Peak memory of the command with ten times the history, compared with the short one", "%.2f", float64(long.commandPeak)/float64(short.commandPeak))
	return nil
}

type copyRun struct {
	source, destination peers.Spec
	series, ticks       int
}

type copyResult struct {
	samples                                    int
	ingestCPU, commandCPU, sourceCPU, duration time.Duration
	commandPeak, sourceBefore, sourcePeak      int64 // bytes of anonymous memory
}

func (r copyResult) cpuSeconds() float64 { return (r.commandCPU + r.sourceCPU).Seconds() }

// measure fills a new source and copies it to a new destination.
func (r copyRun) measure(ctx context.Context, dir string) (result copyResult, err error) {
	source, err := peers.Start(ctx, r.source.WithArgs("--self-scrape-interval=0"), filepath.Join(dir, "source"))
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, source.Kill()) }()
	result.samples = r.series * r.ticks
	if result.ingestCPU, err = r.fill(ctx, source, filepath.Join(dir, "bodies")); err != nil {
		return result, err
	}
	destination, err := peers.Start(ctx, r.destination, filepath.Join(dir, "destination"))
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, destination.Kill()) }()

	before, err := source.CPU()
	if err != nil {
		return result, err
	}
	result.sourceBefore = source.ForgetPeak()
	cmd := exec.CommandContext(ctx, r.source.Binary, "copy", "--server", source.Base, "--to", destination.Base+"/api/v1/write")
	if err := result.runCommand(cmd); err != nil {
		return result, err
	}
	after, err := source.CPU()
	result.sourceCPU = after - before
	result.sourcePeak = source.PeakAnon()
	return result, err
}

// fill writes the history, and returns the server's CPU time for that.
func (r copyRun) fill(ctx context.Context, server *peers.Process, path string) (_ time.Duration, err error) {
	// The command reads ranges of six hours. A fixed position in them makes runs comparable.
	end := time.Now().Truncate(6 * time.Hour).Add(-30 * time.Minute)
	_, err = workload.Steady(path, workload.SteadyOptions{
		Series: r.series, Ticks: r.ticks, Interval: copyInterval,
		Start: end.Add(-time.Duration(r.ticks) * copyInterval), Lanes: copyConnections,
	})
	if err != nil {
		return 0, err
	}
	bodies, err := workload.Open(path, copyConnections)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, bodies.Close(), os.Remove(path)) }()
	before, err := server.CPU()
	if err != nil {
		return 0, err
	}
	if _, err := load.Offer(ctx, server.Base, bodies, copyConnections, 0); err != nil {
		return 0, err
	}
	after, err := server.CPU()
	return after - before, errors.Join(err, server.Settle(ctx, 20*time.Second))
}

// runCommand measures the copy command, which must verify all samples. It polls the memory, because the peak that the
// kernel reports for an exited child includes that of its parent.
func (r *copyResult) runCommand(cmd *exec.Cmd) error {
	var output strings.Builder
	cmd.Stdout = &output
	cmd.Stderr = &output
	begin := time.Now()
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	for len(exited) == 0 {
		memory, _ := peers.Anon(cmd.Process.Pid) // It fails once the command has exited.
		r.commandPeak = max(r.commandPeak, memory)
		time.Sleep(20 * time.Millisecond)
	}
	if err := <-exited; err != nil {
		return fmt.Errorf("copy: %w\n%s", err, &output)
	}
	r.duration = time.Since(begin)
	r.commandCPU = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	if !strings.Contains(output.String(), fmt.Sprintf(" %d of %[1]d verified", r.samples)) {
		return fmt.Errorf("copy did not verify all %d samples:\n%s", r.samples, &output)
	}
	return nil
}
