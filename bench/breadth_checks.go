package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// scrapeJob is one job of a prometheus.yml, with its number as the argument.
const scrapeJob = `- job_name: job-%d
  scrape_interval: 30s
  static_configs: [{targets: ['10.0.0.1:9100', '10.0.0.2:9100'], labels: {team: team-%[1]d}}]
  relabel_configs:
  - {source_labels: [__address__], regex: '(.*):\d+', target_label: host}
  metric_relabel_configs:
  - {source_labels: [__name__], regex: 'go_gc_.*|job_%[1]d_debug_.*', action: drop}
`

// measureChecks compares the commands that validate files with promtool.
func (r *breadthRun) measureChecks(ctx context.Context) error {
	if err := os.MkdirAll(r.dir, 0o755); err != nil {
		return err
	}
	if err := writeRules(r.dir, r.ruleGroups(time.Minute)); err != nil {
		return err
	}
	rules := filepath.Join(r.dir, "rules.yml")

	var jobs strings.Builder
	for job := range 100 * r.size {
		fmt.Fprintf(&jobs, scrapeJob, job)
	}
	config := filepath.Join(r.dir, "prometheus.yml")
	if err := os.WriteFile(config, []byte("scrape_configs:\n"+jobs.String()), 0o600); err != nil {
		return err
	}

	for _, check := range []struct {
		name                 string
		strandline, promtool []string
	}{
		{"`check rules`, 500 rules", []string{"check", "rules", rules}, []string{"check", "rules", rules}},
		{"`check config`, 100 jobs", []string{"check", "config", "--config.file", config}, []string{"check", "config", config}},
	} {
		f := feature{name: check.name, target: generalTarget, lackedBy: victoriaName}
		err := r.compare(f, 3, func(server int) (time.Duration, error) {
			if spec := r.specs[server]; product(spec) == strandlineName {
				return commandTime(ctx, spec.Binary, check.strandline...)
			}
			return commandTime(ctx, r.promtool, check.promtool...)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// commandTime runs a program, which must succeed, and returns its CPU time.
func commandTime(ctx context.Context, program string, args ...string) (time.Duration, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	if output, err := cmd.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("%s: %w: %s", cmd, err, output)
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}
