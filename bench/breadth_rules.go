package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/golang/snappy"
	"github.com/prometheus/prometheus/prompb"

	"github.com/strandline-db/strandline/bench/peers"
)

const (
	breadthGroups   = 25 // of 20 rules, at size 1
	breadthAlerts   = 200
	ruleSenders     = 10
	breadthInterval = 10 * time.Second // of scrapes and rules
)

// firingGroup has an alert for each series of queue_m0.
const firingGroup = `- name: queues
  interval: 5s
  rules:
  - alert: QueueNotEmpty
    expr: last_over_time(queue_m0[1h]) >= 0
    labels: {severity: warning}
    annotations: {summary: 'The queue of {{ $labels.path }} in {{ $labels.pod }} is not empty.'}
`

func ruleFeature(name string) feature {
	return feature{name: name, target: parityTarget, lackedBy: victoriaName}
}

// writeRules replaces the rule file in a server's directory.
func writeRules(dir, groups string) error {
	return os.WriteFile(filepath.Join(dir, "rules.yml"), []byte("groups:\n"+groups), 0o600)
}

// ruleGroups returns the recording and alerting rules for the current size.
func (r *breadthRun) ruleGroups(interval time.Duration) string {
	var text strings.Builder
	for g := range breadthGroups * r.size {
		replacer := strings.NewReplacer("GROUP", strconv.Itoa(g), "JOB", fmt.Sprint("job-", g%lateJobs), "interval: 30s", fmt.Sprintf("interval: %.0fs", interval.Seconds()))
		text.WriteString(replacer.Replace(lateGroupRules))
	}
	return text.String()
}

// loadRules replaces the rules of a server, and returns the CPU time of the reload.
func loadRules(ctx context.Context, p *peers.Process, groups string) (time.Duration, error) {
	if err := writeRules(p.Dir, groups); err != nil {
		return 0, err
	}
	return serverTime(p, func() error { return postCall("/-/reload").send(ctx, p, io.Discard) })
}

// measureRules measures the loading and the evaluation of rules, and the lists of rules and alerts.
func (r *breadthRun) measureRules(ctx context.Context) error {
	loading := ruleFeature("Rules: loading 500")
	evaluation := ruleFeature("Rules: evaluating 500")
	alerts := newRead("Rules: list of 200 alerts", generalTarget, "/api/v1/alerts").notIn(victoriaName)
	alerts.results = "alerts"
	rules := newRead("Rules: list of 500 rules", generalTarget, "/api/v1/rules").notIn(victoriaName)
	rules.results = "groups"
	if !r.selects(loading, evaluation, alerts.feature, rules.feature) {
		return nil
	}

	return r.serve(ctx, "rules", func(servers []*peers.Process) error {
		// With this interval, hardly any evaluation disturbs the measurements.
		idleGroups := r.ruleGroups(24 * time.Hour)
		err := r.compare(loading, breadthRounds, func(server int) (time.Duration, error) {
			if _, err := loadRules(ctx, servers[server], ""); err != nil {
				return 0, err
			}
			return loadRules(ctx, servers[server], idleGroups)
		})
		if err != nil {
			return err
		}

		if r.selects(alerts.feature, rules.feature) {
			if err := r.fireAlerts(ctx, servers, idleGroups); err != nil {
				return err
			}
		}
		for _, list := range []readFeature{alerts, rules} {
			if err := r.measureRead(ctx, servers, list); err != nil {
				return err
			}
		}

		return r.measureEvaluation(ctx, servers, evaluation)
	})
}

// withRules returns the servers that evaluate rules.
func withRules(servers []*peers.Process) (selected []*peers.Process) {
	for _, p := range servers {
		if product(p.Spec) != victoriaName {
			selected = append(selected, p)
		}
	}
	return selected
}

// fireAlerts loads the groups and firingGroup, and waits until its alerts are active.
func (r *breadthRun) fireAlerts(ctx context.Context, servers []*peers.Process, groups string) error {
	count := breadthAlerts * r.size
	protocol := remoteWrite(remoteWriteOf(addFloat))
	body, err := protocol.encode(sampleGrid{series: serviceSeries("queue", 0, count*serviceMetrics), times: []int64{time.Now().UnixMilli()}})
	if err != nil {
		return err
	}

	for _, p := range withRules(servers) {
		if err := protocol.sendAll(ctx, p, body); err != nil {
			return err
		}
		if _, err := loadRules(ctx, p, groups+firingGroup); err != nil {
			return err
		}
	}
	for _, p := range withRules(servers) {
		if err := expectNumber(ctx, p, `count(ALERTS{alertname="QueueNotEmpty"})`, count); err != nil {
			return err
		}
	}
	return nil
}

// measureEvaluation lets all servers evaluate the rules concurrently, while samples arrive in real time. It records the CPU
// time to evaluate each rule once, which includes the ingestion of one scrape.
func (r *breadthRun) measureEvaluation(ctx context.Context, servers []*peers.Process, f feature) error {
	const warmUp, measured = 2, 3 // intervals
	if !r.selects(f) {
		return nil
	}

	for _, p := range withRules(servers) {
		if _, err := loadRules(ctx, p, r.ruleGroups(breadthInterval)); err != nil {
			return err
		}
	}
	if err := feedRules(ctx, withRules(servers), warmUp); err != nil {
		return err
	}

	before, err := readRuleWork(ctx, servers)
	if err != nil {
		return err
	}
	if err := feedRules(ctx, withRules(servers), measured); err != nil {
		return err
	}
	after, err := readRuleWork(ctx, servers)
	if err != nil {
		return err
	}

	groups := breadthGroups * r.size
	return r.compare(f, 1, func(server int) (time.Duration, error) {
		if err := expectNumber(ctx, servers[server], fmt.Sprintf("count(job:up:count == %d)", ruleSenders), groups); err != nil {
			return 0, err
		}

		rules := float64(groups * strings.Count(lateGroupRules, "expr:"))
		passes := (after[server].evaluations - before[server].evaluations) / rules
		return time.Duration(float64(after[server].cpu-before[server].cpu) / passes), nil
	})
}

// feedRules sends a scrape of every sender in each of the next intervals.
func feedRules(ctx context.Context, servers []*peers.Process, intervals int) error {
	protocol := remoteWrite(nil)
	ticker := time.NewTicker(breadthInterval / ruleSenders)
	defer ticker.Stop()

	for turn := range intervals * ruleSenders {
		raw, err := (&prompb.WriteRequest{Timeseries: lateScrape(turn%ruleSenders, <-ticker.C)}).Marshal()
		if err != nil {
			return err
		}
		for _, p := range servers {
			if err := protocol.sendAll(ctx, p, snappy.Encode(nil, raw)); err != nil {
				return err
			}
		}
	}
	return nil
}

// ruleWork is what a server has done since it started.
type ruleWork struct {
	cpu         time.Duration
	evaluations float64 // of single rules
}

func readRuleWork(ctx context.Context, servers []*peers.Process) ([]ruleWork, error) {
	work := make([]ruleWork, len(servers))
	for i, p := range servers {
		if product(p.Spec) == victoriaName {
			continue
		}

		var err error
		if work[i].cpu, err = p.CPU(); err != nil {
			return nil, err
		}
		metric := strings.ToLower(product(p.Spec)) + "_rule_evaluation_duration_seconds_count"
		if work[i].evaluations, err = counter(ctx, p.Base, metric); err != nil {
			return nil, err
		}
	}
	return work, nil
}
