package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/strandline-db/strandline/bench/peers"
	"github.com/strandline-db/strandline/bench/workload"
)

// migration is a server and the command that imports a Prometheus data directory into it.
type migration struct {
	spec    peers.Spec
	command func(source, base string) []string
}

// importBench migrates a Prometheus data directory to Strandline with `strandline import`, and to
// VictoriaMetrics with vmctl. All programs use their default settings.
func importBench(ctx context.Context, out *report, args []string) (err error) {
	fs := out.flags()
	var servers serverFlags
	servers.register(fs, "strandline,victoria-metrics")
	vmctl := fs.String("vmctl", ".cache/peers/vmctl", "path of the vmctl binary")
	count := fs.Int("series", 10_000, "number of series")
	scrapes := fs.Int("scrapes", 10_000, "samples per series, 15 s apart")
	work := fs.String("work", os.TempDir(), "directory for server data")
	if err := fs.Parse(args); err != nil {
		return err
	}
	specs, err := servers.specs()
	if err != nil {
		return err
	}
	migrations := make([]migration, len(specs))
	for i, spec := range specs {
		if migrations[i], err = newMigration(spec, *vmctl); err != nil {
			return err
		}
	}
	dir, err := os.MkdirTemp(*work, "strandline-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	source := filepath.Join(dir, "prometheus")
	info, err := workload.Folder(ctx, source, workload.FleetOptions{Series: *count, Scrapes: *scrapes, Interval: 15 * time.Second, End: time.Now().Add(-time.Minute).Truncate(15 * time.Second)})
	if err != nil {
		return err
	}
	out.begin("Migration of a Prometheus data directory")
	out.printf("- Workload: %d series, %d samples, scraped every 15s, in 2-hour blocks\n", info.Series, info.Samples)
	out.printf("\nThe clients are `strandline import` and `vmctl prometheus`. All programs use their default settings. CPU time is in\n" +
		"seconds per million samples.\n")
	out.table("Server", "Samples per second", "CPU, server", "CPU, client", "Samples visible")
	for _, m := range migrations {
		if err := m.run(ctx, out, source, filepath.Join(dir, m.spec.Name), info); err != nil {
			return fmt.Errorf("%s: %w", m.spec.Name, err)
		}
	}
	return nil
}

func newMigration(spec peers.Spec, vmctl string) (migration, error) {
	if spec.Name == strandlineName {
		return migration{spec, func(source, base string) []string { return []string{spec.Binary, "import", source, "--server", base} }}, nil
	}
	if !strings.HasPrefix(spec.Name, victoriaName) {
		return migration{}, fmt.Errorf("cannot migrate to %s", spec.Name)
	}
	vmctl, err := peers.Find(vmctl)
	if err != nil {
		return migration{}, fmt.Errorf("%w: run `make bench-import`", err)
	}
	return migration{spec, func(source, base string) []string {
		// vmctl requires a terminal, even in silent mode.
		return []string{"script", "-qec", fmt.Sprintf("%q prometheus -s --prom-snapshot %q --vm-addr %s", vmctl, source, base), "/dev/null"}
	}}, nil
}

// run starts the server, runs the command against it, and reports one table row.
func (m *migration) run(ctx context.Context, out *report, source, dir string, info workload.Info) (err error) {
	p, err := peers.Start(ctx, m.spec, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Kill(), os.RemoveAll(dir)) }()
	before, err := p.CPU()
	if err != nil {
		return err
	}
	words := m.command(source, p.Base)
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	begin := time.Now()
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%v: %w\n%s", words, err, output.Bytes())
	}
	took := time.Since(begin)
	after, err := p.CPU()
	if err != nil {
		return err
	}
	var seen int64
	for tries := 0; seen < info.Samples && tries < 10; tries++ { // VictoriaMetrics shows the newest after a moment
		if tries > 0 {
			time.Sleep(time.Second)
		}
		if seen, err = visible(ctx, p, info); err != nil {
			return err
		}
	}
	millions := float64(info.Samples) / 1e6
	used := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	out.printf("| %s | %.0f | %.3f | %.3f | %d |\n", m.spec.Name, float64(info.Samples)/took.Seconds(), (after-before).Seconds()/millions, used.Seconds()/millions, seen)
	return nil
}
